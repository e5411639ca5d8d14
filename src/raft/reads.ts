/**
 * Linearizable reads without log entries (thesis §6.4). The leader records its commit index and
 * confirms its leadership; the requester reads after applying that index.
 *
 * 1. Reads are postponed until an entry of this term commits. This includes a single member, whose
 *    stored commit index may lag what it acknowledged before a restart.
 * 2. A quorum confirms leadership by acknowledging heartbeats sent *after* the read arrived. Round
 *    numbers are never reused, and a response confirms its round and all earlier ones, never a
 *    later one. Reads that arrive between two outputs share a round.
 * 3. Alternatively, the lease confirms it; see `lease.ts`.
 * 4. With `readerConfirms`, a follower that forms a quorum with the leader needs no heartbeats. It
 *    accepts the reply only in the leader's term, so neither had voted in a later term when the
 *    read began, and no later leader can have committed anything by then.
 */
import { renewed } from '../base/churn-map.ts';
import { QuorateError } from '../base/errors.ts';
import type { Core } from './core.ts';
import { NO_MEMBER } from './entry.ts';
import type { HeartbeatReply, ReadIndex, ReadIndexReply } from './message.ts';
import type { Progress } from './progress.ts';
import { jointCommitted } from './quorum.ts';
import type { ReadRequest } from './read-queue.ts';
import { broadcastHeartbeats } from './sending.ts';

/** Handles a read request from the host. */
export function requestRead(core: Core, context: number, nowMs: number | undefined): void {
  const { reads, leader, id, incarnation } = core;
  if (leader === NO_MEMBER)
    throw new QuorateError('no-leader', 'cannot serve the read: no leader is known');
  if (reads.size >= core.settings.pendingReadsMax) {
    throw new QuorateError('over-quota', `too many pending reads (${reads.size})`);
  }
  const readId = reads.nextReadId++;
  if (leader === id) return admit(core, { from: id, incarnation, readId, context }, nowMs);
  reads.forwarded.set(readId, { context, atTick: core.ticksSinceStart });
  core.send({ type: 'read-index', from: id, to: leader, term: 0, incarnation, readId });
}

/** Handles another member's read request. A non-leader or an overloaded leader ignores it. */
export function handleReadIndex(
  core: Core,
  { from, incarnation, readId, suspect }: ReadIndex,
): void {
  if (core.role !== 'leader' || core.reads.size >= core.settings.pendingReadsMax) return;
  admit(core, { from, incarnation, readId, context: 0, suspect }, undefined);
}

function admit(core: Core, request: ReadRequest, nowMs: number | undefined): void {
  if (core.committedInTerm) confirm(core, request, nowMs);
  else core.reads.postponed.push(request);
}

/** Resumes postponed reads once the term's first entry is committed. */
export function confirmPostponed(core: Core): void {
  const { reads } = core;
  if (reads.postponed.length === 0 || !core.committedInTerm) return;
  const postponed = reads.postponed;
  reads.postponed = [];
  for (const request of postponed) confirm(core, request, undefined);
}

function confirm(core: Core, request: ReadRequest, nowMs: number | undefined): void {
  const { reads } = core;
  const index = core.log.committed;
  if (core.isOnlyVoter || (nowMs !== undefined && core.lease.holds(nowMs))) {
    return respond(core, request, index);
  }
  if (readerCompletesQuorum(core, request)) return respond(core, request, index);
  const last = reads.rounds[reads.rounds.length - 1];
  if (reads.roundOpen && last !== undefined) {
    last.index = index;
    last.requests.push(request);
    return;
  }
  reads.latestRound++;
  reads.rounds.push({ round: reads.latestRound, index, requests: [request] });
  reads.roundOpen = true;
  broadcastHeartbeats(core, nowMs);
}

function readerCompletesQuorum(core: Core, { from, suspect }: ReadRequest): boolean {
  // A follower that lost its log (`suspect`) may have forgotten a vote, so it confirms nothing.
  if (!core.settings.readerConfirms || from === core.id || suspect) return false;
  return core.isQuorumWith(from);
}

/** Records the round that a heartbeat response confirms. */
export function confirmRound(core: Core, reply: HeartbeatReply, from: Progress): void {
  if (reply.round <= from.roundConfirmed) return;
  from.roundConfirmed = reply.round;
  replyToConfirmed(core);
}

/** Completes all reads whose round a quorum of the current configuration has confirmed. */
export function replyToConfirmed(core: Core): void {
  const { reads, membership, id } = core;
  const { voters, votersOutgoing } = membership.configuration;
  const confirmed = jointCommitted(voters, votersOutgoing, (voter) => {
    if (voter === id) return reads.latestRound;
    const progress = membership.progress.get(voter);
    return progress?.suspect ? 0 : progress?.roundConfirmed;
  });
  core.lease.confirmed(confirmed);
  while (reads.rounds.length > 0 && reads.rounds[0]!.round <= confirmed) {
    const { index, requests } = reads.rounds.shift()!;
    for (const request of requests) respond(core, request, index);
  }
}

function respond(core: Core, request: ReadRequest, index: number): void {
  const { from, incarnation, readId, context } = request;
  const { id, term } = core;
  if (from === id) core.reads.states.push({ context, index });
  else
    core.send({ type: 'read-index-reply', from: id, to: from, term, incarnation, readId, index });
}

/** Handles the leader's reply. Replies to an earlier incarnation or a dropped read are ignored. */
export function handleReadIndexReply(core: Core, reply: ReadIndexReply): void {
  const { suspicion } = core;
  if (suspicion?.requestId === reply.readId && reply.incarnation === core.incarnation) {
    suspicion.confirmed ??= reply.index;
    return;
  }
  const forwarded = core.reads.forwarded.get(reply.readId);
  if (reply.incarnation !== core.incarnation || forwarded === undefined) return;
  core.reads.forwarded.delete(reply.readId);
  core.reads.forwarded = renewed(core.reads.forwarded);
  core.reads.states.push({ context: forwarded.context, index: reply.index });
}

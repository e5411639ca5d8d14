/** Sends appends, snapshots and heartbeats from the leader to its followers. */
import { assert } from '../base/assert.ts';
import type { Core } from './core.ts';
import { type Entry, type MemberId, payloadBytes } from './entry.ts';
import type { Progress } from './progress.ts';

/**
 * Sends the next append to a member, or a snapshot if the entries are compacted. Returns whether
 * anything was sent.
 */
export function sendAppend(
  core: Core,
  to: Progress,
  when: { readonly evenIfEmpty: boolean },
  isEmpty = false,
): boolean {
  if (to.paused) return false;
  const { log, settings } = core;
  const previousIndex = to.next - 1;
  const previousTerm = log.term(previousIndex);
  if (previousTerm === undefined) return sendSnapshot(core, to);
  // With a full window, send only empty appends. If the whole window was lost, the response to an
  // empty append still shows where to resume.
  let entries: readonly Entry[] = [];
  if (!isEmpty && (to.state !== 'replicate' || !to.inflights.full)) {
    const found = log.entriesFrom(to.next, settings.messageBytesMax);
    if (found === undefined) return waitForEntries(core, to);
    entries = found;
  }
  if (entries.length === 0 && !when.evenIfEmpty) return false;
  const commit = log.committed;
  core.send({
    type: 'append',
    from: core.id,
    to: to.member,
    term: core.term,
    previousIndex,
    previousTerm,
    entries,
    commit,
  });
  to.sentEntries(entries.length, payloadBytes(entries));
  to.commitSent = commit;
  return true;
}

/**
 * The storage does not have the entries in memory, or has just compacted them away.
 *
 * Only this follower waits, here and for a snapshot; the leader keeps applying. That is safe
 * because a miss changes no state, so it equals a delayed message, and the retry reads the log
 * again: if applying led to compaction meanwhile, it sends a snapshot. It is live because
 * `storage-ready` retries every follower.
 */
function waitForEntries(core: Core, to: Progress): boolean {
  return to.next < core.log.firstIndex() && sendSnapshot(core, to);
}

/** Sends appends until the window is full or the log's end is reached. */
export function sendAppends(core: Core, to: Progress): void {
  while (sendAppend(core, to, { evenIfEmpty: false }));
}

function sendSnapshot(core: Core, to: Progress): boolean {
  // Snapshots are expensive, and an inactive member would probably not receive it.
  if (!to.active) return false;
  const snapshot = core.log.snapshot();
  if (snapshot === undefined) return false;
  assert(snapshot.index >= to.match, "the snapshot is older than the follower's log");
  to.becomeSnapshot(snapshot.index);
  core.send({ type: 'snapshot', from: core.id, to: to.member, term: core.term, snapshot });
  return true;
}

/** Sends an append to every other member, empty if there are no new entries. */
export function broadcastAppends(core: Core): void {
  for (const progress of core.membership.progress.values()) {
    if (progress.member !== core.id) sendAppend(core, progress, { evenIfEmpty: true });
  }
}

/** Sends a heartbeat with the latest read round to every other member. */
export function broadcastHeartbeats(core: Core, nowMs: number | undefined): void {
  const { reads, lease } = core;
  if (lease.inUse && nowMs !== undefined) {
    // Each broadcast gets its own round, because a lease starts when its round was sent.
    reads.latestRound++;
    lease.sent(reads.latestRound, nowMs);
  }
  for (const progress of core.membership.progress.values()) {
    if (progress.member !== core.id) sendHeartbeat(core, progress);
  }
}

function sendHeartbeat(core: Core, to: Progress): void {
  // Cap at the match index: the member may have conflicting entries after it (§5.3).
  const commit = Math.min(to.match, core.log.committed);
  const round = core.reads.latestRound;
  core.send({ type: 'heartbeat', from: core.id, to: to.member, term: core.term, commit, round });
  to.commitSent = commit;
}

/** Asks a member to campaign at once (thesis §3.10). */
export function sendTimeoutNow(core: Core, to: MemberId): void {
  core.lease.forfeit();
  core.send({ type: 'timeout-now', from: core.id, to, term: core.term });
}

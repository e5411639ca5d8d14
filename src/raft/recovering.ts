/**
 * Recovery of a member that lost part of its log. It is *suspect* until its peers have restored the
 * lost entries.
 *
 * Committed entries may depend on acknowledgements for data that it no longer has. Until it
 * recovers:
 * 1. It does not vote, campaign or agree to quiesce.
 * 2. Its responses are marked `suspect`, and leaders do not count it for commits, read rounds or
 *    check-quorum. On the first marked message, a leader also discards its earlier
 *    acknowledgements.
 * 3. It takes the commit index only from appends, which prove that the logs match up to there.
 *
 * It requests a read index. The request is marked too, so the responding leader has already stopped
 * counting it and was confirmed by other members. Recovery ends when that index is committed and
 * durable locally.
 *
 * Safety argument, for member C and a majority q of n voters:
 * - *While suspect*: an entry committed with C's lost acknowledgement is on q − 1 other members. A
 *   leader elected without C has q of n − 1 votes, and (q − 1) + q > n − 1, so one of its voters
 *   has the entry. Thus every leader elected since the loss has it, and one elected earlier with
 *   C's vote had everything that C had then (§5.4.1). More suspect members only shrink the
 *   electorate.
 * - *Afterwards*: anything committed with C's lost acknowledgements was committed before the
 *   responding leader learned of the loss. So it is at or below the read index, or in a term before
 *   which C's durable vote makes it accept nothing. Later commits depend only on what C really
 *   stores.
 *
 * If *votes* may be lost too, C may have voted in terms that it has forgotten. The host then asks
 * every other voter for its term. A candidate that still holds C's vote is in that term or a later
 * one (a restarted candidate cannot use it; see `Vote.incarnation`). C votes only in terms above
 * the highest.
 *
 * Assumption: the host never delivers a message from a member's earlier process after one from a
 * later process. Peer links ensure this, because a new link closes the old one.
 */
import type { Core } from './core.ts';
import { NO_MEMBER } from './entry.ts';
import { advanceCommit } from './leader-log.ts';
import type { Progress } from './progress.ts';
import { confirmPostponed } from './reads.ts';
import { becomeFollower } from './roles.ts';
import { broadcastAppends } from './sending.ts';

/** Marks this member as having lost log entries (suspect), at startup or while it is running. */
export function becomeSuspect(core: Core, lost: { readonly votes: boolean }): void {
  if (core.role !== 'follower') becomeFollower(core, core.term, NO_MEMBER);
  core.suspicion ??= {
    requestId: 0,
    requestedAtTick: 0,
    confirmed: undefined,
    votesLost: lost.votes,
  };
  core.quiet = false;
}

/** On each tick, requests or retries the read index, or checks whether recovery is complete. */
export function tickSuspicion(core: Core): void {
  const { suspicion, log, settings } = core;
  if (suspicion === undefined) return;
  const { confirmed, requestId, requestedAtTick, votesLost } = suspicion;
  if (confirmed === undefined) {
    const waits =
      requestId !== 0 && core.ticksSinceStart - requestedAtTick < settings.electionTicks;
    if (!waits) requestReadIndex(core);
    return;
  }
  const durable = log.installing ? 0 : log.unstable.offset - 1;
  if (!votesLost && Math.min(log.committed, durable) >= confirmed) core.suspicion = undefined;
}

/** Sends the request to the leader or, if none is known, to all voters. Only a leader replies. */
function requestReadIndex(core: Core): void {
  const { suspicion, reads, id, incarnation, leader } = core;
  const { voters, votersOutgoing } = core.configuration;
  const readId = reads.nextReadId++;
  suspicion!.requestId = readId;
  suspicion!.requestedAtTick = core.ticksSinceStart;
  const recipients =
    leader === NO_MEMBER ? new Set([...voters, ...votersOutgoing]) : new Set([leader]);
  recipients.delete(id);
  for (const to of recipients) {
    core.send({ type: 'read-index', from: id, to, term: 0, incarnation, readId });
  }
}

/**
 * Resolves a possible loss of votes. `term` is the highest term of all other voters, each queried
 * during this incarnation.
 */
export function settleVotes(core: Core, term: number): void {
  if (core.suspicion === undefined) return;
  if (term > core.term) becomeFollower(core, term, NO_MEMBER);
  // It may have voted for an unknown candidate in that term, so block further votes by voting for
  // itself.
  if (term === core.term && core.vote === NO_MEMBER) core.vote = core.id;
  core.suspicion.votesLost = false;
}

/** On the leader, records whether a member reports that it has lost log entries (is suspect). */
export function noteSuspect(core: Core, from: Progress, suspect: boolean): void {
  if (from.suspect === suspect) return;
  if (suspect) {
    // Forget its progress, because entries that it acknowledged earlier may be lost.
    from.reset(0, core.log.lastIndex() + 1);
    from.active = true;
  }
  from.suspect = suspect;
  if (suspect || !advanceCommit(core)) return;
  confirmPostponed(core);
  broadcastAppends(core);
}

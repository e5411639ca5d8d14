/**
 * The transitions between roles (paper, figure 4).
 *
 *     follower ─timeout▶ pre-candidate ─pre-votes▶ candidate ─votes▶ leader
 *        ▲────── a leader or a higher term is seen, votes are lost ──────┘
 */
import { assert } from '../base/assert.ts';
import type { Core } from './core.ts';
import { emptyBytes, type MemberId, NO_MEMBER, payloadBytes } from './entry.ts';
import { appendAsLeader } from './leader-log.ts';

export function becomeFollower(core: Core, term: number, leader: MemberId): void {
  reset(core, term);
  core.leader = leader;
  core.role = 'follower';
}

/** Starts a pre-vote, which changes neither the term nor the vote (thesis §9.6). */
export function becomePreCandidate(core: Core): void {
  assert(core.role !== 'leader', 'a leader must not request pre-votes');
  core.votes.clear();
  core.leader = NO_MEMBER;
  core.role = 'pre-candidate';
}

export function becomeCandidate(core: Core): void {
  assert(core.role !== 'leader', 'a leader must not start an election');
  reset(core, core.term + 1);
  core.vote = core.id;
  core.role = 'candidate';
}

export function becomeLeader(core: Core): void {
  assert(core.role === 'candidate', () => `a ${core.role} cannot become leader`);
  reset(core, core.term);
  core.leader = core.id;
  core.role = 'leader';
  const own = core.progressOf(core.id);
  assert(own !== undefined, 'the leader is not in its own configuration');
  own.becomeReplicate();
  own.active = true;
  core.pendingChangeIndex = core.log.lastIndex();
  core.uncommittedBytes = unappliedBytes(core);
  // An entry of the new term, so that earlier ones can be committed and reads be answered (§8).
  appendAsLeader(core, [{ type: 'normal', data: emptyBytes }]);
}

/** Resets all state that is specific to a term or role. */
function reset(core: Core, term: number): void {
  assert(term >= core.term, () => `the term cannot change to ${term} from ${core.term}`);
  if (term !== core.term) {
    core.term = term;
    core.vote = NO_MEMBER;
  }
  core.leader = NO_MEMBER;
  core.heartbeatElapsedTicks = 0;
  core.restartElectionTimer();
  core.transferTarget = NO_MEMBER;
  core.votes.clear();
  const last = core.log.lastIndex();
  for (const progress of core.membership.progress.values()) {
    progress.reset(progress.member === core.id ? last : 0, last + 1);
  }
  core.pendingChangeIndex = 0;
  core.uncommittedBytes = 0;
  core.reads.drop(core.id);
  core.lease.reset();
  core.quiet = false;
  core.idleTicks = 0;
}

/**
 * The payload size of the unapplied entries that a new leader inherits. It counts against the
 * quota; otherwise repeated leader changes without commits would grow the log without bound.
 */
function unappliedBytes(core: Core): number {
  const { log, settings } = core;
  let bytes = 0;
  let from = log.applied + 1;
  while (from <= log.lastIndex()) {
    // Skip entries that are not cached. At worst, the quota is exceeded by their size.
    const page = log.entriesFrom(from, settings.messageBytesMax);
    if (page === undefined) break;
    bytes += payloadBytes(page);
    from += page.length;
  }
  return bytes;
}

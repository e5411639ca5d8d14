/**
 * Constant-time checks of the locally observable invariants of figure 3. They run after every step,
 * including in production.
 */
import { assert } from '../base/assert.ts';
import type { Core } from './core.ts';
import { type MemberId, NO_MEMBER } from './entry.ts';

/** The values that must not regress between steps. */
export interface Watermarks {
  term: number;
  vote: MemberId;
  leader: MemberId;
  committed: number;
  applied: number;
}

export function watermarksOf({ term, vote, leader, log }: Core): Watermarks {
  return { term, vote, leader, committed: log.committed, applied: log.applied };
}

/** Checks the current state against `before`, then updates `before` to match it. */
export function assertInvariants(core: Core, before: Watermarks): void {
  const { term, vote, leader, role, log } = core;
  assert(term >= before.term, () => `term decreased from ${before.term} to ${term}`);
  if (term === before.term) {
    assert(before.vote === NO_MEMBER || vote === before.vote, () => `two votes in term ${term}`);
    assert(
      before.leader === NO_MEMBER || leader === NO_MEMBER || leader === before.leader,
      () => `two leaders in term ${term}: ${before.leader} and ${leader}`,
    );
  }
  assert(log.committed >= before.committed, 'the commit index decreased');
  assert(log.applied >= before.applied, 'the applied index decreased');
  assert(
    log.applied <= log.applying && log.applying <= log.committed,
    'the applied index exceeds the commit index',
  );
  assert(log.committed <= log.lastIndex(), 'committed beyond the end of the log');
  assert(
    (role === 'leader') === (leader === core.id),
    () => `role ${role} is inconsistent with leader ${leader}`,
  );
  assert(role !== 'candidate' || vote === core.id, 'a candidate has not voted for itself');
  before.term = term;
  before.vote = vote;
  before.leader = leader;
  before.committed = log.committed;
  before.applied = log.applied;
}

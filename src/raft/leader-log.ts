/** Appends to the leader's own log (leader append-only, §5.3) and advances its commit index. */
import type { Core } from './core.ts';
import { type Entry, newEntry, type Proposal, payloadBytes } from './entry.ts';
import { jointCommitted } from './quorum.ts';

/**
 * Appends proposals in the current term. Like a follower, the leader counts towards the quorum only
 * once the entries are durable.
 */
export function appendAsLeader(core: Core, proposals: readonly Proposal[]): void {
  const first = core.log.lastIndex() + 1;
  const entries: Entry[] = [];
  for (const { type, data } of proposals) {
    entries.push(newEntry(type, core.term, first + entries.length, data));
  }
  core.uncommittedBytes += payloadBytes(entries);
  core.log.append(entries);
  core.sendAfterAppend({
    type: 'append-reply',
    from: core.id,
    to: core.id,
    term: core.term,
    index: first + entries.length - 1,
    rejected: false,
    hintIndex: 0,
    hintTerm: 0,
  });
}

/**
 * The commit rule (§5.3, §5.4.2): an entry of the current term is committed once it is durable on a
 * quorum. Entries of earlier terms commit only through a later entry, because they could still be
 * overwritten (figure 8). Learners are never counted.
 *
 * @returns whether the commit index moved
 */
export function advanceCommit(core: Core): boolean {
  const { log, membership } = core;
  const { voters, votersOutgoing } = membership.configuration;
  const index = jointCommitted(
    voters,
    votersOutgoing,
    (voter) => membership.progress.get(voter)?.countedMatch,
  );
  if (index <= log.committed || log.term(index) !== core.term) return false;
  log.commitTo(index);
  return true;
}

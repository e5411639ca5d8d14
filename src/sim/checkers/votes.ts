/**
 * Checks each vote when it is granted (§5.2, §5.4.1): one per term, and only for a log at least as
 * up to date as the voter's. An illegal vote rarely causes visible harm, which needs a majority of
 * them and an entry that the winner lacks.
 */
import type { Replica } from '../../engine/group/replica.ts';
import { NO_MEMBER } from '../../raft/entry.ts';
import type { Findings } from './findings.ts';

/** Checks every vote that a replica grants. */
export function watchVotes(findings: Findings, { id, raft }: Replica, name: string): void {
  const { core } = raft;
  const step = raft.step.bind(raft);
  raft.step = (input) => {
    if (input.type !== 'vote') return step(input);
    const before = core.term === input.term ? core.vote : NO_MEMBER;
    const result = step(input);
    const { term, vote, log } = core;
    if (term !== input.term || vote !== input.from || vote === before) return result;
    const where = `${name}, group ${id}, term ${term}`;
    if (before !== NO_MEMBER) {
      findings.report('one-vote', `${where}: voted for ${vote} after voting for ${before}`);
    }
    if (!log.isUpToDate({ term: input.lastTerm, index: input.lastIndex })) {
      const last = log.last();
      const message =
        `${where}: votes for ${vote}, whose log ends at entry ${input.lastIndex} of term ` +
        `${input.lastTerm}, and its own at ${last.index} of term ${last.term}`;
      findings.report('vote-rule', message);
    }
    return result;
  };
}

/** Recovers votes by merging the vote file with the log, whose batches also record each change. */
import { type HardState, NO_MEMBER } from '../../raft/entry.ts';
import type { GroupId } from '../ids.ts';
import type { GroupLog } from './group-log.ts';
import type { VoteRow, VoteTable } from './vote-format.ts';

type Vote = Pick<HardState, 'term' | 'vote'>;

/**
 * Merges the vote table with the groups' recovered state, updates the groups, and returns the new
 * rows. A group's term is at least that of its last entry.
 */
export function mergedVotes(
  table: VoteTable | undefined,
  groups: ReadonlyMap<GroupId, GroupLog>,
  marks: { readonly suspect: boolean; readonly voteLost: boolean },
): Map<GroupId, VoteRow> {
  const rows = new Map<GroupId, VoteRow>();
  const ids = new Set([...(table?.rows.keys() ?? []), ...groups.keys()]);
  for (const id of ids) {
    const row = table?.rows.get(id);
    const group = groups.get(id);
    let best: Vote = row ?? { term: 0, vote: NO_MEMBER };
    if (group !== undefined) {
      best = newer(best, group.hardState);
      best = newer(best, { term: group.last().term, vote: NO_MEMBER });
      const { term, vote } = best;
      group.hardState = { term, vote, commit: group.hardState.commit };
    }
    const suspect = marks.suspect || (row?.suspect ?? false);
    const voteLost = marks.voteLost || (row?.voteLost ?? false);
    const { term, vote } = best;
    if (term > 0 || suspect) rows.set(id, { term, vote, suspect, voteLost });
  }
  return rows;
}

/** The later of two votes. Within a term, a cast vote wins over none. */
function newer(a: Vote, b: Vote): Vote {
  if (a.term !== b.term) return a.term > b.term ? a : b;
  return a.vote === NO_MEMBER ? b : a;
}

/** Decides which of the hashes that replicas report for one index is the agreed one. */
import type { MemberId } from '../../raft/entry.ts';
import { majority } from '../../raft/quorum.ts';

/**
 * The hash of a majority of the voters. Once all have reported without one, it is the most common hash,
 * and in a tie that of the oldest member: ids ascend, and a canary is the newest.
 * @param abstains whether a member is quarantined or passive. If all voters are, the learners decide.
 */
export function agreedHash(
  hashes: ReadonlyMap<MemberId, number>,
  voters: readonly MemberId[],
  abstains: (member: MemberId) => boolean,
): number | undefined {
  const able = voters.filter((id) => !abstains(id));
  const deciding = able.length > 0 ? able : [...hashes.keys()].filter((id) => !abstains(id));
  const reported = deciding.filter((id) => hashes.has(id)).sort((a, b) => a - b);
  const counts = new Map<number, number>();
  for (const id of reported) counts.set(hashes.get(id)!, (counts.get(hashes.get(id)!) ?? 0) + 1);
  const most = Math.max(...counts.values());
  const isDecided = most >= majority(deciding.length) || reported.length === deciding.length;
  return isDecided ? [...counts].find(([, count]) => count === most)?.[0] : undefined;
}

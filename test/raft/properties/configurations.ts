/**
 * Quorum rules computed by brute force. This is slower than the core's arithmetic, and independent
 * of it.
 */
import type { ConfigurationState } from '../../../src/raft/configuration.ts';
import type { MemberId } from '../../../src/raft/entry.ts';

/** Whether `members` are a quorum: a majority of each non-empty voter set. Learners never count. */
export function decides(
  { voters, votersOutgoing }: ConfigurationState,
  members: ReadonlySet<MemberId>,
): boolean {
  return [voters, votersOutgoing].every((half) => {
    const present = half.filter((voter) => members.has(voter)).length;
    return half.length === 0 || 2 * present > half.length;
  });
}

/** Whether every quorum of one configuration shares a member with every quorum of the other. */
export function quorumsIntersect(one: ConfigurationState, other: ConfigurationState): boolean {
  const all = [
    ...new Set([...one.voters, ...one.votersOutgoing, ...other.voters, ...other.votersOutgoing]),
  ];
  // If two quorums are disjoint, then some quorum's complement is a quorum too.
  for (let subset = 0; subset < 2 ** all.length; subset++) {
    const inside = new Set(all.filter((_, i) => (subset >> i) & 1));
    const outside = new Set(all.filter((_, i) => !((subset >> i) & 1)));
    if (decides(one, inside) && decides(other, outside)) return false;
  }
  return true;
}

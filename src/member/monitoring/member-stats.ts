/** Collects the values of a member's metrics from its engine. */
import type { Engine } from '../../engine/engine.ts';
import type { GroupId } from '../../engine/ids.ts';
import { SYSTEM_GROUP } from '../../engine/ids.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { Requests } from '../requests.ts';
import type { GroupStats, MemberStats } from './metrics.ts';

/** Counts the leader changes seen in each group. */
export class LeaderChanges {
  readonly #of = new Map<GroupId, { leader: MemberId; changes: number }>();

  note(group: GroupId, leader: MemberId): void {
    const known = this.#of.get(group);
    if (known === undefined) {
      this.#of.set(group, { leader, changes: 0 });
    } else if (leader !== 0 && leader !== known.leader) {
      // The first leader does not count as a change.
      if (known.leader !== 0) known.changes++;
      known.leader = leader;
    }
  }

  count(group: GroupId): number {
    return this.#of.get(group)?.changes ?? 0;
  }
}

/** Collects a running member's metric values. */
export function memberStats(
  name: string,
  engine: Engine,
  parts: { readonly requests: Requests; readonly leaderChanges: LeaderChanges },
): MemberStats {
  const { requests, leaderChanges } = parts;
  const { members, groups } = engine.system.state;
  const named = [{ id: SYSTEM_GROUP, name: 'system' }, ...groups];
  return {
    name,
    id: engine.self,
    groups: named.flatMap((group): GroupStats[] => {
      const replica = engine.replica(group.id);
      if (replica === undefined) return [];
      return [
        {
          name: group.name,
          status: replica.raft.status(),
          pendingProposals: replica.proposals.size,
          leaderChanges: leaderChanges.count(group.id),
          isQuarantined: replica.diverged !== undefined,
        },
      ];
    }),
    peers: engine.peers.status().map((status) => {
      const known = members.find(({ id }) => id === status.peer);
      return { ...status, name: known?.name ?? String(status.peer) };
    }),
    log: engine.logStatus,
    longestTurnMs: engine.longestTurn.ms,
    requests: requests.watch,
    pendingRequests: requests.size,
  };
}

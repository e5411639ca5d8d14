/** Tracks the members that were sent a snapshot, until they have caught up from the log. */
import type { MemberId } from '../../raft/entry.ts';
import type { Context } from '../context.ts';
import type { Replica } from '../group/replica.ts';
import type { GroupId } from '../ids.ts';

export class CatchingUp {
  readonly #context: Context;
  /** The index of each member's snapshot. */
  readonly #sent = new WeakMap<Replica, Map<MemberId, number>>();

  constructor(context: Context) {
    this.#context = context;
  }

  sent(group: GroupId, member: MemberId, index: number): void {
    const replica = this.#context.replicas.get(group);
    if (replica === undefined) return;
    this.#sent.set(replica, (this.#sent.get(replica) ?? new Map()).set(member, index));
  }

  /** Whether the log was compacted before a member could catch up, so it needs another snapshot. */
  hasMissed(replica: Replica): boolean {
    return [...(this.#sent.get(replica) ?? [])].some(([member, index]) => {
      const { core } = replica.raft;
      const progress = core.progressOf(member);
      return progress !== undefined && Math.max(index, progress.match) < core.log.firstIndex() - 1;
    });
  }

  /** The lowest index of the connected members that are still far behind, or infinity. */
  lowestIndex(replica: Replica): number {
    const { peers, settings } = this.#context;
    const nearIndex = replica.appliedIndex - settings.keptEntries;
    let lowest = Number.POSITIVE_INFINITY;
    for (const [member, index] of this.#sent.get(replica) ?? []) {
      const match = replica.raft.core.progressOf(member)?.match;
      if (match !== undefined && match < Math.max(index, nearIndex) && peers.isUp(member))
        lowest = Math.min(lowest, Math.max(index, match));
    }
    return lowest;
  }

  /**
   * The lowest index that these members have, or infinity. Forgets those that have acknowledged
   * `upTo`, are disconnected, or no longer follow this member.
   */
  neededFrom(group: GroupId, upTo: number): number {
    const { replicas, peers } = this.#context;
    const replica = replicas.get(group);
    const sent = replica && this.#sent.get(replica);
    let needed = Number.POSITIVE_INFINITY;
    if (replica === undefined || sent === undefined) return needed;
    for (const [member, index] of sent) {
      const progress = replica.role === 'leader' ? replica.raft.core.progressOf(member) : undefined;
      const isOver =
        progress === undefined || progress.match >= Math.max(index, upTo) || !peers.isUp(member);
      if (isOver) sent.delete(member);
      else needed = Math.min(needed, Math.max(index, progress.match));
    }
    return needed;
  }
}

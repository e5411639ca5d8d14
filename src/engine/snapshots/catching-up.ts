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
    const nearIndex = replica.appliedIndex - this.#context.settings.keptEntries;
    let lowest = Infinity;
    for (const [member, index] of this.#sent.get(replica) ?? [])
      lowest = Math.min(lowest, this.#indexBefore(nearIndex, replica, member, index));
    return lowest;
  }

  /** The lowest index of the members that are behind `upTo`, or infinity. Forgets the others. */
  neededFrom(group: GroupId, upTo: number): number {
    const replica = this.#context.replicas.get(group);
    const sent = replica && this.#sent.get(replica);
    let needed = Infinity;
    if (replica === undefined || sent === undefined) return needed;
    for (const [member, index] of sent) {
      const reached = this.#indexBefore(upTo, replica, member, index);
      if (reached === Infinity) sent.delete(member);
      needed = Math.min(needed, reached);
    }
    return needed;
  }

  /**
   * The index that a member has. Infinity if it has acknowledged its snapshot and `upTo`, is
   * disconnected, or no longer follows this member.
   */
  #indexBefore(upTo: number, replica: Replica, member: MemberId, snapshotIndex: number): number {
    const progress = replica.role === 'leader' ? replica.raft.core.progressOf(member) : undefined;
    if (progress === undefined || !this.#context.peers.isUp(member)) return Infinity;
    const { match } = progress;
    return match < Math.max(snapshotIndex, upTo) ? Math.max(snapshotIndex, match) : Infinity;
  }
}

/**
 * Deletes the local data of removed groups, open or not: in the turn after the system group applies
 * the removal, and at startup.
 *
 * Group ids increase and are never reused, so an unused id below the next one is permanently
 * deleted, however far this member lags.
 */
import { NO_MEMBER } from '../../raft/entry.ts';
import type { Appends } from '../appends.ts';
import type { Context } from '../context.ts';
import { deletedError } from '../errors.ts';
import type { Replica } from '../group/replica.ts';
import type { Transfers } from '../group/transfers.ts';
import type { HashChecks } from '../guards/hash-checks.ts';
import type { LostLogs } from '../guards/lost-logs.ts';
import type { Quarantine } from '../guards/quarantine.ts';
import type { GroupId } from '../ids.ts';
import type { SnapshotWork } from '../snapshots/snapshot-work.ts';
import type { SystemMachine } from './system-machine.ts';

/** The components that hold per-group state, which must be dropped when a group is removed. */
export interface GroupKeepers {
  readonly system: SystemMachine;
  readonly snapshots: SnapshotWork;
  readonly quarantine: Quarantine;
  readonly appends: Appends;
  readonly lost: LostLogs;
  readonly hashes: HashChecks;
  readonly transfers: Transfers;
}

export class RemovedGroups {
  readonly #context: Context;
  readonly #keepers: GroupKeepers;
  /** Whether {@link run} has something to do. */
  due = true;
  /** The count of removed groups at the last complete run. */
  #seen: number | undefined;

  constructor(context: Context, keepers: GroupKeepers) {
    this.#context = context;
    this.#keepers = keepers;
  }

  /** Called when the system group's state changes. Returns whether {@link run} is now due. */
  update(): boolean {
    this.due = this.#keepers.system.removedGroupCount !== this.#seen;
    return this.due;
  }

  /** Must not be called while a replica is being processed. */
  run(): void {
    const { log, replicas } = this.#context;
    const { system, snapshots } = this.#keepers;
    let isComplete = true;
    const held = new Set([...snapshots.found()]);
    for (const { id } of log.groups()) held.add(id);
    for (const id of held) {
      if (!system.isRemovedGroup(id)) continue;
      const replica = replicas.get(id);
      // Wait for a snapshot install to finish first.
      if (replica?.isInstalling === true) isComplete = false;
      else this.#remove(id, replica);
    }
    if (isComplete) this.#seen = system.removedGroupCount;
    this.update();
  }

  #remove(group: GroupId, replica: Replica | undefined): void {
    const { snapshots, quarantine } = this.#keepers;
    if (replica !== undefined) this.forget(replica);
    this.#context.log.removeGroup(group);
    snapshots.remove(group, replica, () => {
      quarantine.remove(group);
      this.#context.emit({ type: 'group-deleted', group });
    });
  }

  /** Detaches the replica from all components, and fails its pending requests. */
  forget(replica: Replica): void {
    const { id: group } = replica;
    const { appends, lost, hashes, transfers } = this.#keepers;
    const error = deletedError(group);
    this.#context.replicas.delete(group);
    this.#context.busy.delete(replica);
    replica.isRemoved = true;
    appends.removed(replica);
    lost.removed(replica);
    hashes.removed(replica);
    transfers.removed(group, error);
    replica.failAll(error.code, error.message);
    const { term } = replica.raft.core;
    this.#context.emit({ type: 'leadership', group, role: 'follower', term, leader: NO_MEMBER });
  }
}

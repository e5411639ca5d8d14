/**
 * Checkpoints for store-backed machines. Startup resumes from the store's position, and the log is
 * compacted only up to what the store has synced. The store is flushed after enough entries or when
 * too much is buffered.
 *
 * Engine state (time, sessions, configuration) is synced in the same batch as the machine's writes,
 * so the store is consistent at one position and no entry is applied twice.
 */

import { QuorateError } from '../../base/errors.ts';
import type { ConfigurationState } from '../../raft/configuration.ts';
import type { Position } from '../../raft/entry.ts';
import type { Context } from '../context.ts';
import type { Kept, Machine } from '../group/machine.ts';
import type { Replica } from '../group/replica.ts';
import { decodeKeptState, encodeKeptState } from '../group/state.ts';
import type { GroupId } from '../ids.ts';
import type { GroupLog } from '../log/group-log.ts';
import { lowSpaceBytes } from '../log/settings.ts';
import type { RestoreTarget } from './snapshot-restore.ts';

/** What only the work on snapshots knows, or has to do. */
export interface SnapshotFiles {
  /** The entry behind which the log is needed for a snapshot on its way, or infinity. */
  neededFrom(group: GroupId): number;
  /** The log begins at `firstIndex` now: a snapshot that does not lead up to it serves nobody. */
  compacted(group: GroupId, firstIndex: number): void;
}

/** The last entry whose effects the store holds. */
export function savedIndex(kept: Kept): number {
  return kept.mark()?.position.index ?? 0;
}

export class StoreCheckpoints {
  readonly #context: Context;
  readonly #files: SnapshotFiles;
  /** Flushes under way, and who waits for their end. */
  readonly #flushing = new Map<Machine, (() => void)[]>();
  /** Whose store had no room: not flushed again before the next tick. */
  readonly #full = new Set<Machine>();

  constructor(context: Context, files: SnapshotFiles) {
    this.#context = context;
    this.#files = files;
  }

  /** Where the machine's store stands, if the log goes on from there; undefined if it does not. */
  resume(group: GroupLog, { machine, state }: RestoreTarget): Position | QuorateError | undefined {
    const mark = machine.kept?.mark();
    if (mark === undefined || mark.position.index < group.firstIndex() - 1) return undefined;
    try {
      group.setConfiguration(decodeKeptState(group.id, mark.state, state));
    } catch (error) {
      if (error instanceof QuorateError) return error;
      throw error;
    }
    return mark.position;
  }

  /** Calls `then` when no flush is under way: at once for a machine without a store. */
  afterFlush(machine: Machine, then: () => void): void {
    const waiting = this.#flushing.get(machine);
    if (waiting === undefined) then();
    else waiting.push(then);
  }

  /** A snapshot was restored into the machine: its store keeps it, before the log relies on that. */
  settle(
    group: GroupId,
    target: RestoreTarget,
    snapshot: Position & { readonly configuration: ConfigurationState },
    then: (error: QuorateError | null) => void,
  ): void {
    const { index, term, configuration } = snapshot;
    if (target.machine.kept === undefined) then(null);
    else this.#flush(target, { group, index, term, configuration }, then);
  }

  /** A turn has passed: flushes if it is time. False for a machine without a store. */
  endOfTurn(replica: Replica, flushAfterBytes: number): boolean {
    const { machine, bytesSinceSnapshot } = replica;
    const { kept } = machine;
    if (kept === undefined) return false;
    const due =
      bytesSinceSnapshot >= flushAfterBytes ||
      (bytesSinceSnapshot >= lowSpaceBytes && this.#context.log.savesSpace) ||
      (bytesSinceSnapshot > 0 && this.#context.log.space !== 'enough') ||
      (kept.pressure?.() ?? 'little') !== 'little' ||
      ((machine.outdatedUpTo ?? 0) > 0 && savedIndex(kept) < machine.outdatedUpTo!);
    if (!due || this.#flushing.has(machine) || this.#full.has(machine)) return true;
    const { id, appliedIndex: index, appliedTerm: term, configuration } = replica;
    replica.snapshotBegun();
    this.#flush(replica, { group: id, index, term, configuration }, (error) => {
      if (error?.code === 'disk-full') return this.#lacksRoom(machine);
      if (error !== null) return this.#context.stop(error);
      this.#flushed(id, index);
      replica.goOn();
    });
    return true;
  }

  /** Time has passed: there may be room again. */
  tick(): void {
    this.#full.clear();
  }

  /** Nothing is lost, for the log has it all; what the member kept for such times is given up. */
  #lacksRoom(machine: Machine): void {
    this.#full.add(machine);
    this.#context.log.giveRoom();
  }

  #flush(
    { machine, state }: RestoreTarget,
    at: Position & { readonly group: GroupId; readonly configuration: ConfigurationState },
    then: (error: QuorateError | null) => void,
  ): void {
    const { group, index, term, configuration } = at;
    this.#context.log.group(group)?.assertDurable(index);
    const mark = { position: { index, term }, state: encodeKeptState(group, configuration, state) };
    const waiting: (() => void)[] = [];
    this.#flushing.set(machine, waiting);
    machine.kept!.flush(mark, (error) => {
      this.#flushing.delete(machine);
      then(error);
      for (const each of waiting) each();
      this.#context.wake();
    });
  }

  /** Members that are a little behind still find their entries in the log. */
  #flushed(group: GroupId, index: number): void {
    const log = this.#context.log.group(group);
    // A snapshot from the leader may have taken the log further meanwhile, or the group is gone.
    if (log === undefined || index < log.firstIndex()) return;
    const had = log.ownSnapshot !== undefined;
    const { log: all, settings } = this.#context;
    const retained = all.savesSpace
      ? { ...settings, keptBytes: Math.min(settings.keptBytes, lowSpaceBytes) }
      : settings;
    const upTo = all.space === 'enough' ? log.needlessUpTo(index, retained) : index;
    log.compactTo(Math.min(upTo, this.#files.neededFrom(group)));
    if (had && log.ownSnapshot === undefined) this.#files.compacted(group, log.firstIndex());
  }
}

/**
 * A member's durable state, and the log storage that its Raft instance reads.
 *
 * Writes are atomic, as in a log whose batches end with a commit mark, but a crash may discard an
 * unsynced one. Reads of entries and snapshots may be temporarily unavailable.
 */
import { type ConfigurationState, emptyConfiguration } from '../../../src/raft/configuration.ts';
import { type Entry, type HardState, NO_MEMBER, type Snapshot } from '../../../src/raft/entry.ts';
import { MemoryStorage } from '../../../src/raft/memory-storage.ts';
import type { LogStorage } from '../../../src/raft/storage.ts';
import { decodeState, encodeState, type MachineState } from './machine.ts';

export interface Write {
  readonly hardState: HardState | undefined;
  readonly entries: readonly Entry[];
  readonly snapshot: Snapshot | undefined;
  readonly mustSync: boolean;
}

export class Disk implements LogStorage {
  readonly #memory = new MemoryStorage();
  /** What the hard state falls back to if the power fails now. */
  #synced: HardState = { term: 0, vote: 0, commit: 0 };
  /** The machine's last saved state, which is separate from the log's snapshots. */
  #saved: MachineState = { index: 0, hash: 0, configuration: emptyConfiguration };
  /** Called before each read that may be unavailable, and returns whether it is. */
  readonly #isAway: () => boolean;

  constructor(foundation: Snapshot | undefined, isAway: () => boolean) {
    this.#isAway = isAway;
    if (foundation === undefined) return;
    const { term, index } = foundation;
    const hardState = { term, vote: NO_MEMBER, commit: index };
    this.write({ hardState, entries: [], snapshot: foundation, mustSync: true });
  }

  // Methods that the Raft instance calls.

  initialState(): { hardState: HardState; configuration: ConfigurationState } {
    const { hardState } = this.#memory.initialState();
    return { hardState, configuration: this.machine().configuration };
  }

  firstIndex(): number {
    return this.#memory.firstIndex();
  }

  lastIndex(): number {
    return this.#memory.lastIndex();
  }

  term(index: number): number {
    return this.#memory.term(index);
  }

  entries(from: number, to: number, bytesMax: number): readonly Entry[] | undefined {
    return this.#isAway() ? undefined : this.#memory.entries(from, to, bytesMax);
  }

  snapshot(): Snapshot | undefined {
    return this.#isAway() ? undefined : this.#memory.snapshot();
  }

  // Methods that the host (the member's process) calls.

  write({ hardState, entries, snapshot, mustSync }: Write): void {
    if (snapshot !== undefined) {
      this.#memory.install(snapshot);
      this.save(decodeState(snapshot.data, snapshot.configuration));
    }
    this.#memory.append(entries);
    if (hardState !== undefined) this.#memory.setHardState(hardState);
    if (mustSync || snapshot !== undefined) this.#synced = this.#memory.initialState().hardState;
  }

  /** Simulates a power loss during a write: the term and vote are persisted, but nothing else. */
  writeTorn({ hardState }: Write): void {
    if (hardState === undefined) return;
    const { commit } = this.#memory.initialState().hardState;
    this.#synced = { ...hardState, commit };
    this.#memory.setHardState(this.#synced);
  }

  /** Simulates a crash. With `loses`, unsynced state is discarded. */
  crash(loses: boolean): void {
    if (loses) this.#memory.setHardState(this.#synced);
    else this.#synced = this.#memory.initialState().hardState;
  }

  /** The state that a machine restarts from: the later of the saved state and the snapshot. */
  machine(): MachineState {
    const snapshot = this.#memory.snapshot();
    if (snapshot === undefined || snapshot.index <= this.#saved.index) return this.#saved;
    return decodeState(snapshot.data, snapshot.configuration);
  }

  save(machine: MachineState): void {
    this.#saved = machine;
  }

  /**
   * Snapshots `machine`, and compacts the log except for `trailing` entries before the snapshot.
   */
  compact(machine: MachineState, trailing: number): void {
    const { index, configuration } = machine;
    const latest = this.#memory.snapshot()?.index ?? 0;
    if (index > latest && index >= this.#memory.firstIndex()) {
      this.#memory.createSnapshot(index, configuration, encodeState(machine));
    }
    const until = Math.max(latest, index) - trailing;
    if (until >= this.#memory.firstIndex()) this.#memory.compact(until);
  }

  // Methods for the invariant checks. Their reads are never unavailable.

  peek(index: number): Entry | undefined {
    if (index < this.firstIndex() || index > this.lastIndex()) return undefined;
    return this.#memory.entries(index, index + 1, Number.POSITIVE_INFINITY)[0];
  }

  /** Whether the entry at `index` has `term`, or is covered by the snapshot. */
  holds(index: number, term: number): boolean {
    if (index < this.firstIndex()) return true;
    return this.peek(index)?.term === term;
  }
}

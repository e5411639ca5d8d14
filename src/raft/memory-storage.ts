/** An in-memory log for tests and simulations, and a reference for what a host must persist. */

import { assert } from '../base/assert.ts';
import { type ConfigurationState, emptyConfiguration } from './configuration.ts';
import { type Entry, type HardState, limitedEntries, NO_MEMBER, type Snapshot } from './entry.ts';
import type { LogStorage } from './storage.ts';

/** An in-memory log. Writes are considered stable immediately. */
export class MemoryStorage implements LogStorage {
  #hardState: HardState = { term: 0, vote: NO_MEMBER, commit: 0 };
  #configuration: ConfigurationState = emptyConfiguration;
  #snapshot: Snapshot | undefined;
  /** The term of the entry before the first, and its index. */
  #compacted = { term: 0, index: 0 };
  #entries: Entry[] = [];

  initialState(): { hardState: HardState; configuration: ConfigurationState } {
    return { hardState: this.#hardState, configuration: this.#configuration };
  }

  firstIndex(): number {
    return this.#compacted.index + 1;
  }

  lastIndex(): number {
    return this.#compacted.index + this.#entries.length;
  }

  term(index: number): number {
    if (index === this.#compacted.index) return this.#compacted.term;
    const entry = this.#entries[index - this.firstIndex()];
    assert(entry !== undefined, () => `entry ${index} is not stored`);
    return entry.term;
  }

  entries(from: number, to: number, bytesMax: number): readonly Entry[] {
    const start = from - this.firstIndex();
    const limit = to - this.firstIndex();
    assert(
      0 <= start && limit <= this.#entries.length,
      () => `entries [${from}, ${to}) are not stored`,
    );
    return limitedEntries(this.#entries, start, to - from, bytesMax);
  }

  snapshot(): Snapshot | undefined {
    return this.#snapshot;
  }

  setHardState(hardState: HardState): void {
    this.#hardState = hardState;
  }

  /** Stores the last applied configuration, for a restart without a snapshot. */
  setConfiguration(configuration: ConfigurationState): void {
    this.#configuration = configuration;
  }

  /** Appends entries, replacing any existing ones from the first entry's index onwards. */
  append(entries: readonly Entry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    assert(first.index > this.#compacted.index, () => `entry ${first.index} has been compacted`);
    assert(first.index <= this.lastIndex() + 1, () => `entry ${first.index} leaves a gap`);
    this.#entries.length = first.index - this.firstIndex();
    for (const entry of entries) this.#entries.push(entry);
  }

  /** Replaces the log with a snapshot from the leader. */
  install(snapshot: Snapshot): void {
    this.#snapshot = snapshot;
    this.#configuration = snapshot.configuration;
    this.#compacted = { term: snapshot.term, index: snapshot.index };
    this.#entries = [];
  }

  /** Stores a snapshot of the host's state at `index`. */
  createSnapshot(index: number, configuration: ConfigurationState, data: Uint8Array): Snapshot {
    this.#snapshot = { term: this.term(index), index, configuration, data };
    return this.#snapshot;
  }

  /** Discards entries up to `index`. Followers that need them receive the snapshot. */
  compact(index: number): void {
    const term = this.term(index);
    this.#entries.splice(0, index - this.#compacted.index);
    this.#compacted = { term, index };
  }
}

/**
 * The end of the log that is not known to be durable: entries and perhaps a snapshot that were not
 * yet handed to the host, or were handed out and are being written.
 *
 *     … stable in storage │ being written │ not yet handed out
 *                      offset          written            end
 *
 * Invariants: offset ≤ written ≤ end; entry i has index offset + i. `offset` may be below the
 * storage's last index: the next write then overwrites the stored entries.
 */

import { assert } from '../base/assert.ts';
import type { Entry, Position, Snapshot } from './entry.ts';
import { limitedEntries } from './entry.ts';

export class Unstable {
  /** The index of the first entry, or of the next entry if there are none. */
  offset: number;
  snapshot: Snapshot | undefined = undefined;
  #entries: Entry[] = [];
  /** Entries below this index have been passed to the host for writing. */
  #written: number;
  #snapshotWritten = false;

  constructor(offset: number) {
    this.offset = offset;
    this.#written = offset;
  }

  get empty(): boolean {
    return this.#entries.length === 0;
  }

  /** One past the last index held. */
  get end(): number {
    return this.offset + this.#entries.length;
  }

  /** The last index, or undefined where only the storage knows it. */
  lastIndex(): number | undefined {
    return this.empty ? this.snapshot?.index : this.end - 1;
  }

  /** The term at `index`, or undefined where only the storage may know it. */
  term(index: number): number | undefined {
    if (index >= this.offset) return this.#entries[index - this.offset]?.term;
    return this.snapshot?.index === index ? this.snapshot.term : undefined;
  }

  /** The entries in [`from`, `to`), which must be held here, up to `bytesMax` but at least one. */
  slice(from: number, to: number, bytesMax: number): readonly Entry[] {
    assert(
      this.offset <= from && from <= to && to <= this.end,
      () => `entries [${from}, ${to}) are not in the unstable log`,
    );
    return limitedEntries(this.#entries, from - this.offset, to - from, bytesMax);
  }

  at(index: number): Entry {
    const entry = this.#entries[index - this.offset];
    assert(entry !== undefined, () => `entry ${index} is not in the unstable log`);
    return entry;
  }

  get hasUnwritten(): boolean {
    return this.#written < this.end;
  }

  /** The entries not yet passed to the host. */
  unwritten(): readonly Entry[] {
    return this.hasUnwritten ? this.slice(this.#written, this.end, Infinity) : [];
  }

  /** The snapshot, unless it has already been passed to the host. */
  unwrittenSnapshot(): Snapshot | undefined {
    return this.#snapshotWritten ? undefined : this.snapshot;
  }

  /** Records that all entries and the snapshot have been passed to the host. */
  markWritten(): void {
    this.#written = this.end;
    this.#snapshotWritten = this.snapshot !== undefined;
  }

  /**
   * Records that entries up to `last` are durable and that no in-flight write can overwrite them.
   * Does nothing if that position is absent or was replaced by another term's entry.
   */
  markStable(last: Position): void {
    if (last.index < this.offset || this.term(last.index) !== last.term) return;
    this.#entries.splice(0, last.index + 1 - this.offset);
    this.offset = last.index + 1;
    this.#written = Math.max(this.#written, this.offset);
  }

  markSnapshotStable(index: number): void {
    if (this.snapshot?.index !== index) return;
    this.snapshot = undefined;
    this.#snapshotWritten = false;
  }

  /** The snapshot replaces everything. */
  restore(snapshot: Snapshot): void {
    this.offset = snapshot.index + 1;
    this.#written = this.offset;
    this.#entries = [];
    this.snapshot = snapshot;
    this.#snapshotWritten = false;
  }

  /** Appends entries, first truncating any existing ones from the first new index onwards. */
  append(entries: readonly Entry[]): void {
    const from = entries[0]!.index;
    assert(from <= this.end, () => `entry ${from} leaves a gap after ${this.end - 1}`);
    if (from <= this.offset) {
      this.offset = from;
      this.#entries.length = 0;
    } else {
      this.#entries.length = from - this.offset;
    }
    this.#written = Math.min(this.#written, from);
    for (const entry of entries) this.#entries.push(entry);
  }
}

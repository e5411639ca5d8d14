/**
 * The metadata of an on-disk state. It is written on each flush, in the same batch as the applied
 * position.
 */
import type { Kept, KeptMark } from '../engine/group/machine.ts';
import type { Done } from '../ports/callbacks.ts';
import type { StoreRange } from '../ports/store.ts';
import type { LayeredStore } from '../storage/layered-store.ts';
import type { SnapshotHead } from './machine-snapshot.ts';
import type { TableFacts } from './stored-table.ts';
import { ValueReader } from './value-reader.ts';
import { encodeValue } from './value-writer.ts';

const factsKey = Uint8Array.of(2);

/** Everything in a state except the entries. */
export interface StoredFacts extends SnapshotHead {
  readonly plain: ReadonlyMap<string, Uint8Array>;
  readonly tables: ReadonlyMap<string, TableFacts>;
  /** The ranges of dropped tables whose entries are still being removed. */
  readonly dropped?: readonly StoreRange[];
}

/** The maximum number of dropped entries removed per flush, to keep batches small. */
const sweptEntriesMax = 2000;

export class StoredState implements Kept {
  /** Released under this name, as `TypedMachine.kept.store`. */
  readonly store: LayeredStore;
  readonly #metadata: () => StoredFacts;
  readonly #emptied: () => void;
  #dropped: readonly StoreRange[] = [];

  /**
   * @param metadata called on each flush
   * @param emptied called when the store has been cleared
   */
  constructor(storage: LayeredStore, metadata: () => StoredFacts, emptied: () => void) {
    this.store = storage;
    this.#metadata = metadata;
    this.#emptied = emptied;
  }

  /** Returns the metadata written by the last flush, or undefined if there is no complete state. */
  read(): StoredFacts | undefined {
    const bytes = this.store.get(factsKey);
    if (bytes === undefined || this.mark() === undefined) return undefined;
    const metadata = new ValueReader(bytes).value() as StoredFacts;
    this.#dropped = metadata.dropped ?? [];
    return metadata;
  }

  /**
   * Ends a command that succeeded or was rolled back.
   * @throws QuorateError `store-damaged`, in which case the command's correct outcome is unknown
   */
  endCommand(): void {
    this.store.checkHealth();
    this.store.commit();
  }

  /** Schedules key ranges that the state no longer uses for incremental removal. */
  drop(ranges: readonly StoreRange[]): void {
    this.#dropped = [...this.#dropped, ...ranges];
  }

  /** Discards this state to restore another. */
  beginRestore(): void {
    this.#dropped = [];
    this.store.beginRestore();
  }

  mark(): KeptMark | undefined {
    return this.store.mark();
  }

  flush(mark: KeptMark, done: Done): void {
    this.#sweep();
    const metadata = { ...this.#metadata(), dropped: this.#dropped };
    this.store.put(factsKey, encodeValue(metadata));
    this.store.commit();
    this.store.flush(mark, done);
  }

  clear(done: Done): void {
    this.store.clear(done);
    this.#dropped = [];
    this.#emptied();
  }

  /**
   * How urgently to flush. It is at least `much` while entries of dropped tables remain, because
   * each flush removes some.
   */
  pressure(): 'little' | 'much' | 'full' {
    const pressure = this.store.pressure();
    return pressure === 'little' && this.#dropped.length > 0 ? 'much' : pressure;
  }

  #sweep(): void {
    const [range, ...rest] = this.#dropped;
    if (range === undefined) return;
    const keys: Uint8Array[] = [];
    for (const { key } of this.store.range(range)) {
      keys.push(key);
      if (keys.length >= sweptEntriesMax) break;
    }
    for (const key of keys) this.store.remove(key);
    if (keys.length < sweptEntriesMax) this.#dropped = rest;
  }
}

/**
 * Stages a large command's writes incrementally while readers see the previous state.
 * {@link LayeredStore.adopt} then publishes them atomically.
 */
import type { StorePair, StoreRange, StoreView } from '../ports/store.ts';
import { blocksLimit } from './byte-blocks.ts';
import type { LayeredStore } from './layered-store.ts';
import { WriteTable } from './write-table.ts';

/** The two lengths and two places that an entry needs beyond its bytes. */
const entryOverheadBytes = 20;

/** Read and write access to a state. */
export interface StoreEditor extends StoreView {
  put(key: Uint8Array, value: Uint8Array): void;
  /** Like `put`, for a key that has never been written. */
  append(key: Uint8Array, value: Uint8Array): void;
  /** Removes a key, which need not exist. */
  remove(key: Uint8Array): void;
}

export class StagedLayer implements StoreEditor {
  /** Packs all its entries: 100,000 objects would cost more to collect than the command itself. */
  readonly written = new WriteTable(blocksLimit);
  /** The approximate memory usage. */
  bytes = 0;
  readonly #below: LayeredStore;

  /** @param below must not change while this layer is in use, although it may be flushed */
  constructor(below: LayeredStore) {
    this.#below = below;
  }

  get(key: Uint8Array): Uint8Array | undefined {
    const found = this.written.get(key);
    return found === undefined ? this.#below.get(key) : (found ?? undefined);
  }

  /** Nothing may be written until the iteration ends. */
  range(range: StoreRange): IterableIterator<StorePair> {
    return this.#below.range(range, [this.written]);
  }

  put(key: Uint8Array, value: Uint8Array): void {
    this.written.copy(key, value);
    this.bytes += entryOverheadBytes + key.length + value.length;
  }

  append(key: Uint8Array, value: Uint8Array): void {
    this.put(key, value);
  }

  remove(key: Uint8Array): void {
    this.written.copy(key, null);
    this.bytes += entryOverheadBytes + key.length;
  }
}

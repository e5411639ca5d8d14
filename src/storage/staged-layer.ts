/**
 * Stages a large command's writes incrementally while readers see the previous state.
 * {@link LayeredStore.adopt} then publishes them atomically.
 */
import type { StorePair, StoreRange, StoreView } from '../ports/store.ts';
import type { LayeredStore } from './layered-store.ts';
import { PackedTable } from './packed-table.ts';

/** A state that is read and changed. */
export interface StoreEditor extends StoreView {
  put(key: Uint8Array, value: Uint8Array): void;
  /** It is no error if there is no such key. */
  remove(key: Uint8Array): void;
}

export class StagedLayer implements StoreEditor {
  readonly written = new PackedTable();
  readonly #below: LayeredStore;

  /** @param below must not change as long as this is used, but for what the store takes in */
  constructor(below: LayeredStore) {
    this.#below = below;
  }

  get(key: Uint8Array): Uint8Array | undefined {
    const found = this.written.get(key);
    return found === undefined ? this.#below.get(key) : (found ?? undefined);
  }

  /** Nothing may be written until the walk has ended. */
  range(range: StoreRange): IterableIterator<StorePair> {
    return this.#below.range(range, [this.written]);
  }

  put(key: Uint8Array, value: Uint8Array): void {
    this.written.set(key, value);
  }

  remove(key: Uint8Array): void {
    this.written.set(key, null);
  }
}

/**
 * An in-memory ordered store, for tests and for machines that rebuild their state from snapshots
 * and the log.
 */
import type { Done } from '../ports/callbacks.ts';
import type {
  OrderedStore,
  StorePair,
  StoreRange,
  StoreSize,
  StoreSnapshot,
  StoreWrite,
} from '../ports/store.ts';
import { type SortedView, sortedTable } from './sorted-table.ts';

export class MemoryOrderedStore implements OrderedStore {
  #table = sortedTable<Uint8Array>();
  readonly #later: (callback: () => void) => void;

  /** @param later defers a callback until after the current turn, as ports require */
  constructor(later: (callback: () => void) => void) {
    this.#later = later;
  }

  get(key: Uint8Array): Uint8Array | undefined {
    return this.#table.get(key);
  }

  range(range: StoreRange): IterableIterator<StorePair> {
    return iterator(this.#table, range);
  }

  write(batch: readonly StoreWrite[], done: Done): void {
    for (const { key, value } of batch) {
      if (value === undefined) this.#table.delete(key);
      else this.#table.set(key, value);
    }
    this.#later(() => done(null));
  }

  clear(done: Done): void {
    this.#table = sortedTable();
    this.#later(() => done(null));
  }

  snapshot(): StoreSnapshot {
    const view = this.#table.snapshot();
    return {
      get: (key) => view.get(key),
      range: (range) => iterator(view, range),
      close: () => {},
    };
  }

  /** Always zero, because there are no files. */
  size(): StoreSize {
    return { fileBytes: 0, usedBytes: 0 };
  }

  close(done: Done): void {
    this.#later(() => done(null));
  }
}

function* iterator(view: SortedView<Uint8Array>, range: StoreRange): Generator<StorePair> {
  for (const cursor = view.cursor(range); cursor.valid; cursor.advance()) {
    yield { key: cursor.key, value: cursor.value };
  }
}

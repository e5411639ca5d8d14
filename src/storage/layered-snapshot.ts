/** A point-in-time view of a layered store: its memory layers over a snapshot of the store. */
import { isolateShallow, ownFields } from '../base/prototypes.ts';
import type { StorePair, StoreRange, StoreSnapshot } from '../ports/store.ts';
import { type LayerView, MergedIterator } from './merged-iterator.ts';

export class LayeredSnapshot implements StoreSnapshot {
  readonly #layers: readonly LayerView[];
  readonly #store: StoreSnapshot | undefined;

  /** @param layers ordered from top to bottom */
  constructor(layers: readonly LayerView[], store: StoreSnapshot | undefined) {
    this.#layers = layers;
    this.#store = store;
  }

  get(key: Uint8Array): Uint8Array | undefined {
    for (const layer of this.#layers) {
      const found = layer.get(key);
      if (found !== undefined) return found ?? undefined;
    }
    return this.#store?.get(key);
  }

  range(range: StoreRange): IterableIterator<StorePair> {
    const bounds = withoutMark(range);
    const cursors = this.#layers.map((layer) => layer.cursor(bounds));
    return new MergedIterator(cursors, this.#store?.range(bounds), bounds, () => {});
  }

  /** All pairs. Each is valid only until the next step, because merging reads one pair ahead. */
  borrowedPairs(): IterableIterator<StorePair> {
    const bounds = withoutMark({});
    const cursors = this.#layers.map((layer) => layer.cursor(bounds));
    const stored = this.#store?.borrowedRange?.(bounds) ?? this.#store?.range(bounds);
    return new MergedIterator(cursors, stored, bounds, () => {});
  }

  close(): void {
    this.#store?.close();
  }
}

const afterMark = Uint8Array.of(1);

/** Excludes from a range the store's first key, which holds the applied log position (the mark). */
export function withoutMark(range: StoreRange): StoreRange {
  const own = ownFields(range);
  if (own.from !== undefined) return own;
  const { to, reverse = false } = own;
  return isolateShallow(
    to === undefined ? { from: afterMark, reverse } : { from: afterMark, to, reverse },
  );
}

/**
 * The live keys of one bucket of `key-counts.ts`. Looking them up one by one avoids a scan of the
 * tombstones between them.
 *
 * The keys are packed into one buffer in order, each after a length byte. A longer key is listed by
 * its first {@link headBytes}, once for each live key that begins with them.
 */
import { assert } from '../base/assert.ts';
import { compareBytes, equalBytes, prefixEnd } from '../base/compare-bytes.ts';
import { partitionPoint } from '../base/partition-point.ts';
import type { StoreView } from '../ports/store.ts';
import { findPlace, type IndexPair, type KeyBounds, narrowed, scanIndex } from './key-index.ts';

const headBytes = 255;

export class LiveKeys {
  #bytes: Uint8Array;
  #length: number;

  /** @param packed the {@link packed} form of a list, which is copied */
  constructor(packed: Uint8Array = new Uint8Array(0)) {
    this.#bytes = new Uint8Array(packed);
    this.#length = packed.length;
  }

  /** Valid until the next change. */
  get packed(): Uint8Array {
    return this.#bytes.subarray(0, this.#length);
  }

  get size(): number {
    return this.#offsets().length - 1;
  }

  add(key: Uint8Array): void {
    const head = shortened(key);
    const offsets = this.#offsets();
    const at = offsets[this.#rankOf(head, offsets)]!;
    const end = this.#length + 1 + head.length;
    if (end > this.#bytes.length) {
      const larger = new Uint8Array(end + (end >>> 1));
      larger.set(this.#bytes);
      this.#bytes = larger;
    }
    this.#bytes.copyWithin(at + 1 + head.length, at, this.#length);
    this.#bytes[at] = head.length;
    this.#bytes.set(head, at + 1);
    this.#length = end;
  }

  remove(key: Uint8Array): void {
    const head = shortened(key);
    const offsets = this.#offsets();
    const at = offsets[this.#rankOf(head, offsets)]!;
    assert(
      at < this.#length && equalBytes(this.#headAt(at), head),
      'a deleted key is missing from the live keys of its bucket',
    );
    this.#bytes.copyWithin(at, at + 1 + head.length, this.#length);
    this.#length -= 1 + head.length;
  }

  /** Returns a list of the `count` lowest keys, and one of the rest. */
  split(count: number): [LiveKeys, LiveKeys] {
    const at = this.#offsets()[count]!;
    return [new LiveKeys(this.packed.subarray(0, at)), new LiveKeys(this.packed.subarray(at))];
  }

  /** Like `scanIndex`, for bounds within the bucket. Only long keys may include tombstones. */
  *scan(view: StoreView, bounds: KeyBounds): IterableIterator<IndexPair> {
    const { from, to, reverse } = bounds;
    const offsets = this.#offsets();
    const end = to === undefined ? offsets.length - 1 : this.#rankOf(to, offsets);
    const within = offsets.slice(this.#rankOf(shortened(from), offsets), end);
    let previous: Uint8Array | undefined;
    for (const at of reverse ? within.reverse() : within) {
      const head = this.#headAt(at);
      if (head.length < headBytes) {
        const place = findPlace(view, head)!;
        const entry = view.get(place);
        assert(entry !== undefined, 'a live key of a bucket is missing from the index');
        yield { key: head.slice(), place, entry };
      } else if (previous === undefined || !equalBytes(head, previous))
        yield* scanIndex(view, narrowed(bounds, head, prefixEnd(head)));
      previous = head;
    }
  }

  /** Where each key begins, and where the last one ends. */
  #offsets(): number[] {
    const offsets: number[] = [];
    for (let at = 0; at < this.#length; at += 1 + this.#bytes[at]!) offsets.push(at);
    offsets.push(this.#length);
    return offsets;
  }

  #headAt(at: number): Uint8Array {
    return this.#bytes.subarray(at + 1, at + 1 + this.#bytes[at]!);
  }

  /** The number of listed keys below `key`. */
  #rankOf(key: Uint8Array, offsets: readonly number[]): number {
    return partitionPoint(
      0,
      offsets.length - 1,
      (at) => compareBytes(this.#headAt(offsets[at]!), key) < 0,
    );
  }
}

function shortened(key: Uint8Array): Uint8Array {
  return key.length > headBytes ? key.subarray(0, headBytes) : key;
}

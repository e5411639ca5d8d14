/**
 * The live keys of one bucket of `key-counts.ts`. Looking them up one by one avoids a scan of the
 * tombstones between them.
 *
 * The keys are packed into one buffer in no order, each after a length byte. A longer key is listed by
 * its first {@link headBytes}, once for each live key that begins with them.
 */
import { assert } from '../base/assert.ts';
import { compareBytes, equalBytes, prefixEnd } from '../base/compare-bytes.ts';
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

  add(key: Uint8Array): void {
    const head = key.length > headBytes ? key.subarray(0, headBytes) : key;
    const end = this.#length + 1 + head.length;
    if (end > this.#bytes.length) {
      const larger = new Uint8Array(end + (end >>> 1));
      larger.set(this.#bytes);
      this.#bytes = larger;
    }
    this.#bytes[this.#length] = head.length;
    this.#bytes.set(head, this.#length + 1);
    this.#length = end;
  }

  remove(key: Uint8Array): void {
    const bytes = this.#bytes;
    const length = Math.min(key.length, headBytes);
    for (let at = 0; ; at += 1 + bytes[at]!) {
      assert(at < this.#length, 'a deleted key is missing from the live keys of its bucket');
      if (bytes[at] !== length) continue;
      // Neighbouring keys share a prefix, so compare from the end.
      let left = length;
      while (left > 0 && bytes[at + left] === key[left - 1]) left--;
      if (left > 0) continue;
      bytes.copyWithin(at, at + 1 + length, this.#length);
      this.#length -= 1 + length;
      return;
    }
  }

  /** Returns a list of the `count` lowest keys, and one of the rest. */
  split(count: number): [LiveKeys, LiveKeys] {
    const [lower, upper] = [new LiveKeys(), new LiveKeys()];
    for (const [at, head] of this.#heads().sort(compareBytes).entries())
      (at < count ? lower : upper).add(head);
    return [lower, upper];
  }

  /** Like `scanIndex`, for bounds within the bucket. Only long keys may include tombstones. */
  *scan(view: StoreView, bounds: KeyBounds): IterableIterator<IndexPair> {
    const { to, reverse } = bounds;
    const from = bounds.from.subarray(0, headBytes);
    const isWithin = (head: Uint8Array): boolean =>
      compareBytes(from, head) <= 0 && (to === undefined || compareBytes(head, to) < 0);
    const heads = this.#heads().filter(isWithin).sort(compareBytes);
    if (reverse) heads.reverse();
    for (const [at, head] of heads.entries()) {
      if (head.length < headBytes) {
        const place = findPlace(view, head)!;
        const entry = view.get(place);
        assert(entry !== undefined, 'a live key of a bucket is missing from the index');
        yield { key: head.slice(), place, entry };
      } else if (at === 0 || !equalBytes(head, heads[at - 1]!))
        yield* scanIndex(view, narrowed(bounds, head, prefixEnd(head)));
    }
  }

  #heads(): Uint8Array[] {
    const bytes = this.#bytes;
    const heads: Uint8Array[] = [];
    for (let at = 0; at < this.#length; at += 1 + bytes[at]!)
      heads.push(bytes.subarray(at + 1, at + 1 + bytes[at]!));
    return heads;
  }
}

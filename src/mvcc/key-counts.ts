/**
 * Counts the keys in a range without scanning it. etcd returns the full count regardless of the
 * limit, so pagination would otherwise scan the entire range for each page.
 *
 * Keys are divided into buckets of up to {@link bucketKeysMax}, each with a start key (empty for
 * the first) and a count. A range's count is the sum of its inner buckets plus a scan of the two at
 * its ends. The table has about one entry per hundred keys and is held in memory; its changes are
 * saved with the model.
 */
import { assert } from '../base/assert.ts';
import { compareBytes } from '../base/compare-bytes.ts';
import type { StoreView } from '../ports/store.ts';
import type { StoreEditor } from '../storage/staged-layer.ts';
import { bytesOf, type CompactKey, compareCompact } from './compact-key.ts';
import {
  type Bucket,
  bucketKeysMax,
  copyOf,
  decodeBucket,
  encodeBucket,
  findBorder,
  newBucket,
} from './key-bucket.ts';
import { type IndexPair, type KeyBounds, narrowed, scanIndex } from './key-index.ts';
import { countPrefix, prefixed } from './layout.ts';
import { isLive } from './record.ts';
import { addTombstones, listKey, recount, unlistKey } from './sparse-buckets.ts';

/** A bucket with more rows consists mostly of tombstones. */
const rowsMax = 8 * bucketKeysMax;
/** Up to this many consecutive buckets without a list share one scan of the index. */
const scannedBucketsMax = 32;

/** Counts live keys only, not deleted ones. */
export class KeyCounts {
  #storage: StoreEditor;
  #buckets: Bucket[] = [];
  #unsaved = new Set<Bucket>();
  readonly #deferred = new Set<Bucket>();
  #removed: Bucket[] = [];
  #total = 0;
  /** The start keys of the buckets that may have stopped being sparse. */
  #doubtful: CompactKey[] = [];

  /** @param like the counts to copy; by default they are loaded from the store */
  constructor(storage: StoreEditor, like?: KeyCounts) {
    this.#storage = storage;
    if (like !== undefined) {
      const copies = new Map(like.#buckets.map((bucket) => [bucket, copyOf(bucket)]));
      this.#buckets = [...copies.values()];
      this.#unsaved = new Set(Array.from(like.#unsaved, (bucket) => copies.get(bucket)!));
      this.#removed = [...like.#removed];
      this.#total = like.#total;
      this.#doubtful = [...like.#doubtful];
      return;
    }
    for (const { key, value } of storage.range({
      from: Uint8Array.of(countPrefix),
      to: Uint8Array.of(countPrefix + 1),
    })) {
      const bucket = decodeBucket(key.subarray(1), value);
      this.#buckets.push(bucket);
      this.#total += bucket.count;
    }
    if (this.#buckets[0]?.from.length !== 0) {
      assert(this.#buckets.length === 0, 'the first bucket of keys is missing');
      this.#buckets.push(newBucket(new Uint8Array(0), 0));
    }
  }

  /** The total number of live keys. */
  get total(): number {
    return this.#total;
  }

  /** Counts a new key, which must already be in the index. */
  added(key: Uint8Array): void {
    const at = this.find(key);
    const bucket = this.#buckets[at]!;
    bucket.count++;
    this.#total++;
    this.#unsaved.add(bucket);
    listKey(bucket, key);
    if (bucket.count > bucket.splitAbove) this.#split(at);
  }

  /**
   * Stops counting a deleted key, whose tombstone must already be in the index.
   * @param defers leaves a recount to {@link recountDeferred}, since the next deletions may empty the bucket
   */
  removed(key: Uint8Array, defers = false): void {
    const at = this.find(key);
    const bucket = this.#buckets[at]!;
    assert(bucket.count > 0, 'a key that was not counted was deleted');
    bucket.count--;
    this.#total--;
    bucket.splitAbove = Math.min(bucket.splitAbove, Math.max(bucketKeysMax, 2 * bucket.count));
    unlistKey(bucket, key);
    if (bucket.count > 0 || at === 0) return this.#addTombstones(at, 1, defers);
    this.#buckets.splice(at, 1);
    this.#unsaved.delete(bucket);
    this.#removed.push(bucket);
    this.#addTombstones(at - 1, bucket.tombstones + 1, defers);
  }

  recountDeferred(): void {
    if (this.#deferred.size === 0) return;
    for (const bucket of this.#deferred) {
      const at = this.find(bytesOf(bucket.from));
      if (this.#buckets[at] === bucket) recount(this.#storage, this.boundsOf(at), bucket);
    }
    this.#deferred.clear();
  }

  /**
   * Like `scanIndex` on the current state, but omits most tombstones where they far outnumber the live
   * keys. Nothing may be written during the iteration.
   */
  scanLive(bounds: KeyBounds): IterableIterator<IndexPair> {
    const first = this.find(bounds.from);
    const last = bounds.to === undefined ? this.#buckets.length - 1 : this.find(bounds.to);
    return first < last ? this.#scanBuckets(bounds, first, last) : this.#scanPart(first, bounds);
  }

  /** Call it when a compaction has removed tombstones, and then {@link recountSome}. */
  compacted(): void {
    this.#doubtful = this.#buckets.filter(({ live }) => live !== undefined).map(({ from }) => from);
  }

  get isRecounting(): boolean {
    return this.#doubtful.length > 0;
  }

  /** Drops lists that are no longer needed. It finishes its last bucket, even beyond `rows`. */
  recountSome(rows: number): void {
    for (let left = rows; left > 0 && this.isRecounting; left--) {
      const at = this.find(bytesOf(this.#doubtful.pop()!));
      const bucket = this.#buckets[at]!;
      if (bucket.live === undefined) continue;
      left -= recount(this.#storage, this.boundsOf(at), bucket);
      if (bucket.live === undefined) this.#unsaved.add(bucket);
    }
  }

  /** Switches to another store, which must hold the same keys. */
  moveTo(storage: StoreEditor): void {
    this.#storage = storage;
  }

  /** Whether the buckets entirely inside a range hold at least `many` keys. Stops early. */
  hasMany(from: Uint8Array, to: Uint8Array | undefined, many: number): boolean {
    const last = to === undefined ? this.#buckets.length : this.find(to);
    let count = 0;
    for (let at = this.find(from) + 1; at < last && count < many; at++) {
      count += this.#buckets[at]!.count;
    }
    return count >= many;
  }

  /** Counts the keys in [from, to). An undefined `to` means no upper bound. */
  count(from: Uint8Array, to: Uint8Array | undefined): number {
    if (to !== undefined && compareBytes(from, to) >= 0) return 0;
    const first = this.find(from);
    const last = to === undefined ? this.#buckets.length - 1 : this.find(to);
    if (first === last) return this.#within(first, from, to);
    let count = this.#within(first, from, bytesOf(this.#buckets[first + 1]!.from));
    for (let at = first + 1; at < last; at++) count += this.#buckets[at]!.count;
    return count + this.#within(last, bytesOf(this.#buckets[last]!.from), to);
  }

  /**
   * Writes what has changed to the store.
   * @param savesLiveKeys whether every member supports more than the count
   */
  save(savesLiveKeys = false): void {
    for (const { from } of this.#removed)
      this.#storage.remove(prefixed(countPrefix, bytesOf(from)));
    for (const bucket of this.#unsaved)
      this.#storage.put(
        prefixed(countPrefix, bytesOf(bucket.from)),
        encodeBucket(bucket, savesLiveKeys),
      );
    this.#removed.length = 0;
    this.#unsaved.clear();
  }

  *#scanBuckets(bounds: KeyBounds, first: number, last: number): IterableIterator<IndexPair> {
    const step = bounds.reverse ? -1 : 1;
    const isDense = (at: number): boolean =>
      first <= at && at <= last && this.#buckets[at]!.live === undefined;
    for (let at = step > 0 ? first : last; first <= at && at <= last; at += step) {
      const start = at;
      while (isDense(at) && isDense(at + step) && Math.abs(at + step - start) < scannedBucketsMax)
        at += step;
      const { from, to } = this.boundsOf(Math.min(start, at), Math.max(start, at));
      yield* this.#scanPart(at, narrowed(bounds, from, to));
    }
  }

  #scanPart(at: number, bounds: KeyBounds): IterableIterator<IndexPair> {
    return this.#buckets[at]!.live?.scan(this.#storage, bounds) ?? scanIndex(this.#storage, bounds);
  }

  /** The range of the buckets from `first` to `last`. */
  boundsOf(first: number, last = first): KeyBounds {
    const next = this.#buckets[last + 1];
    return {
      from: bytesOf(this.#buckets[first]!.from),
      to: next && bytesOf(next.from),
      reverse: false,
    };
  }

  #addTombstones(at: number, count: number, defers: boolean): void {
    const bucket = this.#buckets[at]!;
    this.#unsaved.add(bucket);
    if (!addTombstones(bucket, count)) return;
    if (defers) this.#deferred.add(bucket);
    else recount(this.#storage, this.boundsOf(at), bucket);
  }

  /** Counts within one bucket, without a scan if the range covers all of it. */
  #within(at: number, from: Uint8Array, to: Uint8Array | undefined): number {
    const bucket = this.#buckets[at]!;
    const next = this.#buckets[at + 1];
    const wholeEnd =
      to === undefined
        ? next === undefined
        : next !== undefined && compareCompact(next.from, to) === 0;
    if (bucket.count === 0 || (wholeEnd && compareCompact(bucket.from, from) === 0)) {
      return bucket.count;
    }
    return this.#countRows(at, from, to);
  }

  /**
   * An emptied bucket joins its predecessor, so one that is not listed yet may end in a long run of
   * tombstones. A long scan therefore also counts the keys before its range, one row per row of its
   * own, and stops once it has seen all live keys.
   */
  #countRows(at: number, from: Uint8Array, to: Uint8Array | undefined): number {
    const bucket = this.#buckets[at]!;
    let [count, countBefore, rows] = [0, 0, 0];
    let before: ReturnType<typeof scanIndex> | undefined;
    let hasBefore = compareCompact(bucket.from, from) < 0;
    try {
      for (const { entry } of this.#scanPart(at, { from, to })) {
        if (isLive(entry)) count++;
        if (count + countBefore === bucket.count) break;
        if (++rows <= rowsMax || !hasBefore) continue;
        before ??= scanIndex(this.#storage, { from: bytesOf(bucket.from), to: from });
        const row = before.next();
        if (row.done === true) hasBefore = false;
        else if (isLive(row.value.entry)) countBefore++;
      }
      return count;
    } finally {
      before?.return?.();
    }
  }

  get buckets(): number {
    return this.#buckets.length;
  }

  bucketAt(at: number): Readonly<Bucket> {
    return this.#buckets[at]!;
  }

  /** The index of the bucket that contains a key. */
  find(key: Uint8Array): number {
    let low = 1;
    let high = this.#buckets.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (compareCompact(this.#buckets[middle]!.from, key) <= 0) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  #split(at: number): void {
    const bucket = this.#buckets[at]!;
    const found = findBorder(this.#scanPart(at, this.boundsOf(at)), bucket.count);
    if (found === undefined) {
      // No split point exists. Retry at twice the count, so that the scans cost constant time per
      // key.
      bucket.splitAbove = 2 * bucket.count;
      return;
    }
    const { border, lower } = found;
    const upper = newBucket(border, bucket.count - lower);
    upper.tombstones = bucket.tombstones;
    bucket.count = lower;
    bucket.splitAbove = lower > bucketKeysMax ? 2 * lower : bucketKeysMax;
    bucket.shape++;
    bucket.unfinished = undefined;
    this.#buckets.splice(at + 1, 0, upper);
    this.#unsaved.add(bucket).add(upper);
    if (bucket.live === undefined) return;
    [bucket.live, upper.live] = bucket.live.split(lower);
    recount(this.#storage, this.boundsOf(at), bucket);
    // If the lower half has few of the tombstones, the upper one has the rest.
    if (bucket.live !== undefined) recount(this.#storage, this.boundsOf(at + 1), upper);
  }
}

/** Counts live keys by scanning the index. */
export function countLive(view: StoreView, from: Uint8Array, to: Uint8Array | undefined): number {
  let count = 0;
  for (const { entry } of scanIndex(view, { from, to })) if (isLive(entry)) count++;
  return count;
}

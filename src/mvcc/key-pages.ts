/**
 * A bounded cache for large ranges at the current revision. A page holds one bucket of
 * `key-counts.ts`, sorted and in response encoding (`pair-bytes.ts`). A range read then
 * concatenates a few pages instead of scanning the index and reading each key.
 *
 * Every write marks its key as *stale*, and stale keys are reloaded before the page is next read.
 * So the cache never affects results and is not replicated state.
 */
import { compareBytes } from '../base/compare-bytes.ts';
import { partitionPoint } from '../base/partition-point.ts';
import type { StoreView } from '../ports/store.ts';
import type { Bucket } from './key-bucket.ts';
import type { KeyCounts } from './key-counts.ts';
import { readEntry, sliceBytes } from './key-index.ts';
import { comparePairKey, type Pairs, PairWriter } from './pair-bytes.ts';
import { decodeEntry, type IndexEntry } from './record.ts';
import { keyValue, recordAt } from './states.ts';

/** The cache's size limit, and the threshold for using it. */
export interface PageLimits {
  /** The total size of all pages. */
  readonly bytesMax: number;
  /** Ranges with fewer keys are faster to scan. */
  readonly keysMin: number;
}

export const defaultPageLimits: PageLimits = { bytesMax: 64 * 2 ** 20, keysMin: 32 };

/** Larger buckets are not cached: their values are large, so they need few store reads anyway. */
const pageBytesMax = 2 ** 20;

/** A range over more buckets is scanned, because it would evict everything else from the cache. */
const bucketsMax = 256;

/** With more stale keys, it is cheaper to rebuild the page. */
const staleMax = 32;

/** Space reserved before and after a range's pairs for the response's prefix, header and count. */
export const paddingBytes = 64;

interface Page extends Pairs {
  /**
   * The bucket's split counter (`shape`) when the page was built. A later split invalidates the
   * page.
   */
  readonly shape: number;
  readonly stale: Uint8Array[];
  /** Whether the bucket is too large to cache, in which case the page holds no pairs. */
  readonly tooLarge: boolean;
}

/** The result of a cached range read. */
export interface PagedPairs {
  /** The pairs, with {@link paddingBytes} of free space before and after them. */
  readonly bytes: Uint8Array;
  /** The number of keys in the range, regardless of the limit. */
  readonly count: number;
}

export class KeyPages {
  readonly #view: StoreView;
  readonly #counts: KeyCounts;
  readonly #limits: PageLimits;
  /** The cached pages, least recently used first. */
  readonly #pages = new Map<Bucket, Page>();
  readonly #writer = new PairWriter();
  #bytes = 0;

  constructor(view: StoreView, counts: KeyCounts, limits: PageLimits = defaultPageLimits) {
    this.#view = view;
    this.#counts = counts;
    this.#limits = limits;
  }

  /** Marks a key as stale. May be called before or after it changes. */
  touched(key: Uint8Array): void {
    if (this.#pages.size === 0) return;
    const bucket = this.#counts.bucketAt(this.#counts.find(key));
    const page = this.#pages.get(bucket);
    if (page === undefined) return;
    // The list of stale keys is not charged to the cache's size limit, so a long key drops the
    // page.
    const isRetained = page.tooLarge || key.length <= sliceBytes;
    if (page.stale.length >= staleMax || !isRetained) this.#drop(bucket, page);
    else page.stale.push(page.tooLarge ? noPairs.bytes : key.slice());
  }

  /**
   * Reads at most `limit` pairs (0: all) in [from, to); an undefined `to` means no upper bound.
   * Returns undefined if the caller should scan instead.
   */
  read(from: Uint8Array, to: Uint8Array | undefined, limit: number): PagedPairs | undefined {
    const counts = this.#counts;
    const first = counts.find(from);
    const last = to === undefined ? counts.buckets - 1 : counts.find(to);
    if (!this.#worthwhile(first, last, limit)) return undefined;
    const runs: Run[] = [];
    let count = 0;
    let left = limit > 0 ? limit : Number.POSITIVE_INFINITY;
    let bytes = 0;
    for (let at = first; at <= last; at++) {
      if (left === 0 && at < last) {
        count += counts.bucketAt(at).count;
        continue;
      }
      const page = this.#page(at);
      if (page.tooLarge) return undefined;
      const low = at === first ? lowerBound(page, from) : 0;
      const high = at === last && to !== undefined ? lowerBound(page, to) : page.starts.length - 1;
      count += high - low;
      const taken = Math.min(high - low, left);
      left -= taken;
      const run = { page, from: page.starts[low]!, end: page.starts[low + taken]! };
      bytes += run.end - run.from;
      runs.push(run);
    }
    const all = new Uint8Array(bytes + 2 * paddingBytes);
    let at = paddingBytes;
    for (const run of runs) {
      all.set(run.page.bytes.subarray(run.from, run.end), at);
      at += run.end - run.from;
    }
    return { bytes: all, count };
  }

  /** Whether the range is neither too small nor too large for the cache. */
  #worthwhile(first: number, last: number, limit: number): boolean {
    const enough = limit > 0 ? limit : Number.POSITIVE_INFINITY;
    let keys = 0;
    // Count from the second bucket, because the range may include almost none of the first one's
    // keys.
    let at = first + 1;
    for (; at <= last && keys < enough; at++) keys += this.#counts.bucketAt(at).count;
    if (at - first > bucketsMax) return false;
    return Math.min(enough, keys + this.#counts.bucketAt(first).count) >= this.#limits.keysMin;
  }

  /** Returns a bucket's page, building or refreshing it as needed. */
  #page(at: number): Page {
    const bucket = this.#counts.bucketAt(at);
    const known = this.#pages.get(bucket);
    let page = known;
    if (page === undefined || page.shape !== bucket.shape) page = this.#build(at, bucket);
    else if (page.stale.length > 0) page = page.tooLarge ? page : this.#refresh(page);
    // Reinsert to mark it as the most recently used.
    if (known !== undefined) this.#drop(bucket, known);
    this.#pages.set(bucket, page);
    this.#bytes += page.bytes.length;
    for (const [oldest, its] of this.#pages) {
      if (this.#bytes <= this.#limits.bytesMax || oldest === bucket) break;
      this.#drop(oldest, its);
    }
    return page;
  }

  #drop(bucket: Bucket, page: Page): void {
    this.#pages.delete(bucket);
    this.#bytes -= page.bytes.length;
  }

  #build(at: number, { shape, count }: Bucket): Page {
    const writer = this.#writer;
    let tooLarge = false;
    let left = count;
    for (const { entry: bytes } of this.#counts.scanLive(this.#counts.boundsOf(at))) {
      // After a large deletion, any number of tombstones may follow the last live key.
      if (left === 0) break;
      const entry = decodeEntry(bytes);
      if (entry.deleted) continue;
      left--;
      this.#write(entry);
      tooLarge = writer.length > pageBytesMax;
      if (tooLarge) break;
    }
    const pairs = writer.finish();
    return { ...(tooLarge ? noPairs : pairs), shape, stale: [], tooLarge };
  }

  #refresh(page: Page): Page {
    const writer = this.#writer;
    const end = page.starts.length - 1;
    let next = 0;
    let before: Uint8Array | undefined;
    for (const key of page.stale.sort(compareBytes)) {
      if (before !== undefined && compareBytes(before, key) === 0) continue;
      before = key;
      const at = lowerBound(page, key);
      writer.copy(page, next, at);
      const known = at < end && comparePairKey(page.bytes, page.starts[at]!, key) === 0;
      next = known ? at + 1 : at;
      const entry = readEntry(this.#view, key);
      if (entry?.deleted === false) this.#write(entry);
    }
    writer.copy(page, next, end);
    return { ...writer.finish(), shape: page.shape, stale: [], tooLarge: false };
  }

  #write(entry: IndexEntry): void {
    this.#writer.add(keyValue(entry.latest, recordAt(this.#view, entry.latest)));
  }
}

interface Run {
  readonly page: Page;
  readonly from: number;
  readonly end: number;
}

const noPairs: Pairs = { bytes: new Uint8Array(0), starts: [0] };

/** The index of the first pair whose key is at least `key`. */
function lowerBound({ bytes, starts }: Pairs, key: Uint8Array): number {
  return partitionPoint(0, starts.length - 1, (at) => comparePairKey(bytes, starts[at]!, key) < 0);
}

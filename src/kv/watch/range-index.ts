/**
 * Finds the watches on a key. Single keys use a map. Ranges use an implicit interval tree: a sorted
 * array in which each node also stores the greatest range end in its subtree. New ranges are
 * buffered separately, so that the array is not sorted again for every addition.
 */
import { compareBytes } from '../../base/compare-bytes.ts';
import { crc32c } from '../../base/crc32c.ts';
import { latin1 } from '../../base/latin1.ts';
import type { KeyInterval } from '../../mvcc/key-intervals.ts';

interface Range<T> {
  readonly interval: KeyInterval;
  readonly members: Set<T>;
}

/** The maximum number of new ranges that are scanned linearly before they are merged in. */
const RECENT_MAX = 256;
/** The cost of sorting, in comparisons per range. Sort once linear scans have cost as much. */
const COMPARISONS_PER_RANGE = 8;
/** Unused ranges are purged once they exceed both this number and a third of all ranges. */
const EMPTIED_MAX = 256;
/**
 * Longer keys are prefixed with a checksum (see `mapKey`), because V8 hashes only strings of up to
 * 16,383 characters, and a range's map key holds two keys.
 */
const PLAIN_KEY_BYTES_MAX = 8_000;

export class RangeIndex<T> {
  readonly #single = new Map<string, Set<T>>();
  readonly #ranges = new Map<string, Range<T>>();
  #sorted: Range<T>[] = [];
  /** For each node, the greatest range end in its subtree; undefined if unbounded. */
  #reach: (Uint8Array | undefined)[] = [];
  #recent: Range<T>[] = [];
  /** The number of ranges without watchers that have not been purged yet. */
  #emptied = 0;
  /** The number of comparisons against recent ranges since the last sort. */
  #recentComparisons = 0;

  /** @param single whether only the key `interval.from` is watched */
  add(interval: KeyInterval, single: boolean, member: T): void {
    if (single) {
      const key = mapKey(interval.from);
      const members = this.#single.get(key);
      if (members === undefined) this.#single.set(key, new Set([member]));
      else members.add(member);
      return;
    }
    const name = nameOf(interval);
    const known = this.#ranges.get(name);
    if (known !== undefined) {
      known.members.add(member);
      return;
    }
    const range = { interval, members: new Set([member]) };
    this.#ranges.set(name, range);
    this.#recent.push(range);
    if (this.#recent.length > RECENT_MAX) this.#sort();
  }

  remove(interval: KeyInterval, single: boolean, member: T): void {
    if (single) {
      const key = mapKey(interval.from);
      const members = this.#single.get(key);
      members?.delete(member);
      if (members?.size === 0) this.#single.delete(key);
      return;
    }
    const name = nameOf(interval);
    const range = this.#ranges.get(name);
    if (range === undefined) return;
    range.members.delete(member);
    if (range.members.size > 0) return;
    this.#ranges.delete(name);
    this.#emptied++;
    if (this.#emptied > Math.max(EMPTIED_MAX, this.#sorted.length / 3)) this.#sort();
  }

  /** Calls `found` for each watcher of the key. */
  each(key: Uint8Array, found: (member: T) => void): void {
    this.#recentComparisons += this.#recent.length;
    if (this.#recentComparisons > COMPARISONS_PER_RANGE * this.#ranges.size) this.#sort();
    const members = this.#single.size === 0 ? undefined : this.#single.get(mapKey(key));
    if (members !== undefined) for (const member of members) found(member);
    for (const range of this.#recent) {
      if (contains(range.interval, key)) for (const member of range.members) found(member);
    }
    this.#search({ low: 0, high: this.#sorted.length }, key, found);
  }

  /** The number of watchers of the key. */
  count(key: Uint8Array): number {
    let count = 0;
    this.each(key, () => {
      count++;
    });
    return count;
  }

  #search(
    { low, high }: { readonly low: number; readonly high: number },
    key: Uint8Array,
    found: (member: T) => void,
  ): void {
    if (low >= high) return;
    const middle = (low + high) >>> 1;
    const reach = this.#reach[middle];
    if (reach !== undefined && compareBytes(key, reach) >= 0) return;
    this.#search({ low, high: middle }, key, found);
    const range = this.#sorted[middle]!;
    if (compareBytes(range.interval.from, key) > 0) return;
    if (contains(range.interval, key)) for (const member of range.members) found(member);
    this.#search({ low: middle + 1, high }, key, found);
  }

  #sort(): void {
    const wanted = ({ members }: Range<T>): boolean => members.size > 0;
    const recent = this.#recent.filter(wanted).sort(byBeginning);
    // Both runs are already sorted, so this sort is a linear merge.
    this.#sorted = [...this.#sorted.filter(wanted), ...recent].sort(byBeginning);
    this.#recent = [];
    this.#emptied = 0;
    this.#recentComparisons = 0;
    this.#reach = new Array<Uint8Array | undefined>(this.#sorted.length);
    this.#measure(0, this.#sorted.length);
  }

  /** Fills in `#reach` for a subtree and returns its greatest end; undefined if it is empty. */
  #measure(low: number, high: number): { readonly end: Uint8Array | undefined } | undefined {
    if (low >= high) return undefined;
    const middle = (low + high) >>> 1;
    let end = this.#sorted[middle]!.interval.to;
    for (const half of [this.#measure(low, middle), this.#measure(middle + 1, high)]) {
      if (half === undefined || end === undefined) continue;
      if (half.end === undefined || compareBytes(half.end, end) > 0) end = half.end;
    }
    this.#reach[middle] = end;
    return { end };
  }
}

function byBeginning(a: Range<unknown>, b: Range<unknown>): number {
  return compareBytes(a.interval.from, b.interval.from);
}

function contains({ from, to }: KeyInterval, key: Uint8Array): boolean {
  return compareBytes(from, key) <= 0 && (to === undefined || compareBytes(key, to) < 0);
}

function nameOf({ from, to }: KeyInterval): string {
  return `${from.length} ${mapKey(from)}${to === undefined ? '' : ` ${mapKey(to)}`}`;
}

/**
 * V8 hashes very long strings by their length alone, so a lookup compares the key with all others
 * of that length. A leading checksum ends each comparison early, also if the keys share a prefix.
 */
function mapKey(key: Uint8Array): string {
  if (key.length <= PLAIN_KEY_BYTES_MAX) return latin1(key);
  return (crc32c(key, 0, key.length) >>> 0).toString(16).padStart(8, '0') + latin1(key);
}

/**
 * Sets of keys as unions of half-open intervals, for access rules. Checks whether a requested range
 * is granted, even if only several grants together cover it.
 */
import { compareBytes, successorOf } from '../base/compare-bytes.ts';
import { partitionPoint } from '../base/partition-point.ts';

/** The interval [from, to). An undefined `to` means no upper bound. */
export interface KeyInterval {
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
}

/**
 * Converts an etcd key and range end: an empty end is the single key, and one zero byte means no
 * upper bound. Undefined for an empty range, whose end is not after its key.
 */
export function keyInterval(key: Uint8Array, rangeEnd: Uint8Array): KeyInterval | undefined {
  if (rangeEnd.length === 0) return { from: key, to: successorOf(key) };
  if (rangeEnd.length === 1 && rangeEnd[0] === 0) return { from: key, to: undefined };
  return compareBytes(key, rangeEnd) < 0 ? { from: key, to: rangeEnd } : undefined;
}

/** An immutable set of keys. */
export class KeyIntervals {
  /** Sorted, neither overlapping nor touching. */
  readonly #intervals: readonly KeyInterval[];

  constructor(intervals: readonly KeyInterval[]) {
    const sorted = [...intervals].sort((a, b) => compareBytes(a.from, b.from));
    const merged: KeyInterval[] = [];
    for (const interval of sorted) {
      const last = merged.at(-1);
      if (last === undefined || isBefore(last.to, interval.from)) merged.push(interval);
      else merged[merged.length - 1] = { from: last.from, to: furthest(last.to, interval.to) };
    }
    this.#intervals = merged;
  }

  /** Whether every key of the interval is in the set. */
  covers({ from, to }: KeyInterval): boolean {
    const low = partitionPoint(
      0,
      this.#intervals.length,
      (at) => compareBytes(this.#intervals[at]!.from, from) <= 0,
    );
    const found = this.#intervals[low - 1];
    if (found === undefined) return false;
    if (found.to === undefined) return true;
    return to !== undefined && compareBytes(to, found.to) <= 0;
  }
}

/** Whether an interval that ends at `to` leaves a gap before `from`. */
function isBefore(to: Uint8Array | undefined, from: Uint8Array): boolean {
  return to !== undefined && compareBytes(to, from) < 0;
}

function furthest(a: Uint8Array | undefined, b: Uint8Array | undefined): Uint8Array | undefined {
  if (a === undefined || b === undefined) return undefined;
  return compareBytes(a, b) > 0 ? a : b;
}

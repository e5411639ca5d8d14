/** Binary search. The trees and tables that every command reads have their own loops, without a callback. */

/** The first index in [low, high) that is not `isBefore`, or `high`. Those that are must come first. */
export function partitionPoint(
  low: number,
  high: number,
  isBefore: (at: number) => boolean,
): number {
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBefore(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}

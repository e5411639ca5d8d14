/** Exponential backoff. Callers add jitter where many of them could retry together. */

export interface Backoff {
  readonly firstMs: number;
  readonly maxMs: number;
}

/** The delay after this many consecutive failures, from 1. */
export function backoffAfter(failures: number, { firstMs, maxMs }: Backoff, factor = 2): number {
  // A larger exponent could overflow, and a first delay of 0 times Infinity is NaN.
  return Math.min(firstMs * factor ** Math.min(failures - 1, 64), maxMs);
}

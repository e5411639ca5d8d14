/** The latest downtime of the whole cluster, which does not count against attempts and receipts. */

/** The cluster times of the last entry before a stop, and of the first after it. */
export type Downtime = readonly [fromMs: number, toMs: number];

/**
 * Moves an earlier time forward by the downtime since. The order of times is kept, and no age
 * computed from the result ever shrinks, which the removal of receipts relies on.
 */
export function afterDowntime(atMs: number, downtime: Downtime | undefined): number {
  if (downtime === undefined || atMs >= downtime[1]) return atMs;
  return Math.min(atMs + downtime[1] - downtime[0], downtime[1]);
}

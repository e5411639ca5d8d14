/**
 * The latest period in which the whole cluster was stopped. That time does not count towards the
 * timeout of a queue attempt or the age of a receipt (the saved results of a client's batch).
 */

/** The cluster times of the last entry before a stop, and of the first after it. */
export type Downtime = readonly [fromMs: number, toMs: number];

/**
 * Moves a past time forward by the downtime that followed it. Times stay in order, and an age
 * computed from the result never shrinks, so a receipt that has expired stays expired.
 */
export function afterDowntime(atMs: number, downtime: Downtime | undefined): number {
  if (downtime === undefined || atMs >= downtime[1]) return atMs;
  return Math.min(atMs + downtime[1] - downtime[0], downtime[1]);
}

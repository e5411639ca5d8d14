/**
 * The rate limit of a queue or a tenant, as a sliding window: no span of `perMs` has more than `points` starts.
 * Starts within 1 % of the window share a bucket, which expires with its last start.
 */
import type { QueueSettings, QueueState } from './queue-state.ts';

type Rate = QueueSettings['rateLimit'];
type Starts = QueueState['starts'];

/**
 * When the next item may start, or undefined if it may start now.
 * @param reserved how many of the points must stay unused
 */
export function throttledUntil(
  rate: Rate,
  starts: Starts,
  nowMs: number,
  reserved = 0,
): number | undefined {
  if (rate === undefined) return undefined;
  const { points, perMs } = rate;
  let used = reserved;
  for (let at = starts.length - 1; at >= 0 && starts[at]!.lastMs + perMs > nowMs; at--) {
    used += starts[at]!.count;
    if (used >= points) return starts[at]!.lastMs + perMs;
  }
  return undefined;
}

export function countStart(rate: Rate, starts: Starts, nowMs: number): void {
  if (rate === undefined) return;
  const { perMs } = rate;
  while (starts.length > 0 && starts[0]!.lastMs + perMs <= nowMs) starts.shift();
  const last = starts.at(-1);
  if (last === undefined || nowMs - last.firstMs > perMs / 100) {
    starts.push({ firstMs: nowMs, lastMs: nowMs, count: 1 });
  } else {
    last.lastMs = nowMs;
    last.count++;
  }
}

/** Takes back a start that did no work. */
export function refundStart(starts: Starts, atMs: number): void {
  const bucket = starts.find(({ firstMs, lastMs }) => firstMs <= atMs && atMs <= lastMs);
  if (bucket !== undefined && bucket.count > 0) bucket.count--;
}

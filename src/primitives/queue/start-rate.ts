/**
 * A queue's rate limit, as a sliding window: no span of `perMs` has more than `points` starts. Starts
 * within 1 % of the window share a bucket, which expires with its last start.
 */
import type { QueueState } from './queue-state.ts';

/** When the next item may start, or undefined if it may start now. */
export function throttledUntil(
  { settings, starts }: QueueState,
  nowMs: number,
): number | undefined {
  if (settings.rateLimit === undefined) return undefined;
  const { points, perMs } = settings.rateLimit;
  let used = 0;
  for (let at = starts.length - 1; at >= 0 && starts[at]!.lastMs + perMs > nowMs; at--) {
    used += starts[at]!.count;
    if (used >= points) return starts[at]!.lastMs + perMs;
  }
  return undefined;
}

export function countStart({ settings, starts }: QueueState, nowMs: number): void {
  if (settings.rateLimit === undefined) return;
  const { perMs } = settings.rateLimit;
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
export function refundStart({ starts }: QueueState, atMs: number): void {
  const bucket = starts.find(({ firstMs, lastMs }) => firstMs <= atMs && atMs <= lastMs);
  if (bucket !== undefined && bucket.count > 0) bucket.count--;
}

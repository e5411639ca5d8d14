/** Open-loop load: events come at random times, whether or not earlier ones have finished. */
import { setTimeout as sleep } from 'node:timers/promises';

export async function arrivals(perSecond: number, durationMs: number, start: () => void) {
  const startMs = performance.now();
  for (let dueMs = startMs; dueMs < startMs + durationMs;) {
    const waitMs = dueMs - performance.now();
    if (waitMs > 0) await sleep(waitMs);
    start();
    dueMs -= (1000 * Math.log(1 - Math.random())) / perSecond;
  }
}

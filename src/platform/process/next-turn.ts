/** Schedules a callback for the next turn of the event loop, even while a test fakes the timers. */
import { scheduler } from 'node:timers/promises';

/** Jest, Vitest and `node:test` replace `setImmediate`, but none of them replaces this. */
export function nextTurn(callback: () => void): void {
  void scheduler.yield().then(callback);
}

/** `node:test` can replace it later. */
const wait = scheduler.wait.bind(scheduler);

/** A timer that fake timers leave alone. Returns a function that cancels it. */
export function afterRealMs(delayMs: number, callback: () => void): () => void {
  const cancelled = new AbortController();
  // It rejects only when it is cancelled.
  wait(delayMs, { signal: cancelled.signal }).then(callback, () => {});
  return () => cancelled.abort();
}

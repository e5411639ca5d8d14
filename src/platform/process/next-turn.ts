/** Schedules a callback for the next turn of the event loop, even while a test fakes the timers. */
import { scheduler } from 'node:timers/promises';

/** Jest, Vitest and `node:test` replace `setImmediate`, but none of them replaces this. */
export function nextTurn(callback: () => void): void {
  void scheduler.yield().then(callback);
}

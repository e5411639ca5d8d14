/**
 * Separates the slices of a background job. Yielding to the event loop is not enough: a request needs
 * several turns on several members, and would wait for a slice in each of them.
 *
 * A flush must keep up with applying, whose slices are longer, or it would fall behind until all calls
 * stall. So an overdue job runs for as long as it last had to wait.
 */
import { performance } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { slices } from './slice-scheduler.ts';

/** About ten times the length of a slice. */
const pauseMs = 20;
export const overdue = { afterMs: 1_000, msPerTurnMax: 50 };

export class Pacer {
  readonly #mayPause: () => boolean;
  #hurriedSinceMs: number | undefined;
  /** The time that other work takes per turn. A moving average, so that a single stall adds little. */
  #othersMs = 0;
  #yieldsAtMs = 0;

  /** @param mayPause false while something waits for the job, which then runs at full speed */
  constructor(mayPause = (): boolean => false) {
    this.#mayPause = mayPause;
  }

  async next(): Promise<void> {
    if (this.#mayPause()) {
      this.#hurriedSinceMs = undefined;
      return sleep(pauseMs);
    }
    const yieldedMs = performance.now();
    if (yieldedMs < this.#yieldsAtMs) return;
    this.#hurriedSinceMs ??= yieldedMs;
    await slices.next();
    const nowMs = performance.now();
    this.#othersMs += (Math.min(nowMs - yieldedMs, overdue.msPerTurnMax) - this.#othersMs) / 8;
    if (nowMs - this.#hurriedSinceMs >= overdue.afterMs) this.#yieldsAtMs = nowMs + this.#othersMs;
  }
}

/**
 * Separates the slices of a background job. Yielding to the event loop is not enough: a request needs
 * several turns on several members, and would wait for a slice in each of them.
 *
 * If turns are long, one slice per turn is too slow for a job that others wait for: a flush would
 * fall behind until all calls stall. Such a job gets up to half of each turn.
 */
import { performance } from 'node:perf_hooks';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';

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
    await nextTurn();
    const nowMs = performance.now();
    this.#othersMs += (Math.min(nowMs - yieldedMs, overdue.msPerTurnMax) - this.#othersMs) / 8;
    if (nowMs - this.#hurriedSinceMs >= overdue.afterMs) this.#yieldsAtMs = nowMs + this.#othersMs;
  }
}

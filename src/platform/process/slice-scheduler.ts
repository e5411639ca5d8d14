/**
 * Runs the slices of all bulk jobs on this thread, normally one slice of each job per turn of the event
 * loop. In a host with long turns, that would make calls time out and subscribers fall behind. Jobs
 * that are overdue therefore get further slices, until together they have run as long as the host did.
 */
import { performance } from 'node:perf_hooks';
import { nextTurn } from './next-turn.ts';

export const sliceLimits = {
  /** Jobs are overdue once they have waited this long for the host. */
  overdueAfterMs: 250,
  /** A burst pauses for round trips, so only a longer time without slices ends it. */
  quietMs: 1_000,
  /** No further slices start after this part of a turn. */
  msPerTurnMax: 100,
};
/** How many rounds are scheduled for each millisecond. Shorter slices leave some time unused. */
const roundsPerMs = 2;

export class SliceScheduler {
  readonly #nowMs: () => number;
  #waiting: (() => void)[] = [];
  #isScheduled = false;
  /** When the jobs last left the event loop to the host. */
  #yieldedMs = 0;
  #waitedMs = 0;
  /** The host's time per turn. A moving average, so that a single stall adds little. */
  #hostMs = 0;
  #roundBeganMs = 0;
  #endsMs = 0;

  constructor(nowMs = () => performance.now()) {
    this.#nowMs = nowMs;
  }

  /** The slice is whatever continues from the promise in microtasks. */
  next(): Promise<void> {
    if (!this.#isScheduled) {
      if (this.#nowMs() - this.#yieldedMs > sliceLimits.quietMs) this.#waitedMs = this.#hostMs = 0;
      this.#scheduleTurn();
    }
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  /** Each round is a separate callback, because Node runs all microtasks between two of them. */
  #scheduleTurn(): void {
    const isOverdue = this.#waitedMs >= sliceLimits.overdueAfterMs;
    this.#isScheduled = true;
    this.#yieldedMs = this.#nowMs();
    nextTurn(this.#begin);
    for (let left = isOverdue ? roundsPerMs * this.#hostMs : 0; left >= 1; left--)
      nextTurn(this.#continue);
    nextTurn(this.#end);
  }

  readonly #begin = (): void => {
    const nowMs = this.#nowMs();
    const hostMs = Math.min(Math.max(0, nowMs - this.#yieldedMs), sliceLimits.msPerTurnMax);
    this.#waitedMs += hostMs;
    this.#hostMs += (hostMs - this.#hostMs) / 4;
    this.#endsMs = nowMs + Math.min(hostMs, this.#hostMs);
    this.#runRound(nowMs);
  };

  /** Runs another round if one as long as the last would still fit. */
  readonly #continue = (): void => {
    const nowMs = this.#nowMs();
    if (2 * nowMs - this.#roundBeganMs <= this.#endsMs) this.#runRound(nowMs);
  };

  readonly #end = (): void => {
    this.#isScheduled = false;
    this.#yieldedMs = this.#nowMs();
    if (this.#waiting.length > 0) this.#scheduleTurn();
  };

  #runRound(nowMs: number): void {
    const due = this.#waiting;
    this.#waiting = [];
    this.#roundBeganMs = nowMs;
    for (const start of due) start();
  }
}

export const slices = new SliceScheduler();

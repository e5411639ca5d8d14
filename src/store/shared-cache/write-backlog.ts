/**
 * Once a cache's queued writes take longer than their timeout, every further write times out too. This notices that, and
 * gives the queued ones up. They go all at once, because each loss costs a clear.
 */
import type { Clock } from '../../ports/clock.ts';
import { tooLate } from '../runtime/backlog.ts';

/** Writes that leave together: when the last one joined, and their longest timeout. */
export interface Queued {
  queuedMs: number;
  timeoutMs: number;
}

/** The share of a timeout for which only late writes may end. An outage's backlog usually ends sooner, and needs no clear. */
const lateShareMax = 1 / 4;

export class WriteBacklog {
  readonly #clock: Clock;
  #lateSinceMs: number | undefined;
  #givenUp: Queued = { queuedMs: Number.NEGATIVE_INFINITY, timeoutMs: 0 };

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  answered({ queuedMs, timeoutMs }: Queued, isLast: boolean): void {
    const nowMs = this.#clock.monotonicMs();
    const isLate = !isLast && nowMs > queuedMs + timeoutMs;
    this.#lateSinceMs = isLate ? (this.#lateSinceMs ?? nowMs) : undefined;
    if (isLate && nowMs - this.#lateSinceMs! > lateShareMax * timeoutMs)
      this.#givenUp = { queuedMs: nowMs, timeoutMs };
  }

  /** A caller with a longer timeout keeps its place. @throws QuorateError `timeout` */
  check({ queuedMs, timeoutMs }: Queued): void {
    if (queuedMs < this.#givenUp.queuedMs && timeoutMs <= this.#givenUp.timeoutMs)
      throw tooLate(timeoutMs);
  }
}

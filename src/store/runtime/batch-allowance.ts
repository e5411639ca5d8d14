/**
 * Limits pipelining in a busy process. A pipelined batch saves waiting for the network and the disk,
 * but is one more log entry for every member. Once batches are frequent and the event loop is busy,
 * the wait for the processor that this adds is longer than the wait that it saves.
 */
import { has } from '../../base/prototypes.ts';
import type { Clock } from '../../ports/clock.ts';

export const periodMs = 100;
/** The interval between batches at which a busy process stops pipelining. */
export const batchEveryMs = 5;
const burstMs = 4 * batchEveryMs;
const busyShareMin = 1 / 3;

export class BatchAllowance {
  readonly #clock: Clock;
  /** When the batches so far would have been sent, at one per `batchEveryMs`. */
  #spentUntilMs = 0;
  #periodStartMs: number;
  #idleMs: number | undefined;
  #isBusy = false;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#periodStartMs = clock.monotonicMs();
  }

  get isSpent(): boolean {
    return this.#isBusy && this.#spentUntilMs - this.#clock.monotonicMs() > burstMs;
  }

  /** Counts a batch, pipelined or not. */
  spend(): void {
    const clock = this.#clock;
    const nowMs = clock.monotonicMs();
    const untilMs = Math.max(this.#spentUntilMs, nowMs) + batchEveryMs;
    this.#spentUntilMs = Math.min(untilMs, nowMs + 2 * burstMs);
    const elapsedMs = nowMs - this.#periodStartMs;
    if (elapsedMs < periodMs || !has(clock, 'idleMs')) return;
    const [beforeMs, idleMs] = [this.#idleMs, clock.idleMs?.()];
    if (beforeMs !== undefined && idleMs !== undefined)
      this.#isBusy = idleMs - beforeMs < (1 - busyShareMin) * elapsedMs;
    this.#idleMs = idleMs;
    this.#periodStartMs = nowMs;
  }
}

/** A test clock that advances only on request. */
import type { Cancel } from '../../ports/callbacks.ts';
import type { Clock } from '../../ports/clock.ts';

/** Bounds `settle()`, which an endless immediate retry would otherwise keep from returning. */
const turnsMax = 100_000;

interface Timer {
  readonly dueMs: number;
  readonly callback: () => void;
}

export class ManualClock implements Clock {
  readonly #startedMs: number;
  #nowMs = 0;
  readonly #timers = new Set<Timer>();
  /** The number of callbacks waiting for the end of a real event-loop turn. */
  #soon = 0;

  readonly #nextTurn: (callback: () => void) => void;

  constructor(
    startedMs: number,
    nextTurn: (callback: () => void) => void = (callback) => setImmediate(callback),
  ) {
    this.#nextTurn = nextTurn;
    this.#startedMs = startedMs;
  }

  monotonicMs(): number {
    return this.#nowMs;
  }

  wallMs(): number {
    return this.#startedMs + this.#nowMs;
  }

  after(delayMs: number, callback: () => void): Cancel {
    if (delayMs > 0) {
      const timer = { dueMs: this.#nowMs + delayMs, callback };
      this.#timers.add(timer);
      return () => this.#timers.delete(timer);
    }
    let wanted = true;
    this.endOfTurn(() => {
      if (wanted) callback();
    });
    return () => {
      wanted = false;
    };
  }

  endOfTurn(callback: () => void): void {
    this.#soon++;
    this.#nextTurn(() => {
      this.#soon--;
      callback();
    });
  }

  nextSlice(callback: () => void): void {
    this.endOfTurn(callback);
  }

  /** Advances the clock, firing due timers in order and letting each one's work settle. */
  async advance(durationMs: number): Promise<void> {
    const endMs = this.#nowMs + durationMs;
    await this.settle();
    for (;;) {
      let next: Timer | undefined;
      for (const timer of this.#timers)
        if (next ? timer.dueMs < next.dueMs : timer.dueMs <= endMs + 1e-9) next = timer;
      if (next === undefined) break;
      this.#timers.delete(next);
      this.#nowMs = Math.max(this.#nowMs, next.dueMs);
      next.callback();
      await this.settle();
    }
    this.#nowMs = Math.max(this.#nowMs, endMs);
    await this.settle();
  }

  /** Runs all pending work that does not wait for a timer. */
  async settle(): Promise<void> {
    let turns = 0;
    do await new Promise<void>((resolve) => this.#nextTurn(resolve));
    while (this.#soon > 0 && ++turns < turnsMax);
  }
}

/**
 * Call deadlines. Most calls finish early, so a call gets a timer only if it is still pending at
 * the next sweep, which runs a few times per second. That timer is set to the exact deadline.
 */
import { ChurnMap } from '../base/churn-map.ts';
import type { Cancel } from '../ports/callbacks.ts';
import { type Clock, timerDelayMsMax } from '../ports/clock.ts';

const pollAfterMs = 200;

interface Deadline {
  readonly dueMs: number;
  readonly passed: () => void;
  cancelTimer: Cancel | undefined;
}

export class Deadlines {
  readonly #clock: Clock;
  readonly #withoutTimer = new ChurnMap<number, Deadline>();
  #next = 0;
  #cancelPoll: Cancel | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Like {@link Clock.after}. The delay is clamped to the maximum that timers support. */
  after(delayMs: number, passed: () => void): Cancel {
    if (delayMs <= pollAfterMs) return this.#clock.after(delayMs, passed);
    const dueMs = this.#clock.monotonicMs() + delayMs;
    const deadline: Deadline = { dueMs, passed, cancelTimer: undefined };
    const number = this.#next++;
    this.#withoutTimer.set(number, deadline);
    this.#cancelPoll ??= this.#clock.after(pollAfterMs, () => this.setTimers());
    return () => {
      this.#withoutTimer.take(number);
      deadline.cancelTimer?.();
    };
  }

  /** Gives every deadline its own timer, so that no sweep timer keeps the process alive. */
  setTimers(): void {
    this.#cancelPoll?.();
    this.#cancelPoll = undefined;
    const nowMs = this.#clock.monotonicMs();
    for (const deadline of this.#withoutTimer.values()) {
      const leftMs = Math.min(Math.max(0, deadline.dueMs - nowMs), timerDelayMsMax);
      deadline.cancelTimer = this.#clock.after(leftMs, deadline.passed);
    }
    this.#withoutTimer.clear();
  }
}

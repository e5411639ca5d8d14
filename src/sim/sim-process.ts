/**
 * A simulated process, which owns everything that its program starts. After a crash its timers and
 * callbacks never fire, and the remaining calls of the current callback have no effect.
 */
import { assert } from '../base/assert.ts';
import type { EventTicket } from './event-heap.ts';
import type { Owner, Scheduler } from './scheduler.ts';

/** How many events may come due while a process is paused. */
const deferredMax = 1_000_000;

/** A process's externally visible state. */
export type ProcessState = 'running' | 'paused' | 'down';

export class SimProcess implements Owner {
  readonly name: string;
  readonly #scheduler: Scheduler;
  #alive = true;
  #paused = false;
  #deferred: { label: string; action: () => void }[] = [];
  #callsLeft = Number.POSITIVE_INFINITY;
  #crash: () => void = () => {};

  constructor(name: string, scheduler: Scheduler) {
    this.name = name;
    this.#scheduler = scheduler;
  }

  get alive(): boolean {
    return this.#alive;
  }

  get paused(): boolean {
    return this.#paused;
  }

  /** Schedules an event of this process. */
  plan(delayMs: number, label: string, action: () => void): EventTicket {
    return this.#scheduler.plan(delayMs, this, label, action);
  }

  /**
   * Every port method must call this first. Returns false, meaning that the call must have no
   * effect, if the process is dead or crashes at this call.
   */
  calls(): boolean {
    if (!this.#alive) return false;
    if (--this.#callsLeft > 0) return true;
    this.#callsLeft = Number.POSITIVE_INFINITY;
    this.#crash();
    return false;
  }

  /** Calls `crash` in place of the `count`-th port call from now. `count` is 1 … 2^53 − 1. */
  crashAtCall(count: number, crash: () => void): void {
    assert(Number.isSafeInteger(count) && count >= 1, () => `invalid call count ${count}`);
    this.#callsLeft = count;
    this.#crash = crash;
  }

  /** Runs an action now, or when the process resumes if it is paused. */
  receive(label: string, action: () => void): void {
    if (!this.#alive) return;
    if (this.#paused) this.defer(label, action);
    else action();
  }

  defer(label: string, action: () => void): void {
    assert(
      this.#deferred.length < deferredMax,
      () => `too many events are queued for the paused process ${this.name}`,
    );
    this.#deferred.push({ label, action });
  }

  kill(): void {
    this.#alive = false;
    this.#deferred = [];
  }

  pause(): void {
    this.#paused = true;
  }

  /** Resumes the process. Deferred events run immediately, in order. */
  resume(): void {
    this.#paused = false;
    const deferred = this.#deferred;
    this.#deferred = [];
    for (const { label, action } of deferred) this.plan(0, label, action);
  }
}

/**
 * A simulated node's clocks. Nodes never see virtual time directly: each has a monotonic clock with
 * its own rate, and a wall clock with an offset that may jump.
 */
import { assert } from '../base/assert.ts';
import type { Cancel } from '../ports/callbacks.ts';
import { type Clock, timerDelayMsMax } from '../ports/clock.ts';
import type { Random } from '../ports/random.ts';
import type { EventTicket } from './event-heap.ts';
import type { Scheduler } from './scheduler.ts';
import type { SimProcess } from './sim-process.ts';

/** The wall-clock time at which every world starts. */
const worldStartMs = Date.UTC(2026, 0, 1);

/** The maximum timer lateness. Timers always fire slightly late, never early. */
const timerLateMsMax = 0.05;

/** The default maximum duration of an event loop turn, as on a fast machine. */
export const turnMsMaxDefault = 0.02;

/** A node's hardware clocks, which outlive its processes. Clock faults are injected here. */
export class NodeClocks {
  readonly #scheduler: Scheduler;
  #rate = 1;
  /** The virtual time and this clock's reading at the last change of its rate. */
  #anchorMs = 0;
  #elapsedMs = 0;
  /** The wall clock's offset from the true time. */
  wallOffsetMs = 0;
  /** The maximum duration of an event loop turn. Events within it belong to the same turn. */
  readonly turnMsMax: number;

  constructor(scheduler: Scheduler, turnMsMax = turnMsMaxDefault) {
    this.#scheduler = scheduler;
    this.turnMsMax = turnMsMax;
  }

  /** The clock's speed relative to virtual time: 0.5 … 2. */
  get rate(): number {
    return this.#rate;
  }

  set rate(rate: number) {
    assert(rate >= 0.5 && rate <= 2, () => `invalid clock rate ${rate}`);
    this.#elapsedMs = this.elapsedMs();
    this.#anchorMs = this.#scheduler.nowMs;
    this.#rate = rate;
  }

  /** The monotonic time since the world started. */
  elapsedMs(): number {
    return this.#elapsedMs + (this.#scheduler.nowMs - this.#anchorMs) * this.#rate;
  }

  wallMs(): number {
    return worldStartMs + this.elapsedMs() + this.wallOffsetMs;
  }

  /** Sets the wall clock forward, or back when negative. */
  jumpWall(byMs: number): void {
    this.wallOffsetMs += byMs;
  }
}

/** The clock port of one process. */
export class SimClock implements Clock {
  readonly #scheduler: Scheduler;
  readonly #clocks: NodeClocks;
  readonly #process: SimProcess;
  readonly #random: Random;
  readonly #startMs: number;
  #turn: (() => void)[] = [];

  constructor(scheduler: Scheduler, clocks: NodeClocks, process: SimProcess, random: Random) {
    this.#scheduler = scheduler;
    this.#clocks = clocks;
    this.#process = process;
    this.#random = random;
    this.#startMs = clocks.elapsedMs();
  }

  monotonicMs(): number {
    return this.#clocks.elapsedMs() - this.#startMs;
  }

  wallMs(): number {
    return this.#clocks.wallMs();
  }

  after(delayMs: number, callback: () => void): Cancel {
    assert(delayMs >= 0 && delayMs <= timerDelayMsMax, () => `invalid delay: ${delayMs} ms`);
    if (!this.#process.calls()) return () => {};
    const dueMs = this.monotonicMs() + delayMs;
    let ticket: EventTicket;
    const wait = (remainingMs: number): void => {
      // The lateness is never zero, or floating-point rounding could make the timer fire early.
      const lateMs = timerLateMsMax * (0.1 + 0.9 * this.#random.fraction());
      ticket = this.#process.plan(remainingMs / this.#clocks.rate + lateMs, 'timer', fire);
    };
    const fire = (): void => {
      const remainingMs = dueMs - this.monotonicMs();
      // The node's clock may have been slowed down meanwhile, in which case the timer is not due
      // yet.
      if (remainingMs > 0) wait(remainingMs);
      else callback();
    };
    wait(delayMs);
    return () => this.#scheduler.cancel(ticket);
  }

  endOfTurn(callback: () => void): void {
    if (!this.#process.calls()) return;
    this.#turn.push(callback);
    if (this.#turn.length > 1) return;
    const delayMs = this.#clocks.turnMsMax * this.#random.fraction();
    this.#process.plan(delayMs, 'end of turn', this.#endTurn);
  }

  nextSlice(callback: () => void): void {
    this.endOfTurn(callback);
  }

  /**
   * One shared closure ends every event loop turn, because those are nearly half of a run's events.
   */
  readonly #endTurn = (): void => {
    const turn = this.#turn;
    this.#turn = [];
    for (const call of turn) {
      if (this.#process.alive) call();
    }
  };
}

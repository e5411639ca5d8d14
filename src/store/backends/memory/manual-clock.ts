/** A test clock that advances only on request. */
import type { Cancel } from '../../../ports/callbacks.ts';
import type { Clock } from '../../../ports/clock.ts';

/** Bounds `settle()`, which an endless immediate retry would otherwise keep from returning. */
const turnsMax = 100_000;

/** How long the clock stands still for work that may be doing real I/O. */
const ioMsMax = 250;

interface Timer {
  readonly dueMs: number;
  readonly callback: () => void;
  /** The work in whose async context it was set. */
  readonly io: Io | undefined;
}

interface Io {
  readonly timeoutAtMs: number;
  /** Its pending timers. While it has any, it waits for this clock and not for I/O. */
  timers: number;
  /** Resolves when the work ends, or has had its real time. Set once the clock has waited for it. */
  over?: Promise<void>;
  onEnd?: () => void;
}

/** What the clock needs in order to wait for real I/O. */
export interface RealTime {
  after(delayMs: number, callback: () => void): Cancel;
  /** The work in whose async context the caller runs. */
  current(): object | undefined;
}

export class ManualClock implements Clock {
  readonly #startedMs: number;
  #nowMs = 0;
  #untilMs = 0;
  readonly #timers = new Set<Timer>();
  /** The number of callbacks waiting for the end of a real event-loop turn. */
  #soon = 0;

  readonly #nextTurn: (callback: () => void) => void;
  readonly #realTime: RealTime | undefined;
  readonly #io = new Map<object | undefined, Io>();

  constructor(
    startedMs: number,
    nextTurn: (callback: () => void) => void = (callback) => setImmediate(callback),
    realTime?: RealTime,
  ) {
    this.#realTime = realTime;
    this.#nextTurn = nextTurn;
    this.#startedMs = startedMs;
  }

  monotonicMs(): number {
    return this.#nowMs;
  }

  /** How much further the current `advance()` goes. */
  get leftMs(): number {
    return Math.max(0, this.#untilMs - this.#nowMs);
  }

  /** The time until the next timer is due; Infinity if there is none. */
  get idleMs(): number {
    let dueMs = Number.POSITIVE_INFINITY;
    for (const timer of this.#timers) dueMs = Math.min(dueMs, timer.dueMs);
    return dueMs - this.#nowMs;
  }

  wallMs(): number {
    return this.#startedMs + this.#nowMs;
  }

  after(delayMs: number, callback: () => void): Cancel {
    if (delayMs > 0) {
      const io = this.#io.size === 0 ? undefined : this.#io.get(this.#realTime!.current());
      const timer = { dueMs: this.#nowMs + delayMs, callback, io };
      this.#timers.add(timer);
      if (io !== undefined) io.timers++;
      return () => this.#remove(timer);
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

  /**
   * Holds the clock back for a moment of real time, until the returned function is called.
   * @param given the work's async context. Without one, the clock is held back only before the timeout.
   */
  expectIo(given: object | undefined, timeoutMs: number): Cancel | undefined {
    if (this.#realTime === undefined) return undefined;
    const io: Io = { timeoutAtMs: this.#nowMs + timeoutMs, timers: given ? 0 : 1 };
    const work = given ?? io;
    this.#io.set(work, io);
    return () => {
      this.#io.delete(work);
      io.onEnd?.();
    };
  }

  /** Advances the clock, firing due timers in order and letting each one's work settle. */
  async advance(durationMs: number): Promise<void> {
    const endMs = this.#nowMs + durationMs;
    this.#untilMs = endMs;
    await this.settle();
    for (;;) {
      let next: Timer | undefined;
      for (const timer of this.#timers)
        if (next ? timer.dueMs < next.dueMs : timer.dueMs <= endMs + 1e-9) next = timer;
      const waits = this.#io.size === 0 ? [] : this.#waitsBefore(next?.dueMs ?? endMs);
      if (waits.length > 0) {
        await Promise.race(waits);
        await this.settle();
        continue;
      }
      if (next === undefined) break;
      this.#remove(next);
      this.#nowMs = Math.max(this.#nowMs, next.dueMs);
      next.callback();
      await this.settle();
    }
    this.#nowMs = Math.max(this.#nowMs, endMs);
    await this.settle();
  }

  #remove(timer: Timer): void {
    if (this.#timers.delete(timer) && timer.io !== undefined) timer.io.timers--;
  }

  #waitsBefore(atMs: number): Promise<void>[] {
    if (atMs <= this.#nowMs) return [];
    return [...this.#io].flatMap(([work, io]) => {
      if (io.timers > 0 && atMs < io.timeoutAtMs) return [];
      io.over ??= new Promise((resolve) => {
        const cancel = this.#realTime!.after(ioMsMax, () => io.onEnd!());
        io.onEnd = () => {
          cancel();
          this.#io.delete(work);
          resolve();
        };
      });
      return io.over;
    });
  }

  /** Runs all pending work that does not wait for a timer. */
  async settle(): Promise<void> {
    let turns = 0;
    do await new Promise<void>((resolve) => this.#nextTurn(resolve));
    while (this.#soon > 0 && ++turns < turnsMax);
  }
}

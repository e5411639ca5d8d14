/**
 * Spreads bulk work that somebody waits for, such as range reads and deliveries, over turns of the
 * event loop. The lanes on one clock share a time budget per slice. Work that nobody waits for has the
 * lower priority: it pauses on a timer between its steps, for as long as its `mayPause` returns true.
 *
 * It uses nothing but the clock, so it is deterministic in a simulation.
 */
import type { Clock } from './clock.ts';

/** The budget of a slice, in microseconds. The last piece of work in each lane may exceed it. */
export const sliceUs = 5_000;

type SliceClock = Pick<Clock, 'monotonicMs' | 'nextSlice'>;

/** A caller that may have to stop waiting early. */
export interface Pausable {
  /** Called when it has to wait. `endWait` lets it proceed at once, uncounted. */
  pause(endWait: () => void): void;
}

interface Waiter {
  readonly costUs: number;
  readonly proceed: () => void;
  hasLeft: boolean;
}

/** The lanes that divide the current slice. While there are any, the next slice is scheduled. */
const activeLanes = new WeakMap<SliceClock, Set<Lane>>();

/** Work that proceeds in order, and never queues behind that of another lane. */
export class Lane {
  /** True for the rest of the slice in which `flush` released waiting callers. */
  isFlushing = false;
  readonly #clock: SliceClock;
  readonly #active: Set<Lane>;
  readonly #waiting: Waiter[] = [];
  #spentUs = 0;
  #measuredUntilMs = Number.NEGATIVE_INFINITY;

  constructor(clock: SliceClock) {
    this.#clock = clock;
    this.#active = activeLanes.get(clock) ?? new Set();
    activeLanes.set(clock, this.#active);
  }

  /** Runs `work` now or in a later slice, and counts the time of its synchronous part. */
  run<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    const timed = async (): Promise<Result> => {
      const startMs = this.#clock.monotonicMs();
      try {
        return work();
      } finally {
        this.spendSince(startMs);
      }
    };
    if (this.#spentUs < this.#shareUs) return timed();
    return new Promise((resolve) => this.#wait(0, () => resolve(timed())));
  }

  /**
   * Counts an estimate, for work that cannot be timed because it continues in a consumer's microtasks.
   * If it returns a promise, wait for that first.
   */
  take(costUs: number, caller?: Pausable): Promise<void> | undefined {
    if (this.isFlushing) return undefined;
    if (this.#spentUs < this.#shareUs) return void this.#spend(costUs);
    return new Promise((proceed) => {
      const waiter = this.#wait(costUs, proceed);
      caller?.pause(() => {
        waiter.hasLeft = true;
        proceed();
      });
    });
  }

  /** Counts the time since `startMs`. Overlapping periods count once. */
  spendSince(startMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    this.#spend(1000 * Math.max(0, nowMs - Math.max(startMs, this.#measuredUntilMs)));
    this.#measuredUntilMs = nowMs;
  }

  /** Lifts this lane's limit for the slice, so that closing a store drops nothing that it held back. */
  flush(): void {
    this.isFlushing ||= this.#waiting.length > 0;
    for (const { proceed } of this.#waiting.splice(0)) proceed();
  }

  get #shareUs(): number {
    return sliceUs / Math.max(1, this.#active.size);
  }

  #spend(costUs: number): void {
    this.#spentUs += costUs;
    // Renewing at half schedules little, and light traffic still never has to wait.
    if (2 * this.#spentUs > this.#shareUs) this.#activate();
  }

  #wait(costUs: number, proceed: () => void): Waiter {
    const waiter = { costUs, proceed, hasLeft: false };
    this.#waiting.push(waiter);
    this.#activate();
    return waiter;
  }

  #activate(): void {
    if (this.#active.size === 0) this.#clock.nextSlice(() => Lane.#renew(this.#active));
    this.#active.add(this);
  }

  static #renew(active: Set<Lane>): void {
    const lanes = [...active];
    active.clear();
    for (const lane of lanes) {
      lane.#spentUs = 0;
      lane.isFlushing = false;
      if (lane.#waiting.length > 0) lane.#activate();
    }
    for (const lane of lanes) lane.#release();
  }

  #release(): void {
    let count = 0;
    for (const { costUs, proceed, hasLeft } of this.#waiting) {
      if (!hasLeft && this.#spentUs >= this.#shareUs) break;
      count++;
      if (hasLeft) continue;
      this.#spend(costUs);
      proceed();
    }
    this.#waiting.splice(0, count);
  }
}

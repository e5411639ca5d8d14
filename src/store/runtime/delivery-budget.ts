/**
 * Spreads the messages and changes that iterators yield over turns of the event loop. Iterators drain
 * their buffers in microtasks, so a thousand subscribers would otherwise block it for seconds.
 */
import type { Clock } from '../../ports/clock.ts';

/** A few milliseconds of work, without the consumers' own. */
export const deliveriesPerTurnMax = 1_000;

export class DeliveryBudget {
  /** True for the rest of the turn in which `flush` released waiting iterators. */
  isFlushing = false;
  readonly #clock: Clock;
  /** Renewed only once it is spent, so that light traffic schedules nothing. */
  #left = deliveriesPerTurnMax;
  readonly #waiting: (() => void)[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Counts a delivery. If it returns a promise, wait for that first. Callers proceed in order. */
  take(): Promise<void> | undefined {
    if (this.isFlushing) return undefined;
    if (this.#left > 0) return void this.#left--;
    if (this.#waiting.length === 0) this.#clock.endOfTurn(this.#renew);
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  /** Lifts the limit for this turn, so that closing the store drops nothing that it held back. */
  flush(): void {
    this.isFlushing ||= this.#waiting.length > 0;
    for (const proceed of this.#waiting.splice(0)) proceed();
  }

  readonly #renew = (): void => {
    this.isFlushing = false;
    const next = this.#waiting.splice(0, deliveriesPerTurnMax);
    this.#left = deliveriesPerTurnMax - next.length;
    if (this.#waiting.length > 0) this.#clock.endOfTurn(this.#renew);
    for (const proceed of next) proceed();
  };
}

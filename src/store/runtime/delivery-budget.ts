/**
 * Spreads the messages and changes that iterators yield over turns of the event loop. Iterators drain
 * their buffers in microtasks, so a thousand subscribers would otherwise block it for seconds.
 */
import type { Clock } from '../../ports/clock.ts';

/** A few milliseconds of work, without the consumers' own. */
export const deliveriesPerTurnMax = 1_000;
/** Each consumer decodes its own copy of a value. The last delivery of a turn may exceed this. */
export const deliveredBytesPerTurnMax = 4 * 2 ** 20;

/** A caller that may have to stop waiting early. */
export interface Pausable {
  /** Called when it has to wait. `endWait` lets it proceed at once, uncounted. */
  pause(endWait: () => void): void;
}

interface Waiter {
  readonly bytes: number;
  readonly proceed: () => void;
  hasLeft: boolean;
}

export class DeliveryBudget {
  /** True for the rest of the turn in which `flush` released waiting iterators. */
  isFlushing = false;
  readonly #clock: Clock;
  #left = deliveriesPerTurnMax;
  #bytesLeft: number;
  readonly #bytesPerTurnMax: number;
  readonly #waiting: Waiter[] = [];
  #isRenewalDue = false;

  constructor(clock: Clock, bytesPerTurnMax = deliveredBytesPerTurnMax) {
    this.#clock = clock;
    this.#bytesPerTurnMax = bytesPerTurnMax;
    this.#bytesLeft = bytesPerTurnMax;
  }

  /** Counts a delivery. If it returns a promise, wait for that first. Callers proceed in order. */
  take(bytes: number, caller?: Pausable): Promise<void> | undefined {
    if (this.isFlushing) return undefined;
    const mayProceed = this.#spend(bytes);
    // Renewing at half schedules little, and light traffic still never has to wait.
    if (2 * this.#left < deliveriesPerTurnMax || 2 * this.#bytesLeft < this.#bytesPerTurnMax)
      this.#renewSoon();
    if (mayProceed) return undefined;
    return new Promise((proceed) => {
      const waiter = { bytes, proceed, hasLeft: false };
      this.#waiting.push(waiter);
      caller?.pause(() => {
        waiter.hasLeft = true;
        proceed();
      });
    });
  }

  /** Lifts the limit for this turn, so that closing the store drops nothing that it held back. */
  flush(): void {
    this.isFlushing ||= this.#waiting.length > 0;
    for (const { proceed } of this.#waiting.splice(0)) proceed();
  }

  #spend(bytes: number): boolean {
    if (this.#left === 0 || this.#bytesLeft <= 0) return false;
    this.#left--;
    this.#bytesLeft -= bytes;
    return true;
  }

  #renewSoon(): void {
    if (this.#isRenewalDue) return;
    this.#isRenewalDue = true;
    this.#clock.nextSlice(this.#renew);
  }

  readonly #renew = (): void => {
    this.#isRenewalDue = false;
    this.isFlushing = false;
    this.#left = deliveriesPerTurnMax;
    this.#bytesLeft = this.#bytesPerTurnMax;
    let count = 0;
    for (const { bytes, hasLeft } of this.#waiting) {
      if (!hasLeft && !this.#spend(bytes)) break;
      count++;
    }
    const next = this.#waiting.splice(0, count);
    if (count > 0) this.#renewSoon();
    for (const { proceed } of next) proceed();
  };
}

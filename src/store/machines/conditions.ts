/** Waits for conditions on a copy. Unlike a race with a long-lived promise, a wait that ends leaves nothing behind. */
import { type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import type { Clock } from '../../ports/clock.ts';
import { after } from '../../ports/sleep.ts';

export class Conditions {
  readonly #clock: Clock;
  readonly #closed: CancelSignal;
  readonly #checks = new Set<() => void>();

  constructor(clock: Clock, closed: CancelSignal) {
    this.#clock = clock;
    this.#closed = closed;
  }

  /** Resolves once the condition holds, the time has passed, or a signal has fired. Never rejects. */
  until(
    holds: () => boolean,
    limits: { readonly signal?: CancelSignal; readonly withinMs?: number },
  ): Promise<void> | undefined {
    const { signal, withinMs = Number.POSITIVE_INFINITY } = limits;
    const isOver = this.#closed.aborted || signal?.aborted === true;
    if (isOver || holds()) return undefined;
    return new Promise((resolve) => {
      const end = (): void => {
        this.#checks.delete(check);
        cancelTimer();
        unlisten();
        resolve();
      };
      const check = (): void => (holds() ? end() : undefined);
      const cancelTimer = after(this.#clock, withinMs, end);
      const unlisten = whenFired([signal, this.#closed], end);
      this.#checks.add(check);
    });
  }

  check(): void {
    for (const check of this.#checks) check();
  }
}

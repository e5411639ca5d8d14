/**
 * Spreads the decoding of one listing over turns of the event loop. It measures time, because a byte of
 * nested JSON takes far longer than one of text.
 *
 * Only a snapshot may pause like this. Writers would outrun a subscription or watch, and the concurrent
 * branches of a transaction would read values that another branch has since changed.
 */
import type { Clock } from '../../ports/clock.ts';

export const decodingMsPerTurnMax = 5;

export class DecodePacer {
  readonly #clock: Clock;
  #spentMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Calls must not overlap. */
  async run<Value>(decode: () => Promise<Value>): Promise<Value> {
    if (this.#spentMs >= decodingMsPerTurnMax) {
      await new Promise<void>((resolve) => this.#clock.nextSlice(resolve));
      this.#spentMs = 0;
    }
    const startMs = this.#clock.monotonicMs();
    const value = await decode();
    this.#spentMs += this.#clock.monotonicMs() - startMs;
    return value;
  }
}

/**
 * Keeps a queue of calls useful under overload. Once it is as long as the timeout, its oldest calls have
 * no time left for a round trip, and sending them would spend the store's capacity on callers that give up.
 *
 * Until a call has missed its timeout, only hopeless calls are dropped, so a burst that fits still succeeds.
 * From then until the queue is empty, calls need a margin, because round trips vary and newer calls are waiting.
 */
import { QuorateError } from '../../base/errors.ts';
import type { Clock } from '../../ports/clock.ts';
import type { StoreCall } from './calls.ts';

/** The quickest of these counts, so that one stall, such as an election, drops nothing. */
const roundTripsKept = 2;
/** The margin, in round trips. It is at most half of a call's timeout. */
const marginRoundTrips = 8;

export class Backlog {
  readonly #clock: Clock;
  readonly #roundTrips = Array.from({ length: roundTripsKept }, () => ({ ms: 0, bytes: 1 }));
  #answers = 0;
  #answeredMs = Number.NEGATIVE_INFINITY;
  /** The longest timeout that a call has missed since the queue was last empty. */
  #missedMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Notes the round trip of a batch. */
  answered(calls: readonly StoreCall[], sentMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    const roundTrip = this.#roundTrips[this.#answers++ % roundTripsKept]!;
    this.#answeredMs = nowMs;
    roundTrip.ms = nowMs - sentMs;
    roundTrip.bytes = 1;
    for (const call of calls) {
      roundTrip.bytes += call.bytes;
      if (call.wantedUntilMs <= nowMs) this.#missedMs = Math.max(this.#missedMs, call.wantedMs);
    }
  }

  emptied(): void {
    this.#missedMs = 0;
  }

  /**
   * Returns the check for the calls of the next batch. It rejects a call that is too late, and returns true.
   * @param queuedBytes the size of the waiting calls. A batch of fewer calls may be that much quicker.
   */
  dropper(queuedBytes: number): (call: StoreCall) => boolean {
    const nowMs = this.#clock.monotonicMs();
    let expectedMs = Number.POSITIVE_INFINITY;
    for (const { ms, bytes } of this.#roundTrips)
      expectedMs = Math.min(expectedMs, ms * Math.min(1, (queuedBytes + 1) / bytes));
    // Shared, because a stack for each call would cost more than sending it.
    let error: QuorateError | undefined;
    return (call) => {
      if (call.wantedUntilMs - nowMs >= this.#neededMs(call, expectedMs)) return false;
      if (call.finishesWork || call.maybeApplied) return false;
      this.#missedMs = Math.max(this.#missedMs, call.wantedMs);
      if (error?.details.timeoutMs !== Math.round(call.wantedMs)) error = tooLate(call.wantedMs);
      call.reject(error);
      return true;
    };
  }

  #neededMs({ wantedMs, wantedUntilMs }: StoreCall, expectedMs: number): number {
    // A call that is newer than the estimate is sent, or a store that has recovered would never be tried.
    if (wantedUntilMs >= this.#answeredMs + wantedMs) return 0;
    if (wantedMs > this.#missedMs) return expectedMs;
    return Math.max(expectedMs, Math.min(marginRoundTrips * expectedMs, wantedMs / 2));
  }
}

export function tooLate(wantedMs: number): QuorateError {
  const timeoutMs = Math.round(wantedMs);
  const text = `the call was not sent, because the store is too far behind to respond within ${timeoutMs} ms: make fewer calls at once, or raise timeoutMs`;
  return new QuorateError('timeout', text, { details: { timeoutMs } });
}

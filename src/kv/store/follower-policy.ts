/**
 * Decides whether a follower relies on its own state. A linearizable read needs a round trip to the
 * leader anyway, so the leader can return a small value with it. The read then waits neither for this
 * member's disk nor for it to catch up, and the leader can replicate to it in batches.
 */
import type { Clock } from '../../ports/clock.ts';
import { getCounter } from '../../primitives/counter.ts';
import { getKey } from '../../primitives/keys.ts';
import { decodeMessage, queriesShape } from '../../primitives/native/protocol.ts';

const pointReads = [getKey.name, getCounter.name];
/** Larger reads run on the follower, which spreads their cost over the members. */
export const leaderReadLimits = { calls: 16, requestBytes: 4 * 1024, responseBytes: 32 * 1024 };
/** How long reads stay local after the leader has declined or failed one. */
export const localReadsMs = 1_000;
export const windowMs = 250;
/** With this many requests per window, batching is worth delaying the first event of a quiet watch. */
export const busyRequestsMin = 16;

export interface LocalWatches {
  readonly watchCount: number;
  readonly figures: { readonly eventsSent: number };
}

export class FollowerPolicy {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #watches: LocalWatches;
  #localUntilMs = Number.NEGATIVE_INFINITY;
  #windowStartMs = Number.NEGATIVE_INFINITY;
  #requests = 0;
  #isBusy = false;
  #eventsSent = 0;

  constructor(clock: Pick<Clock, 'monotonicMs'>, watches: LocalWatches) {
    this.#clock = clock;
    this.#watches = watches;
  }

  /** @throws QuorateError `malformed-message` */
  readsOnLeader(request: Uint8Array): boolean {
    if (request.length > leaderReadLimits.requestBytes) return false;
    if (this.#clock.monotonicMs() < this.#localUntilMs) return false;
    const { calls } = decodeMessage(request, queriesShape).header;
    return (
      calls.length <= leaderReadLimits.calls && calls.every((call) => pointReads.includes(call[0]))
    );
  }

  preferLocalReads(): void {
    this.#localUntilMs = this.#clock.monotonicMs() + localReadsMs;
  }

  /**
   * Counts a request to the leader, and returns whether this member's watches allow its state to lag.
   * The leader notices local reads by itself.
   */
  countRequest(): boolean {
    const { watchCount, figures } = this.#watches;
    const hasDelivered = figures.eventsSent !== this.#eventsSent;
    this.#eventsSent = figures.eventsSent;
    if (watchCount === 0) return !hasDelivered;
    const nowMs = this.#clock.monotonicMs();
    const elapsedMs = nowMs - this.#windowStartMs;
    if (elapsedMs >= windowMs) {
      this.#isBusy = this.#requests >= (busyRequestsMin * elapsedMs) / windowMs;
      this.#windowStartMs = nowMs;
      this.#requests = 0;
    }
    this.#requests++;
    return this.#isBusy && !hasDelivered;
  }
}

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
export const leaderReadLimits = {
  calls: 16,
  requestBytes: 4 * 1024,
  responseBytes: 32 * 1024,
  /** How long the leader may wait for its own state. A follower with a faster disk can be ahead. */
  waitMs: 100,
};
/** How long reads stay local after the leader has declined or failed one. */
const localReadsMs = 1_000;

export interface LocalWatches {
  readonly watchCount: number;
}

export class FollowerPolicy {
  /** Until then reads are local, because applications take a successful read as a sign of readiness. */
  hasCaughtUp = false;
  readonly #clock: Clock;
  readonly #watches: LocalWatches;
  #localUntilMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, watches: LocalWatches) {
    this.#clock = clock;
    this.#watches = watches;
  }

  /**
   * Watches, settings and lock waiters follow the local state, and must not be older than a read that
   * has returned.
   */
  get mayLag(): boolean {
    return this.#watches.watchCount === 0;
  }

  /** @throws QuorateError `malformed-message` */
  readsOnLeader(request: Uint8Array): boolean {
    if (!this.hasCaughtUp || !this.mayLag) return false;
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
}

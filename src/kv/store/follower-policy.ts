/**
 * Decides whether a follower relies on its own state. A linearizable read needs a round trip to the
 * leader anyway, so the leader can return a small value with it. The read then waits neither for this
 * member's disk nor for it to catch up, and the leader can replicate to it in batches.
 */
import { ByteReader } from '../../base/binary.ts';
import type { Clock } from '../../ports/clock.ts';
import { getCounter } from '../../primitives/counter.ts';
import { getKey } from '../../primitives/keys.ts';
import { sameCall } from '../../primitives/native/protocol.ts';

/** Larger reads run on the follower, which spreads their cost over the members. */
export const leaderReadLimits = {
  calls: 16,
  requestBytes: 4 * 1024,
  responseBytes: 32 * 1024,
  /** How long the leader may wait for its own state. A follower with a faster disk can be ahead. */
  waitMs: 100,
};
const pointRead = String.raw`\["(?:${getKey.name}|${getCounter.name})","(?:[^"\\]|\\.)*",0\]`;
/**
 * The header that a client writes for a few point reads. Matching it is much cheaper than parsing it,
 * which the member that serves the read does anyway.
 */
const fewPointReads = new RegExp(
  String.raw`^\{"calls":\[(?:(?:${pointRead}|${sameCall}),?){0,${leaderReadLimits.calls}}\]\}$`,
);
/** How long reads stay local after the leader has declined or failed one. */
const localReadsMs = 1_000;
const busyRequestsPerSecond = 50;

export interface LocalWatches {
  readonly watchCount: number;
}

export class FollowerPolicy {
  /** Until then reads are local, because applications take a successful read as a sign of readiness. */
  hasCaughtUp = false;
  readonly #clock: Clock;
  readonly #watches: LocalWatches;
  #localUntilMs = Number.NEGATIVE_INFINITY;
  #countedFromMs = Number.NEGATIVE_INFINITY;
  #requests = 0;
  #isBusy = false;

  constructor(clock: Clock, watches: LocalWatches) {
    this.#clock = clock;
    this.#watches = watches;
  }

  /**
   * Watches, settings and lock waiters follow the local state, and must not be older than a read that
   * has returned.
   */
  #isWatched(): boolean {
    return this.#watches.watchCount > 0;
  }

  /**
   * Counts a request to the leader, and returns whether this member's state may lag. Only steady
   * traffic gains from that, and a current follower loses less if it is the only one to survive.
   */
  countRequest(): boolean {
    const nowMs = this.#clock.monotonicMs();
    const seconds = (nowMs - this.#countedFromMs) / 1000;
    if (seconds >= 1) {
      this.#isBusy = this.#requests / seconds >= busyRequestsPerSecond;
      this.#countedFromMs = nowMs;
      this.#requests = 0;
    }
    this.#requests++;
    return this.#isBusy && !this.#isWatched();
  }

  /** @throws QuorateError `malformed-message` */
  readsOnLeader(request: Uint8Array): boolean {
    if (!this.hasCaughtUp || this.#isWatched()) return false;
    if (request.length > leaderReadLimits.requestBytes) return false;
    if (this.#clock.monotonicMs() < this.#localUntilMs) return false;
    const reader = new ByteReader(request);
    reader.byte();
    return fewPointReads.test(reader.text());
  }

  preferLocalReads(): void {
    this.#localUntilMs = this.#clock.monotonicMs() + localReadsMs;
  }
}

/**
 * Tells what the leader's clock showed at a given moment of this process's monotonic clock. Only the two
 * clocks' rates must agree.
 *
 * The unknown is the *offset*: cluster time minus monotonic time. The leader reads its clock between our
 * request and its reply, and rounds down to a millisecond, so each round trip proves that
 *
 *     leaderMs - receivedMs  ≤  offset  <  leaderMs + 1 - sentMs
 *
 * For example, a request is sent at 100, and its reply, which says 5,002, arrives at 104. The offset is
 * then between 4,898 and 4,903. A session that was read at 90 was read between 4,988 and 4,993 in cluster time.
 *
 * A slow round trip gives wide bounds, and replies are slow just when saves conflict. So the tightest upper
 * bound is kept. If the next request is sent at 1,100 and the reply says 6,040, that proves only 4,941. The kept
 * bound is better: 4,903, plus 0.5 for what the clocks can have drifted in that second.
 */
import type { Core } from '../../store/runtime/core.ts';
import type { CallOptions } from '../../store/runtime/options.ts';

/** Bounds on what the leader's clock showed at an earlier moment. */
export interface PastTime {
  readonly earliestMs: number;
  readonly latestMs: number;
  /** Cluster time can step at an election. Writes after this revision were timed by the same clock. */
  readonly sinceRevision: number;
}

/** Cluster time minus monotonic time, as of the monotonic time `atMs`. */
interface Offset {
  readonly ms: number;
  readonly atMs: number;
}

type UpperBound = Offset & Pick<PastTime, 'sinceRevision'>;

/** The most that NTP changes a clock's rate. */
const driftRateMax = 0.0005;
/** An older estimate may have drifted by milliseconds. */
const estimateAgeMsMax = 10_000;

export class LeaderClock {
  readonly #core: Core;
  readonly #call: CallOptions;
  #estimate: Offset | undefined;
  #upperBound: UpperBound | undefined;

  constructor(core: Core, call: CallOptions) {
    this.#core = core;
    this.#call = call;
  }

  /** Call it with the time in a reply that has just come. */
  observe(nowMs: number): void {
    const atMs = this.#core.clock.monotonicMs();
    this.#estimate = { ms: nowMs - atMs, atMs };
  }

  /** An estimate without bounds. Undefined if the store has no cluster time. */
  async nowMs(): Promise<number | undefined> {
    const { clock, executor } = this.#core;
    if (!executor.cluster.isNative && executor.cluster.mode !== undefined) return undefined;
    const ageMs = clock.monotonicMs() - (this.#estimate?.atMs ?? Number.NEGATIVE_INFINITY);
    if (ageMs > estimateAgeMsMax) await this.timeAt(clock.monotonicMs());
    return this.#estimate && clock.monotonicMs() + this.#estimate.ms;
  }

  /** Asks the leader about a monotonic time in the past. Undefined if the store has no cluster time. */
  async timeAt(pastMs: number): Promise<PastTime | undefined> {
    const { clock, client, executor } = this.#core;
    let sentMs = 0;
    const status = await client.retry(this.#call, (limits) => {
      sentMs = clock.monotonicMs();
      return executor.cluster.status(limits);
    });
    if (status?.mode !== 'native') return undefined;
    const { nowMs: leaderMs, clockSinceRevision: sinceRevision = 0 } = status;
    this.observe(leaderMs);
    const receivedMs = clock.monotonicMs();
    const lowerBoundMs = leaderMs - receivedMs;
    const measured = { ms: leaderMs + 1 - sentMs, atMs: sentMs, sinceRevision };
    const keepsBound = isBetter(this.#upperBound, measured, lowerBoundMs);
    const upperBound = keepsBound ? this.#upperBound! : measured;
    this.#upperBound = upperBound;
    return {
      earliestMs: pastMs + lowerBoundMs,
      latestMs: pastMs + upperBoundAt(upperBound, pastMs),
      sinceRevision,
    };
  }
}

/** Whether an earlier upper bound still holds, and is tighter than the one just measured. */
function isBetter(
  earlier: UpperBound | undefined,
  measured: UpperBound,
  lowerBoundMs: number,
): boolean {
  // An election in between may have stepped cluster time.
  if (earlier?.sinceRevision !== measured.sinceRevision) return false;
  const earlierMs = upperBoundAt(earlier, measured.atMs);
  // The bounds cross if this process's clock has stood still, as in a suspended machine.
  const isConsistent = lowerBoundMs <= earlierMs;
  return isConsistent && earlierMs < measured.ms;
}

/** A bound loosens with the distance from its measurement, because the clocks drift apart. */
function upperBoundAt({ ms, atMs }: UpperBound, timeMs: number): number {
  return ms + driftRateMax * Math.abs(timeMs - atMs);
}

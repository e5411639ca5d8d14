/**
 * Decides whether a follower should commit its own writes. That saves a round trip, but costs two
 * messages and replication without batching, so it pays only if the network is what callers wait for.
 *
 * A busy leader or machine also makes round trips long. Unlike distance, it makes them uneven.
 */
import { has } from '../../base/prototypes.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';

export const probesPerSeries = 8;
export const seriesEveryMs = 1_000;
const distantMsMin = 1;
/** The greatest ratio of a series' upper quartile to its lower one. */
const spreadMax = 1.5;
const idleShareMin = 0.5;

export interface LeaderDistanceInit {
  readonly clock: Clock;
  readonly logger: Logger;
  probe(): Promise<unknown>;
}

/** Valid for one leader. */
export class LeaderDistance {
  /** The lower quartile of the latest series. */
  roundTripMs = Number.POSITIVE_INFINITY;
  isNetworkBound = false;
  readonly #init: LeaderDistanceInit;
  #dueMs = Number.NEGATIVE_INFINITY;

  constructor(init: LeaderDistanceInit) {
    this.#init = init;
  }

  /** Load cannot make round trips shorter, so this is final. */
  get isNear(): boolean {
    return this.roundTripMs < distantMsMin;
  }

  /** Call it for each write. */
  measure(): void {
    if (!this.isNear && this.#init.clock.monotonicMs() >= this.#dueMs) void this.#runSeries();
  }

  async #runSeries(): Promise<void> {
    const { clock, logger } = this.#init;
    const [startMs, idleBeforeMs] = [clock.monotonicMs(), this.#idleMs()];
    this.#dueMs = Number.POSITIVE_INFINITY;
    try {
      const { lowerMs, upperMs } = await this.#quartiles();
      const idleShare = (this.#idleMs() - idleBeforeMs) / (clock.monotonicMs() - startMs);
      this.roundTripMs = lowerMs;
      this.isNetworkBound =
        !this.isNear && upperMs <= spreadMax * lowerMs && idleShare >= idleShareMin;
    } catch (err) {
      this.isNetworkBound = false;
      logger.debug({ err }, 'measuring the round trip to the leader failed');
    }
    this.#dueMs = clock.monotonicMs() + seriesEveryMs;
  }

  async #quartiles(): Promise<{ lowerMs: number; upperMs: number }> {
    const { clock, probe } = this.#init;
    const samplesMs: number[] = [];
    while (samplesMs.length < probesPerSeries) {
      const sentMs = clock.monotonicMs();
      await probe();
      samplesMs.push(clock.monotonicMs() - sentMs);
    }
    samplesMs.sort((a, b) => a - b);
    const quarter = probesPerSeries / 4;
    return { lowerMs: samplesMs[quarter - 1]!, upperMs: samplesMs[3 * quarter - 1]! };
  }

  /** A clock that cannot tell counts as always idle. */
  #idleMs(): number {
    const { clock } = this.#init;
    return (has(clock, 'idleMs') ? clock.idleMs?.() : undefined) ?? clock.monotonicMs();
  }
}

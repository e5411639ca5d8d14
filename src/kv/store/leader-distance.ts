/**
 * Decides whether a follower should commit its own writes. That saves a round trip, but costs two
 * messages and replication without batching, so it pays only if the network is what callers wait for.
 */
import { has } from '../../base/prototypes.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';

const distantMsMin = 1;
/** A single probe may be slow for other reasons. Until this many were, probes are frequent. */
export const slowProbesMin = 8;
export const probeEveryMs = { first: 50, later: 1_000 };
const idleShareMin = 0.5;

export interface LeaderDistanceInit {
  readonly clock: Clock;
  readonly logger: Logger;
  probe(): Promise<unknown>;
}

/** Valid for one leader. */
export class LeaderDistance {
  readonly #init: LeaderDistanceInit;
  /** The shortest measurement. */
  roundTripMs = Number.POSITIVE_INFINITY;
  #isBusy = false;
  #isProbing = false;
  #slowProbes = 0;
  #probedMs = Number.NEGATIVE_INFINITY;
  #idleMs = Number.NEGATIVE_INFINITY;

  constructor(init: LeaderDistanceInit) {
    this.#init = init;
  }

  get isNear(): boolean {
    return this.roundTripMs < distantMsMin;
  }

  get isNetworkBound(): boolean {
    return !this.isNear && !this.#isBusy && this.#slowProbes >= slowProbesMin;
  }

  /** Call it for each write. One fast probe proves that the leader is near, and ends the probing. */
  measure(): void {
    if (this.isNear || this.#isProbing) return;
    const { clock } = this.#init;
    const nowMs = clock.monotonicMs();
    const elapsedMs = nowMs - this.#probedMs;
    const isUndecided = this.#slowProbes < slowProbesMin && !this.#isBusy;
    if (elapsedMs < (isUndecided ? probeEveryMs.first : probeEveryMs.later)) return;
    const idleMs = has(clock, 'idleMs') ? clock.idleMs?.() : undefined;
    this.#isBusy = idleMs !== undefined && idleMs - this.#idleMs < idleShareMin * elapsedMs;
    this.#idleMs = idleMs ?? 0;
    this.#probedMs = nowMs;
    void this.#probe();
  }

  async #probe(): Promise<void> {
    const { clock, logger, probe } = this.#init;
    this.#isProbing = true;
    try {
      await probe();
      this.roundTripMs = Math.min(this.roundTripMs, clock.monotonicMs() - this.#probedMs);
      if (!this.#isBusy) this.#slowProbes++;
    } catch (err) {
      logger.debug({ err }, 'measuring the round trip to the leader failed');
    }
    this.#isProbing = false;
  }
}

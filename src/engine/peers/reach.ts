/**
 * A peer's reconnect state and last error. The backoff doubles on each failure, with 50% jitter so
 * that peers do not redial in lockstep. The side whose link would be discarded dials later.
 */
import { backoffAfter } from '../../base/backoff.ts';
import type { QuorateError } from '../../base/errors.ts';
import type { Random } from '../../ports/random.ts';

export interface ReachSettings {
  readonly dialBackoffMsMin: number;
  readonly dialBackoffMsMax: number;
}

/** The extra delay of the side that dials later, as a multiple of the minimum backoff. */
const DEFER_FACTOR = 10;
/** The first delay is shorter, because the peer may not know yet that this member is back. */
const FIRST_DEFER_FACTOR = 2;

export class Reach {
  nextDialMs: number;
  /** The bytes received and sent on this peer's links that have since closed. */
  bytesIn = 0;
  bytesOut = 0;
  /** When data was last received on a link that has since closed. */
  receivedMs: number | undefined = undefined;
  lastError: QuorateError | undefined = undefined;
  readonly #settings: ReachSettings;
  readonly #deferMs: number;
  #failures = 0;
  #attempts = 0;

  constructor(nowMs: number, patient: boolean, settings: ReachSettings) {
    this.#settings = settings;
    this.#deferMs = patient ? DEFER_FACTOR * settings.dialBackoffMsMin : 0;
    this.nextDialMs = nowMs + (patient ? FIRST_DEFER_FACTOR * settings.dialBackoffMsMin : 0);
  }

  /**
   * The address to dial. Every second attempt uses the alternative address (`hint`), if any: if all
   * members move at once, none can announce its new address through the cluster.
   */
  choose(address: string, hint: string | undefined): string {
    return hint !== undefined && this.#attempts++ % 2 === 1 ? hint : address;
  }

  /** Schedules the next dial after a link closed or an attempt failed. */
  lost(nowMs: number, error: QuorateError, random: Random): void {
    this.lastError = error;
    const { dialBackoffMsMin: firstMs, dialBackoffMsMax: maxMs } = this.#settings;
    const waitMs =
      backoffAfter(++this.#failures, { firstMs, maxMs }) * (0.5 + random.fraction() / 2);
    this.nextDialMs = nowMs + this.#deferMs + waitMs;
  }

  /** Resets the backoff, because the link stayed up for a while. */
  held(): void {
    this.#failures = 0;
  }

  /** Resets the backoff and dials soon, because the peer's address changed. */
  hopeful(nowMs: number): void {
    this.held();
    this.nextDialMs = Math.min(this.nextDialMs, nowMs + this.#deferMs);
  }
}

/** Limits the reports of all limiters of a store, so that a flood of keys does not delay its other calls. */
import type { RetryingClient } from '../backends/calls/retrying-client.ts';

/**
 * A limiter's reports in flight, from which it sends no more of a kind. The bound does not need an `early`
 * report, for which no call waits. The reserve for `later` ones keeps it for busy keys during a flood.
 */
const reportsMax = { early: 16, first: 128, later: 192 };
/** All limiters together get this many times as much. */
const storeShares = 4;
/** With fewer calls in flight, the batcher sends another one without waiting for them. */
const crowdedReports = 8;
const pauseMsMax = 100;

export class ReportGate {
  inFlight = 0;
  readonly #client: RetryingClient;
  #pause: { readonly endsMs: number; readonly ended: Promise<void> } | undefined;

  constructor(client: RetryingClient) {
    this.#client = client;
  }

  isFull(kind: keyof typeof reportsMax, ownInFlight: number): boolean {
    return ownInFlight >= reportsMax[kind] || this.inFlight >= storeShares * reportsMax[kind];
  }

  /**
   * What a key's first report waits for. In a crowd, they leave together after a pause. Otherwise a flood
   * would always have a batch in flight, and every lock would queue behind it.
   */
  pause(waitMs: number): Promise<void> | undefined {
    const { clock, backend } = this.#client;
    if (this.inFlight <= crowdedReports || backend.hasManualClock) return undefined;
    const nowMs = clock.monotonicMs();
    const endsMs = nowMs + Math.min(waitMs / 3, pauseMsMax);
    if (!this.#pause || this.#pause.endsMs <= nowMs || this.#pause.endsMs > endsMs)
      this.#pause = { endsMs, ended: this.#client.rest(endsMs - nowMs) };
    return this.#pause.ended;
  }
}

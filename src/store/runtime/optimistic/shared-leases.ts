/** Leases shared by many keys whose expiry may be approximate. */
import type { RetryingClient } from '../../backends/calls/retrying-client.ts';

/** A lease that many keys are attached to. */
interface Shared {
  readonly id: Promise<bigint>;
  /** The earliest time at which it can expire, on the monotonic clock. */
  readonly validUntilMs: number;
}

const ttlSecondsMin = 8;

export class SharedLeases {
  readonly #client: RetryingClient;
  /** The newest lease for each TTL. TTLs are powers of two. */
  readonly #leases = new Map<number, Shared>();

  constructor(client: RetryingClient) {
    this.#client = client;
  }

  /** Drops the cached leases after one turned out to be revoked. */
  forget(): void {
    this.#leases.clear();
  }

  /** Returns a lease that lasts at least `durationMs`, and at most about four times as long. */
  async atLeast(durationMs: number): Promise<bigint> {
    const { clock, backend } = this.#client;
    const wanted = (2 * durationMs) / 1000;
    const ttlSeconds = Math.max(ttlSecondsMin, 2 ** Math.ceil(Math.log2(Math.max(wanted, 1))));
    const nowMs = clock.monotonicMs();
    const known = this.#leases.get(ttlSeconds);
    if (known !== undefined && known.validUntilMs - nowMs >= durationMs) return known.id;
    const granted = this.#client.retry({}, (limits) =>
      backend.call('grantLease', ttlSeconds, limits),
    );
    const shared = { id: granted.then(({ id }) => id), validUntilMs: nowMs + ttlSeconds * 1000 };
    this.#leases.set(ttlSeconds, shared);
    shared.id.catch(() => this.#leases.delete(ttlSeconds));
    return shared.id;
  }
}

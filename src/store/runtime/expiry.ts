/** Leases for keys that shall go some time after they are of no more use: many keys share one. */
import type { Asking } from './asking.ts';

/** A lease that many keys hang on. */
interface Shared {
  readonly id: Promise<bigint>;
  /** Until when it lives in any case, by the monotonic clock. */
  readonly livesUntilMs: number;
}

const ttlSecondsMin = 8;

export class Expiry {
  readonly #asking: Asking;
  /** The newest lease of each length, which are powers of two. */
  readonly #leases = new Map<number, Shared>();

  constructor(asking: Asking) {
    this.#asking = asking;
  }

  /** A lease that lives for so long at least, and some four times as long at most. */
  async atLeast(durationMs: number): Promise<bigint> {
    const { clock, home } = this.#asking;
    const wanted = (2 * durationMs) / 1000;
    const ttlSeconds = Math.max(ttlSecondsMin, 2 ** Math.ceil(Math.log2(Math.max(wanted, 1))));
    const nowMs = clock.monotonicMs();
    const known = this.#leases.get(ttlSeconds);
    if (known !== undefined && known.livesUntilMs - nowMs >= durationMs) return known.id;
    const granted = this.#asking.ask({}, (limits) => home.grantLease(ttlSeconds, limits));
    const shared = { id: granted.then(({ id }) => id), livesUntilMs: nowMs + ttlSeconds * 1000 };
    this.#leases.set(ttlSeconds, shared);
    shared.id.catch(() => this.#leases.delete(ttlSeconds));
    return shared.id;
  }
}

/**
 * Spares a request its round trip. Each process has an entry in a shared cache, which every revalidation
 * removes before it is acknowledged. So a process that has caught up after setting its entry has missed
 * nothing while the entry is there. With a read lease, looking at it is local.
 */
import { randomId } from '../../ports/random.ts';
import { hasCode } from '../../store/backends/calls/failures.ts';
import type { Core } from '../../store/runtime/core.ts';
import type { SharedCache } from '../../store/shared-cache/shared-cache.ts';
import type { Store } from '../../store/store.ts';
import { json } from '../../store/values/formats.ts';

const tags = ['caught-up'];
/** Frees the entries of processes that have ended. */
const ttlMs = 3_600_000;
/** Limits the writes while revalidations keep coming, or a full store keeps no entry. */
const renewalPauseMs = 100;

/** A store's handler and its `revalidate()` must agree on the options. Only a process that reads takes a lease. */
const cacheOf = (store: Store): SharedCache<number> =>
  store.sharedCache('quorate-next', json<number>(), { readLeases: true });

/** Every writer calls it, because another replica may have the option. */
export async function withdrawLeases(store: Store): Promise<void> {
  await cacheOf(store)
    .invalidate({ tags })
    .catch((error: unknown) => {
      // Nobody holds a lease on plain etcd.
      if (!hasCode(error, 'native-store-required')) throw error;
    });
}

export class LeasedCheck {
  readonly #core: Core;
  readonly #cache: SharedCache<number>;
  readonly #key: string;
  readonly #catchUp: () => Promise<void>;
  #renewals = 0;
  /** The number of the last entry that was followed by catching up. */
  #proven = 0;
  #renewal: Promise<void> | undefined;

  constructor(store: Store, catchUp: () => Promise<void>) {
    this.#core = store.core;
    this.#cache = cacheOf(store);
    this.#key = randomId(this.#core.client.backend.random);
    this.#catchUp = catchUp;
  }

  /** Has the effect of catching up. Undefined if that is known at once. */
  run(): Promise<void> | undefined {
    const found = this.#proven > 0 ? this.#cache.getSoon(this.#key) : undefined;
    return found === this.#proven ? undefined : this.#confirm(found);
  }

  /** A request never waits for a renewal, which a dead holder can delay. */
  async #confirm(found: unknown): Promise<void> {
    if ((await found) === this.#proven) return;
    await this.#catchUp();
    if (this.#core.executor.cluster.mayUse('native', 'readLeases')) this.#renewal ??= this.#renew();
  }

  async #renew(): Promise<void> {
    const number = ++this.#renewals;
    await this.#core.client.persist({ action: 'use read leases for Next.js' }, async () => {
      await this.#cache.set(this.#key, number, { tags, ttlMs });
      await this.#catchUp();
      this.#proven = number;
    });
    await this.#core.client.rest(renewalPauseMs);
    this.#renewal = undefined;
  }
}

/** `quorate/nestjs-throttler`: storage for `@nestjs/throttler` that all instances of a service share. */
import { checkOptions } from './base/known-options.ts';
import { NodeCrypto } from './platform/crypto/node-crypto.ts';
import { HitCounts } from './store/adapters/hit-counts.ts';
import type { Store } from './store/store.ts';

/** Options of {@link ThrottlerStore}. */
export interface ThrottlerStoreOptions {
  /** The key prefix. Default `throttler/`. */
  readonly prefix?: string;
  /** How long each store call may take, for example without a quorum. Default: the store's `timeoutMs`. */
  readonly timeoutMs?: number;
}

/** A client's state, as `@nestjs/throttler` expects it. Times are in seconds. */
export interface ThrottlerRecord {
  totalHits: number;
  timeToExpire: number;
  isBlocked: boolean;
  timeToBlockExpire: number;
}

/**
 * Storage for `@nestjs/throttler` 5 and later: pass it as `storage` to `ThrottlerModule`. Windows are
 * fixed, and a client that exceeds its limit is blocked for `blockDuration`.
 *
 * @example
 * ```ts
 * import { ThrottlerStore } from 'quorate/nestjs-throttler';
 * import { memoryStore } from 'quorate/store';
 *
 * const options = {
 *   throttlers: [{ limit: 100, ttl: 60_000 }],
 *   storage: new ThrottlerStore(memoryStore()),
 * };
 * ```
 */
export class ThrottlerStore {
  readonly #counts: HitCounts;

  /** @param store the backing store, which the caller must close */
  constructor(store: Store, options: ThrottlerStoreOptions = {}) {
    checkOptions(options, { prefix: true, timeoutMs: true }, store?.core?.isStrict);
    this.#counts = new HitCounts(store, options.prefix ?? 'throttler/', options, new NodeCrypto());
  }

  /** Counts a request. Called by the library; version 5 passes only `key` and `ttlMs`. */
  async increment(
    key: string,
    ttlMs: number,
    ...[limit = Number.POSITIVE_INFINITY, blockMs = 0, throttler = 'default']: [
      limit?: number,
      blockMs?: number,
      throttler?: string,
    ]
  ): Promise<ThrottlerRecord> {
    // Limits often come from environment variables, and the library passes those on as text.
    const points = Number(limit);
    const [totalHits, leftMs] = (await this.#counts.run('add', `${throttler}/${key}`, {
      windowMs: Number(ttlMs),
      penalty: { points, blockMs: Number(blockMs), on: 'first' },
    }))!;
    const timeToExpire = Math.ceil(leftMs / 1000);
    const isBlocked = totalHits > points;
    return { totalHits, timeToExpire, isBlocked, timeToBlockExpire: isBlocked ? timeToExpire : 0 };
  }
}

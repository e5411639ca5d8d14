/** Storage for `@nestjs/throttler` that all instances of a service share. */

import { readOptions } from '../../base/known-options.ts';
import { NodeCrypto } from '../../platform/crypto/node-crypto.ts';
import type { LimiterTuning } from '../../store/local/limiter.ts';
import type { Store } from '../../store/store.ts';
import { claimDefaultPrefix } from '../default-prefix.ts';
import { HitCounts } from '../hit-counts.ts';
import { LocalHits, limitOptionNames, localTuningOf, notLocal } from '../local-hits.ts';

/** Options of {@link ThrottlerStore}. */
export interface ThrottlerStoreOptions extends LimiterTuning {
  /** The key prefix. Default `throttler/`, for one `ThrottlerStore` of a store. */
  readonly prefix?: string;
  /** How long each store call may take, for example without a quorum. Default: the store's `timeoutMs`. */
  readonly timeoutMs?: number;
  /**
   * Decides in this process, as `store.limiter()` does, and may admit slightly more than the limit.
   * It excludes `blockDuration` and version 5 of the library: a client is blocked until its window ends. Default false.
   */
  readonly local?: boolean;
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
  readonly #local: LocalHits | undefined;
  readonly #freePrefix: () => void;

  /**
   * @param store the backing store, which the caller must close
   * @throws QuorateError `invalid-config`, also for a store's second one without a `prefix`
   */
  constructor(store: Store, options: ThrottlerStoreOptions = {}) {
    options = readOptions(options, limitOptionNames);
    const prefix = options.prefix ?? 'throttler/';
    this.#counts = new HitCounts(store, prefix, options, new NodeCrypto());
    const tuning = localTuningOf(options);
    if (tuning) this.#local = new LocalHits(store, prefix, tuning, new NodeCrypto());
    this.#freePrefix = claimDefaultPrefix(store, '@nestjs/throttler', options);
  }

  /** Called by Nest. Frees the default prefix for the next application on this store. */
  onApplicationShutdown(): void {
    this.#freePrefix();
  }

  /** Counts a request. Called by the library; version 5 passes only `key` and `ttlMs`. */
  async increment(
    key: string,
    ttlMs: number,
    ...[limit, blockMs = 0, throttler = 'default']: [
      limit?: number,
      blockMs?: number,
      throttler?: string,
    ]
  ): Promise<ThrottlerRecord> {
    // Limits often come from environment variables, and the library passes those on as text.
    const points = limit === undefined ? Number.POSITIVE_INFINITY : Number(limit);
    const windowMs = Number(ttlMs);
    if (this.#local) {
      if (limit === undefined) throw notLocal('@nestjs/throttler 5, which passes no limit');
      // Without a `blockDuration`, the library passes the window's length.
      if (Number(blockMs) > 0 && Number(blockMs) !== windowMs) throw notLocal('`blockDuration`');
      const { hits, leftMs } = await this.#local.add(`${throttler}/${key}`, { points, windowMs });
      return recordOf(hits, leftMs, points);
    }
    const [totalHits, leftMs] = (await this.#counts.run('add', `${throttler}/${key}`, {
      windowMs,
      penalty: { points, blockMs: Number(blockMs), on: 'first' },
    }))!;
    return recordOf(totalHits, leftMs, points);
  }
}

function recordOf(totalHits: number, leftMs: number, points: number): ThrottlerRecord {
  const timeToExpire = Math.ceil(leftMs / 1000);
  const isBlocked = totalHits > points;
  return { totalHits, timeToExpire, isBlocked, timeToBlockExpire: isBlocked ? timeToExpire : 0 };
}

/** Rate limits shared by all instances of a service. */

import { QuorateError } from '../../base/errors.ts';
import { readOptions } from '../../base/known-options.ts';
import { NodeCrypto } from '../../platform/crypto/node-crypto.ts';
import { fittedName } from '../../store/backends/key-layout.ts';
import type { LimiterTuning } from '../../store/local/limiter.ts';
import type { CallOptions } from '../../store/runtime/options.ts';
import type { Store } from '../../store/store.ts';
import { claimDefaultPrefix } from '../default-prefix.ts';
import {
  LocalHits,
  type LocalLimit,
  limitOptionNames,
  localTuningOf,
  notLocal,
} from '../local-hits.ts';
import { callOptionsOf } from '../options.ts';

/** Options of {@link RateLimitStore}. */
export interface RateLimitStoreOptions extends LimiterTuning {
  /** The key prefix, which separates this limiter from others. Default `rate/`, for one limiter of a store. */
  readonly prefix?: string;
  /** How long each store call may take, for example without a quorum. Default: the store's `timeoutMs`. */
  readonly timeoutMs?: number;
  /**
   * Decides in this process, as `store.limiter()` does, and may admit slightly more than the limit.
   * It excludes refunds, resets and a function as `limit`. Default false.
   */
  readonly local?: boolean;
}

/** A client's hit count and the time at which it resets. */
export interface ClientHits {
  readonly totalHits: number;
  readonly resetTime: Date;
}

const windowMsDefault = 60_000;

/**
 * A store for express-rate-limit that counts each request once across all instances.
 *
 * @example
 * ```ts
 * import { rateLimit } from 'express-rate-limit';
 * import { RateLimitStore } from 'quorate/express-rate-limit';
 * import { memoryStore } from 'quorate/store';
 *
 * const limiter = rateLimit({ limit: 100, windowMs: 60_000, store: new RateLimitStore(memoryStore()) });
 * ```
 */
export class RateLimitStore {
  /** Read by express-rate-limit to detect double counting. */
  readonly prefix: string;
  /** False, because hit counts are shared between instances. */
  readonly localKeys = false;
  readonly #store: Store;
  readonly #call: CallOptions;
  readonly #local: LocalHits | undefined;
  readonly #freePrefix: () => void;
  #isShutDown = false;
  #settings: object = {};
  #windowMs = windowMsDefault;

  /**
   * @param store the backing store, which the caller must close
   * @throws QuorateError `invalid-config`, also for a store's second limiter without a `prefix`
   */
  constructor(store: Store, options: RateLimitStoreOptions = {}) {
    options = readOptions(options, limitOptionNames);
    const { prefix = 'rate/' } = options;
    this.#store = store;
    this.#call = callOptionsOf(options);
    this.prefix = prefix;
    const tuning = localTuningOf(options);
    if (tuning) this.#local = new LocalHits(store, prefix, tuning, new NodeCrypto());
    this.#freePrefix = claimDefaultPrefix(store, 'express-rate-limit', options);
  }

  /** Called by the library with its options. */
  init(settings: { readonly windowMs: number }): void {
    this.#windowMs = settings.windowMs;
    this.#settings = settings;
    this.#local?.limiter(this.#localLimit());
  }

  /** Returns a client's hit count without incrementing it. */
  get(key: string): Promise<ClientHits> {
    return this.#count(key, 0);
  }

  /** Counts a request. */
  increment(key: string): Promise<ClientHits> {
    return this.#count(key, 1);
  }

  /** Undoes one hit, for requests that should not count. */
  async decrement(key: string): Promise<void> {
    if (this.#local) throw notLocal('decrement()');
    await this.#count(key, -1);
  }

  /** Resets a client's hit count. */
  async resetKey(key: string): Promise<void> {
    if (this.#local) throw notLocal('resetKey()');
    this.#checkOpen();
    await this.#store.resetLimit(this.#nameOf(key), this.#call);
  }

  /** Rejects further calls, and frees the default prefix for another limiter. The counts stay. */
  shutdown(): void {
    this.#isShutDown = true;
    this.#freePrefix();
  }

  #checkOpen(): void {
    if (this.#isShutDown)
      throw new QuorateError('closing', `the limiter "${this.prefix}" is shut down`);
  }

  /**
   * Keys come from requests, so one that is not a valid store name is hashed. Rejecting it would
   * fail the request, or let it escape its limit.
   */
  #nameOf(key: string): string {
    return fittedName(this.prefix + key, new NodeCrypto());
  }

  /** The library only logs an error from `init()`, so each request checks again. */
  #localLimit(): LocalLimit {
    const { limit, skipFailedRequests, skipSuccessfulRequests } = Object(this.#settings);
    if (skipFailedRequests) throw notLocal('`skipFailedRequests`');
    if (skipSuccessfulRequests) throw notLocal('`skipSuccessfulRequests`');
    // Releases before 7 call it `max`.
    const points = Number(limit ?? Object(this.#settings).max);
    if (Number.isNaN(points)) throw notLocal('a `limit` that is not a number');
    return { points, windowMs: Number(this.#windowMs) };
  }

  /** The library applies the limit itself, so hits above it must be counted too. */
  async #count(key: string, cost: number): Promise<ClientHits> {
    this.#checkOpen();
    if (this.#local) {
      const { hits, resetAt } = await this.#local.add(key, this.#localLimit(), cost);
      return { totalHits: hits, resetTime: resetAt };
    }
    const limit = { ...this.#call, points: Number.POSITIVE_INFINITY, perMs: this.#windowMs, cost };
    const { used, resetAt } = await this.#store.limit(this.#nameOf(key), limit);
    return { totalHits: used, resetTime: resetAt };
  }
}

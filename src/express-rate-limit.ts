/** `quorate/express-rate-limit`: limits that hold for all instances of a service together. */
import { checkOptions } from './base/known-options.ts';
import { callOptionsOf } from './store/adapters/options.ts';
import type { CallOptions } from './store/runtime/options.ts';
import type { Store } from './store/store.ts';

/** How a {@link RateLimitStore} is made. */
export interface RateLimitStoreOptions {
  /** Keeps the limits of one limiter apart from those of others. Default `rate/`. */
  readonly prefix?: string;
  /** How long each store call may take, for example without a quorum. Default: the store's `timeoutMs`. */
  readonly timeoutMs?: number;
}

/** What a client has used, and until when that counts. */
export interface ClientHits {
  readonly totalHits: number;
  readonly resetTime: Date;
}

const windowMsDefault = 60_000;

/**
 * A store for express-rate-limit: each request is counted once, on whichever instance it comes in. Limiters
 * with different windows need a `prefix` each.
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
  /** For the library, which warns where a request is counted twice. */
  readonly prefix: string;
  /** The hits are not this instance's alone. */
  readonly localKeys = false;
  readonly #store: Store;
  readonly #call: CallOptions;
  #windowMs = windowMsDefault;

  /** @param store stays yours */
  constructor(store: Store, options: RateLimitStoreOptions = {}) {
    checkOptions(options, { prefix: true, timeoutMs: true });
    const { prefix = 'rate/' } = options;
    this.#store = store;
    this.#call = callOptionsOf(options);
    this.prefix = prefix;
  }

  /** Called by the library with its options. */
  init({ windowMs }: { readonly windowMs: number }): void {
    this.#windowMs = windowMs;
  }

  /** What a client has used, without counting this. */
  get(key: string): Promise<ClientHits> {
    return this.#count(key, 0);
  }

  /** Counts a request. */
  increment(key: string): Promise<ClientHits> {
    return this.#count(key, 1);
  }

  /** Takes one back, for requests that shall not count. */
  async decrement(key: string): Promise<void> {
    await this.#count(key, -1);
  }

  /** Forgets what a client has used. */
  resetKey(key: string): Promise<void> {
    return this.#store.resetLimit(this.prefix + key, this.#call);
  }

  /** The library compares with its limit, and wants to know of those beyond it, too. */
  async #count(key: string, cost: number): Promise<ClientHits> {
    const limit = { ...this.#call, points: Number.POSITIVE_INFINITY, perMs: this.#windowMs, cost };
    const { used, resetAt } = await this.#store.limit(this.prefix + key, limit);
    return { totalHits: used, resetTime: resetAt };
  }
}

/** A store for `@fastify/rate-limit` that all instances of a service share. */

import { readOptions } from '../../base/known-options.ts';
import { NodeCrypto } from '../../platform/crypto/node-crypto.ts';
import type { HitCount } from '../../primitives/hit-count.ts';
import type { LimiterTuning } from '../../store/local/limiter.ts';
import type { Store } from '../../store/store.ts';
import { claimDefaultPrefix } from '../default-prefix.ts';
import { HitCounts, type Penalty } from '../hit-counts.ts';
import { LocalHits, limitOptionNames, localTuningOf, notLocal } from '../local-hits.ts';

/** Options of {@link rateLimitStore}. */
export interface FastifyStoreOptions extends LimiterTuning {
  /** The key prefix, which separates this registration of the plugin from others. Default `fastify/`, for one registration on a store. */
  readonly prefix?: string;
  /** How long each store call may take, for example without a quorum. Default: the store's `timeoutMs`. */
  readonly timeoutMs?: number;
  /**
   * Decides in this process, as `store.limiter()` does, and may admit slightly more than the limit.
   * It excludes refunds, `ban`, `continueExceeding`, `exponentialBackoff` and a function as `timeWindow`. Default false.
   */
  readonly local?: boolean;
}

/** Receives a client's hit count, and the milliseconds until it resets. */
export type HitsCallback = (error: Error | null, result?: { current: number; ttl: number }) => void;

/** The methods that `@fastify/rate-limit` calls. */
export interface FastifyStore {
  incr(key: string, callback: HitsCallback, timeWindow: number, max: number): void;
  read(key: string, callback: HitsCallback): void;
  decr(key: string, callback: HitsCallback): void;
  child(routeOptions: object): FastifyStore;
}

/** The options that the plugin passes for itself, a route or a limiter. */
interface LimiterOptions {
  readonly continueExceeding?: boolean;
  readonly exponentialBackoff?: boolean;
  readonly ban?: number;
  readonly max?: unknown;
  readonly timeWindow?: unknown;
  readonly routeInfo?: { readonly method?: string | readonly string[]; readonly url?: string };
}

/**
 * Creates the class to pass as the `store` option of `@fastify/rate-limit` 10 and later. Each route
 * with its own limit has its own counts.
 *
 * @param store the backing store, which the caller must close
 * @throws QuorateError `invalid-config`, also for a store's second registration without a `prefix`
 *
 * @example
 * ```ts
 * import { rateLimitStore } from 'quorate/fastify-rate-limit';
 * import { memoryStore } from 'quorate/store';
 *
 * const options = { max: 100, timeWindow: 60_000, store: rateLimitStore(memoryStore()) };
 * ```
 */
export function rateLimitStore(
  store: Store,
  options: FastifyStoreOptions = {},
): new (
  pluginOptions: object,
) => FastifyStore {
  options = readOptions(options, limitOptionNames);
  const prefix = options.prefix ?? 'fastify/';
  const tuning = localTuningOf(options);
  const Limiter = tuning
    ? localStore(new LocalHits(store, prefix, tuning, new NodeCrypto()))
    : exactStore(new HitCounts(store, prefix, options, new NodeCrypto()));
  const claim = () => claimDefaultPrefix(store, '@fastify/rate-limit', options);
  claim();
  let registrations = 0;
  // Each registration of the plugin constructs the class once.
  return class extends Limiter {
    constructor(pluginOptions: object) {
      super(pluginOptions, new Scopes());
      if (registrations++ > 0) claim();
    }
  };
}

type LimiterClass = new (limiter: LimiterOptions, scopes: Scopes) => FastifyStore;

function exactStore(counts: HitCounts): LimiterClass {
  return class Limiter implements FastifyStore {
    readonly #scopes: Scopes;
    readonly #scope: string;
    readonly #penalizes: Penalty['on'] | undefined;

    constructor(limiter: LimiterOptions, scopes: Scopes) {
      this.#scopes = scopes;
      this.#scope = scopes.add(limiter);
      if (limiter.continueExceeding) this.#penalizes = 'each';
      else if (limiter.exponentialBackoff) this.#penalizes = 'doubling';
    }

    incr(key: string, callback: HitsCallback, windowMs: number, points: number): void {
      this.#scopes.endSetup();
      const on = this.#penalizes;
      // `points` is whatever the application's `max` function returned, which may be a string.
      const penalty = on && { points: Number(points), blockMs: windowMs, on };
      settle(counts.run('add', this.#scope + key, { windowMs, penalty }), callback);
    }

    read(key: string, callback: HitsCallback): void {
      settle(counts.run('read', this.#scope + key), callback);
    }

    decr(key: string, callback: HitsCallback): void {
      settle(counts.run('refund', this.#scope + key), callback);
    }

    child(routeOptions: object): FastifyStore {
      return new Limiter(routeOptions, this.#scopes);
    }
  };
}

function localStore(counts: LocalHits): LimiterClass {
  return class LocalLimiter implements FastifyStore {
    readonly #scopes: Scopes;
    readonly #scope: string;
    readonly #windowMs: number;

    constructor(limiter: LimiterOptions, scopes: Scopes) {
      if (limiter.continueExceeding) throw notLocal('`continueExceeding`');
      if (limiter.exponentialBackoff) throw notLocal('`exponentialBackoff`');
      // Other processes do not learn of denied requests.
      if (Number(limiter.ban) > 0) throw notLocal('`ban`');
      if (typeof limiter.timeWindow === 'function') throw notLocal('a function as `timeWindow`');
      this.#scopes = scopes;
      this.#scope = scopes.add(limiter);
      this.#windowMs = Number(limiter.timeWindow);
    }

    incr(key: string, callback: HitsCallback, windowMs: number, max: number): void {
      this.#scopes.endSetup();
      settle(this.#add(key, windowMs, Number(max), 1), callback);
    }

    read(key: string, callback: HitsCallback, windowMs = this.#windowMs): void {
      settle(this.#add(key, windowMs, 0, 0), callback);
    }

    decr(_key: string, callback: HitsCallback): void {
      callback(notLocal('refunds'));
    }

    child(routeOptions: object): FastifyStore {
      return new LocalLimiter(routeOptions, this.#scopes);
    }

    async #add(key: string, windowMs: number, points: number, cost: number): Promise<HitCount> {
      const { hits, leftMs } = await counts.add(this.#scope + key, { points, windowMs }, cost);
      return [hits, leftMs];
    }
  };
}

/** Numbers the limiters of one registration that have the same scope, so that each has its own counts. */
class Scopes {
  #counts: Map<string, number> | undefined = new Map();

  add(limiter: LimiterOptions): string {
    const scope = scopeOf(limiter);
    const count = (this.#counts?.get(scope) ?? 0) + 1;
    this.#counts?.set(scope, count);
    return count === 1 ? scope : `${count}:${scope}`;
  }

  /** A limiter that is created for each request must get no number, or it would never limit. */
  endSetup(): void {
    this.#counts = undefined;
  }
}

/**
 * A limiter's key prefix, the same on every instance: `*` for the global limiter, otherwise its
 * route, or its limit if it has no route.
 */
function scopeOf({ routeInfo, max, timeWindow }: LimiterOptions): string {
  if (routeInfo === undefined) return '* ';
  if (routeInfo.url !== undefined) return `${routeInfo.method}${routeInfo.url} `;
  return `${[max, timeWindow].map((value) => (typeof value === 'number' ? value : '?')).join('/')} `;
}

function settle(counted: Promise<HitCount | null>, callback: HitsCallback): void {
  counted.then(
    (count) => callback(null, { current: count?.[0] ?? 0, ttl: count?.[1] ?? 0 }),
    (error: Error) => callback(error),
  );
}

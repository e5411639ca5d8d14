/** A limiter whose points all instances of a service share. */

import { durationMsMax } from '../../base/check-number.ts';
import { wrongValue } from '../../base/known-options.ts';
import { NodeCrypto } from '../../platform/crypto/node-crypto.ts';
import type { HitCount } from '../../primitives/hit-count.ts';
import { type LimiterTuning, tuningNames } from '../../store/local/limiter.ts';
import type { Store } from '../../store/store.ts';
import { claimDefaultPrefix } from '../default-prefix.ts';
import { HitCounts } from '../hit-counts.ts';
import { LocalHits, localTuningOf, notLocal } from '../local-hits.ts';
import { readOwnOptions } from '../options.ts';

/** The exports of `rate-limiter-flexible` that {@link rateLimiter} needs. */
export interface FlexibleLibrary {
  readonly RateLimiterRedis: new (options: never) => object;
  readonly RateLimiterRes: new (
    remainingPoints: number,
    msBeforeNext: number,
    consumedPoints: number,
    isFirstInDuration: boolean,
  ) => object;
}

/** The library's options for a limiter with a store, without `storeClient`. */
export type FlexibleOptions<Library extends FlexibleLibrary> = Omit<
  ConstructorParameters<Library['RateLimiterRedis']>[0],
  'storeClient'
> &
  LimiterTuning & {
    /** How long each store call may take, for example without a quorum. Default: the store's `timeoutMs`. */
    readonly timeoutMs?: number;
    /**
     * Decides in this process, as `store.limiter()` does, and may admit slightly more than the limit.
     * It excludes blocks, penalties, rewards, `set()`, `delete()` and a `duration` of 0. Default false.
     */
    readonly local?: boolean;
  };

/** The options as the library has normalized them. */
interface Settings {
  readonly points: number;
  readonly duration: number;
  readonly keyPrefix: string;
  readonly blockDuration: number;
  readonly inMemoryBlockOnConsumed: number;
}

/**
 * Creates a limiter with the methods and options of `RateLimiterRedis`, such as `blockDuration` and
 * `insuranceLimiter`. Pass in the library, because limiters must extend its classes.
 *
 * @param library the result of `import * as flexible from 'rate-limiter-flexible'`
 * @param store the backing store, which the caller must close
 * @throws QuorateError `invalid-config`, also for a store's second limiter without a `keyPrefix`
 */
export function rateLimiter<Library extends FlexibleLibrary>(
  library: Library,
  store: Store,
  options: FlexibleOptions<Library>,
): InstanceType<Library['RateLimiterRedis']> {
  if (typeof library?.RateLimiterRedis !== 'function')
    throw wrongValue('library', library, 'the exports of rate-limiter-flexible');
  options = readOwnOptions(options, { ...tuningNames, timeoutMs: 'number', local: 'boolean' });
  // The library exports no base class for stores, but its own stores extend one.
  const StoreLimiter: new (options: object) => Settings = Object.getPrototypeOf(
    library.RateLimiterRedis,
  );
  const counts = new HitCounts(store, 'flexible/', options, new NodeCrypto());

  class RateLimiterQuorate extends StoreLimiter {
    /** A duration of 0 means that the points never expire. */
    _upsert(key: string, points: number | string, durationMs: number, replaces = false) {
      const change = {
        hits: Number(points),
        windowMs: durationMs > 0 ? durationMs : durationMsMax,
      };
      return counts.run(replaces ? 'set' : 'add', key, change);
    }

    _get(key: string): Promise<HitCount | null> {
      return counts.run('read', key);
    }

    async _delete(key: string): Promise<boolean> {
      return (await counts.run('delete', key)) !== null;
    }

    _getRateLimiterRes(_key: string, changedPoints: number, [consumed, leftMs]: HitCount): object {
      const remaining = Math.max(this.points - consumed, 0);
      const msBeforeNext = leftMs > durationMsMax / 2 ? -1 : leftMs;
      const isFirst = consumed === Number(changedPoints);
      return new library.RateLimiterRes(remaining, msBeforeNext, consumed, isFirst);
    }
  }
  const limiter = new RateLimiterQuorate(options);
  const tuning = localTuningOf(options);
  if (tuning) Object.assign(limiter, localMethods(store, limiter, tuning));
  claimDefaultPrefix(store, 'rate-limiter-flexible', options, 'keyPrefix');
  return limiter as InstanceType<Library['RateLimiterRedis']>;
}

function localMethods(store: Store, settings: Settings, tuning: LimiterTuning): object {
  if (settings.blockDuration > 0) throw notLocal('`blockDuration`');
  if (!(settings.duration > 0)) throw notLocal('a `duration` of 0');
  // Other processes do not learn of denied calls.
  if (settings.inMemoryBlockOnConsumed > settings.points + 1)
    throw notLocal('an `inMemoryBlockOnConsumed` above `points` + 1');
  const counts = new LocalHits(store, `flexible/${settings.keyPrefix}`, tuning, new NodeCrypto());
  const add = async (key: string, cost: number | string, windowMs: number): Promise<HitCount> => {
    const limit = { points: Math.max(0, settings.points), windowMs };
    const { hits, leftMs } = await counts.add(key, limit, Number(cost));
    return [hits, leftMs];
  };
  // The public methods are replaced, because an `insuranceLimiter` would hide the errors of inner ones.
  const unsupported = ['penalty', 'reward', 'block', 'set', 'delete'].map((name) => [
    name,
    () => Promise.reject(notLocal(`${name}()`)),
  ]);
  return {
    ...Object.fromEntries(unsupported),
    _upsert: add,
    _get: async (key: string) => {
      const count = await add(key, 0, settings.duration * 1000);
      return count[0] === 0 ? null : count;
    },
  };
}

/** A cache with `get` and `set` for all processes, whose keys and values stay in their memory. */

import { checkInteger, checkNumber, durationMsMax } from '../../base/check-number.ts';
import { QuorateError } from '../../base/errors.ts';
import { type NamesOf, readNumber, readOptions } from '../../base/known-options.ts';
import { warnOnce } from '../../base/warnings.ts';
import { decoded, encodeValue, type Format, type FormatLike, formatOf } from '../keys/formats.ts';
import type { Invalidation } from '../local/cache.ts';
import type { Core } from '../runtime/core.ts';
import { type CallOptions, callOptionNames, noOptions } from '../runtime/options.ts';
import type { CacheState } from './cache-state.ts';
import { countersRange } from './layout.ts';
import { openCache } from './open-caches.ts';

/** Options of `sharedCache()`. */
export interface SharedCacheOptions {
  /** The memory for values, keys and tags in each process. Default 32 MiB. */
  readonly bytesMax?: number | undefined;
  /** How long `get()` waits for the cluster and the value's writer before it misses. Default 250. */
  readonly waitMs?: number | undefined;
  /**
   * How many counters the keys and tags share, from 8 to 2^24. Keys with the same counter evict each other.
   * Only the process that creates the cache sets it. Default 2^18.
   */
  readonly counters?: number | undefined;
}

/** Options of a shared cache's `set()`. */
export interface SharedCacheSetOptions extends CallOptions {
  /** How long the value is returned. With 0 or less, the key is deleted. Default: until it is evicted. */
  readonly ttlMs?: number | undefined;
  /** Invalidating any of these removes the value. Default: none. */
  readonly tags?: readonly string[] | undefined;
}

const optionNames: NamesOf<SharedCacheOptions> = {
  bytesMax: 'number',
  waitMs: 'number',
  counters: 'number',
};
const setOptionNames: NamesOf<SharedCacheSetOptions> = {
  ...callOptionNames,
  ttlMs: readNumber,
  tags: 'list',
};
const invalidationNames: NamesOf<Invalidation> = { keys: 'list', tags: 'list' };

/** A cache shared by all processes. A replaced or deleted value never returns, but any value may be missing. */
export class SharedCache<Value, Given = Value> {
  /** The name given to `store.sharedCache()`. */
  readonly name: string;
  readonly #core: Core;
  readonly #format: Format<Value, Given>;
  readonly #state: CacheState;

  /** Use `Store.sharedCache`. */
  constructor(
    core: Core,
    name: string,
    format: FormatLike<Value, Given>,
    options: SharedCacheOptions,
  ) {
    options = readOptions(options, optionNames);
    const { bytesMax, waitMs, counters } = options;
    checkInteger('bytesMax', bytesMax, 1);
    checkNumber('waitMs', waitMs, { min: 1, max: durationMsMax });
    checkInteger('counters', counters, countersRange.min, countersRange.max);
    this.name = name;
    this.#core = core;
    this.#format = formatOf(format);
    this.#state = openCache(core, name, { bytesMax, waitMs, counters });
  }

  /**
   * Returns the latest acknowledged value, one that is being set, or undefined. An outage, a slow peer or a
   * value that does not match the format is a miss, within `waitMs`.
   *
   * @throws QuorateError `native-store-required` on plain etcd
   */
  async get(key: string): Promise<Value | undefined> {
    checkKey(key);
    return this.#state.get(key, this.#decode);
  }

  /**
   * Replaces the key's value in all processes. If the value exceeds 8 MiB or `bytesMax`, or the store is full,
   * it only removes the old one. If it rejects, the old value is removed once the store accepts writes.
   *
   * @throws QuorateError `unsupported-value`, `invalid-input`, `store-overloaded` beyond 10,000 pending writes,
   *   `native-store-required`, `access-denied`, `timeout`, `aborted`, `closing`
   */
  async set(key: string, value: Given, options: SharedCacheSetOptions = noOptions): Promise<void> {
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    if (typeof options === 'string') throw wrongType('options', options, 'an object');
    options = readOptions(options, setOptionNames);
    checkKey(key);
    const { ttlMs = durationMsMax } = options;
    checkNumber('ttlMs', ttlMs, { min: Number.NEGATIVE_INFINITY });
    const tags = [...new Set(textsOf('tags', options.tags))];
    const expiresAtMs = this.#core.clock.wallMs() + Math.min(ttlMs, durationMsMax);
    return this.#state.set({ key, tags, expiresAtMs }, encodeValue(this.#format, value), options);
  }

  /** Removes the key's value from all processes. @throws QuorateError like {@link SharedCache.set} */
  async delete(key: string, options: CallOptions = noOptions): Promise<void> {
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    options = readOptions(options, callOptionNames);
    checkKey(key);
    return this.#state.delete(key, options);
  }

  /** Removes values by key or tag from all processes. @throws QuorateError like {@link SharedCache.set} */
  async invalidate(which: Invalidation, options: CallOptions = noOptions): Promise<void> {
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    if (typeof which !== 'object') throw wrongType('the argument', which, '{ keys, tags }');
    // An ignored `key` or `tag` would leave stale values.
    which = readOptions(which, invalidationNames);
    options = readOptions(options, callOptionNames);
    const keys = textsOf('keys', which.keys);
    const tags = textsOf('tags', which.tags);
    if (keys.length + tags.length > 0) await this.#state.invalidate(keys, tags, options);
  }

  /**
   * Removes all values, and then frees the space of the counters. Values that are set meanwhile may be
   * removed too.
   *
   * @param options `timeoutMs` limits each request. Freeing takes one for 500 counters.
   * @throws QuorateError like {@link SharedCache.set}
   */
  async clear(options: CallOptions = noOptions): Promise<void> {
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    options = readOptions(options, callOptionNames);
    return this.#state.clear(options);
  }

  /** @internal Like `delete()`, and returns the value that a `get()` found just before. */
  async take(key: string, options: CallOptions): Promise<Value | undefined> {
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    const found = this.get(key);
    await this.#state.delete(key, options, found);
    return found;
  }

  /** @internal For adapters, which store values of their own. */
  withFormat<Other>(format: Format<Other>): SharedCache<Other> {
    return new SharedCache(this.#core, this.name, format, {});
  }

  /** The error is not logged, because it may quote the value. */
  readonly #decode = (value: Uint8Array): Promise<Value | undefined> =>
    decoded(this.#format, '', value).catch(() => {
      const text = `a value of the shared cache ${JSON.stringify(this.name)} does not match its format, and counts as a miss`;
      warnOnce(text, this.#core.logger);
      return undefined;
    });
}

function checkKey(key: unknown): void {
  if (typeof key !== 'string') throw wrongType('the key', key, 'a string');
}

/** Returns a copy, which the caller cannot change while its write waits. */
function textsOf(name: string, given: readonly string[] | undefined): string[] {
  if (!Array.isArray(given ?? [])) throw wrongType(name, given, 'a list');
  return Array.from(given ?? [], (each) => {
    if (typeof each !== 'string') throw wrongType(`one of the ${name}`, each, 'a string');
    return each;
  });
}

/** Quotes no key or tag, because errors are logged, and a queue stores those of its handlers. */
function wrongType(name: string, value: unknown, wanted: string): QuorateError {
  const text = `${name} must be ${wanted}, but has the type ${value === null ? 'null' : typeof value}`;
  return new QuorateError('invalid-config', text, { details: { setting: name } });
}

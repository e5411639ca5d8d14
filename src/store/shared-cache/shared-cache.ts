/** A cache with `get` and `set` for all processes, whose keys and values stay in their memory. */

import { checkInteger, checkNumber, durationMsMax } from '../../base/check-number.ts';
import { QuorateError } from '../../base/errors.ts';
import { type NamesOf, readNumber, readOptions } from '../../base/known-options.ts';
import { warnOnce } from '../../base/warnings.ts';
import { countersRange } from '../../primitives/cache-rules.ts';
import { aborted } from '../backends/calls/deadline.ts';
import type { Invalidation } from '../local/cache.ts';
import type { Core } from '../runtime/core.ts';
import { type CallOptions, callOptionNames, noOptions } from '../runtime/options.ts';
import {
  decoded,
  decodeKeyValue,
  encodeValue,
  type Format,
  type FormatLike,
  formatOf,
} from '../values/formats.ts';
import { type CacheState, deletion, noTags } from './cache-state.ts';
import type { Found } from './key-counters.ts';
import { openCache } from './open-caches.ts';

/** Options of `sharedCache()`. */
export interface SharedCacheOptions {
  /** The memory for values, keys and tags in each process. Default 32 MiB. */
  readonly bytesMax?: number | undefined;
  /** How long `get()` waits for the cluster and the value's writer before it misses. Default 250. */
  readonly waitMs?: number | undefined;
  /**
   * The most keys that the cache holds, from 8 to 2^24. Beyond that, expired keys go first, and then the oldest.
   * Only the process that creates the cache sets it. Default 2^18.
   */
  readonly counters?: number | undefined;
  /**
   * Serves repeated gets without a round trip, under a lease of 200 ms that writers wait for. It trusts clocks: a
   * pause of the machine that stops both of them can serve an old value for one lease. Default false.
   */
  readonly readLeases?: boolean | undefined;
}

/** Options of a shared cache's `set()`. */
export interface SharedCacheSetOptions extends CallOptions {
  /** How long the value is returned. With 0 or less, the key is deleted. Default: until it is evicted. */
  readonly ttlMs?: number | undefined;
  /** Invalidating any of these removes the value. Default: none. */
  readonly tags?: readonly string[] | undefined;
}

/** Options of a shared cache's `getOrSet()`. */
export interface SharedCacheLoadOptions {
  /** How long the loaded value is returned. Default: until it is evicted. */
  readonly ttlMs?: number | undefined;
  /** Invalidating any of these removes the loaded value. Default: none. */
  readonly tags?: readonly string[] | undefined;
  /** Ends this call's wait with code `aborted`. Default: none. */
  readonly signal?: AbortSignal | undefined;
}

/** An entry for a shared cache's `setMany()`. */
export interface SharedCacheEntry<Value> {
  /** Its key in the cache. */
  readonly key: string;
  /** What a `get()` of the key returns. */
  readonly value: Value;
  /** As for `set()`. Default: the call's. */
  readonly ttlMs?: number | undefined;
  /** As for `set()`. Default: the call's. */
  readonly tags?: readonly string[] | undefined;
}

const ignore = (): void => {};
const optionNames: NamesOf<SharedCacheOptions> = {
  bytesMax: 'number',
  waitMs: 'number',
  counters: 'number',
  readLeases: 'boolean',
};
const loadOptionNames: NamesOf<SharedCacheLoadOptions> = {
  ttlMs: readNumber,
  tags: 'list',
  signal: 'signal',
};
const entryNames = { key: true, value: true, ttlMs: readNumber, tags: 'list' };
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
  #aliasesOf: ((key: string) => string[]) | undefined;

  /** Use `Store.sharedCache`. */
  constructor(
    core: Core,
    name: string,
    format: FormatLike<Value, Given>,
    options: SharedCacheOptions,
  ) {
    options = readOptions(options, optionNames);
    const { bytesMax, waitMs, counters, readLeases } = options;
    checkInteger('bytesMax', bytesMax, 1);
    checkNumber('waitMs', waitMs, { min: 1, max: durationMsMax });
    checkInteger('counters', counters, countersRange.min, countersRange.max);
    this.name = name;
    this.#core = core;
    this.#format = formatOf(format);
    this.#state = openCache(core, name, { bytesMax, waitMs, counters, readLeases });
  }

  /**
   * Returns the latest acknowledged value, one that is being set, or undefined. An outage, a slow peer or a
   * value that does not match the format is a miss, within `waitMs`.
   *
   * @throws QuorateError `native-store-required` on plain etcd
   */
  async get(key: string): Promise<Value | undefined> {
    checkKey(key);
    const value = this.#find(key);
    return this.#counted(value instanceof Promise ? await value : value);
  }

  /** @internal Like `get()`, but a hit under a lease needs no promise, which costs an adapter as much as the hit. */
  getSoon(key: string): Value | undefined | Promise<Value | undefined> {
    const value = this.#find(key);
    return value instanceof Promise
      ? value.then((each) => this.#counted(each))
      : this.#counted(value);
  }

  /**
   * Like `get()`, for any number of keys. It stops waiting after twice `waitMs` without a response.
   *
   * @returns the values in the order of the keys
   * @throws QuorateError `native-store-required` on plain etcd
   */
  async getMany(keys: readonly string[]): Promise<(Value | undefined)[]> {
    const values = await this.#state.read(textsOf('keys', listOf('keys', keys)), this.#decode);
    return values.map((value) => this.#counted(value));
  }

  /**
   * Returns the cached value, or calls `load` and caches its result, unless that is `undefined` or the key or
   * a tag was written meanwhile. A process's callers share a load, but never one that began before an
   * acknowledged write. A hit also answers the earlier callers that wait for a load.
   * In an outage, it loads after `waitMs`, and stores nothing.
   *
   * @param load its signal fires when no caller is left. If it has taken the signal, its result is then dropped.
   * @throws the loader's error, or QuorateError `aborted`, `closing`, `unsupported-value`, `invalid-input`,
   *   `native-store-required`
   */
  async getOrSet(
    key: string,
    load: (context: { readonly signal: AbortSignal }) => Given | Promise<Given>,
    options: SharedCacheLoadOptions = noOptions,
  ): Promise<Value> {
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    if (typeof options === 'string') throw wrongType('options', options, 'an object');
    options = readOptions(options, loadOptionNames);
    checkKey(key);
    if (typeof load !== 'function') throw wrongType('the loader', load, 'a function');
    const { signal } = options;
    const { ttlMs, tags } = lifetimeOf(options);
    if (signal?.aborted) throw aborted(signal.reason);
    const leased = this.#state.leased(key);
    if (leased) this.#state.loads.shareHit(key, leased);
    const hit = leased && (await this.#decode(leased));
    if (hit !== undefined) return this.#counted(hit);
    const found = await this.#state.loads.getOrLoad({
      key,
      signal,
      ttlMs,
      tags,
      read: (decode, onFound) => this.#read(key, decode, tags, onFound),
      decode: this.#decode,
      load: async (context) => {
        const value = await load(context);
        return value === undefined ? undefined : encodeValue(this.#format, value);
      },
    });
    this.#counted(found.hit);
    // The error of a failed decoding must not name the key.
    return (found.loaded ? decoded(this.#format, '', found.loaded) : found.hit) as Value;
  }

  /**
   * Replaces the key's value in all processes. If the value exceeds 8 MiB or `bytesMax`, or the store is full,
   * it only removes the old one. If it times out or is overloaded, the old value is removed once the store accepts writes.
   *
   * @throws QuorateError `unsupported-value`, `invalid-input`, `store-overloaded`,
   *   `native-store-required`, `access-denied`, `timeout`, `aborted`, `closing`
   */
  async set(key: string, value: Given, options: SharedCacheSetOptions = noOptions): Promise<void> {
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    if (typeof options === 'string') throw wrongType('options', options, 'an object');
    options = readOptions(options, setOptionNames);
    return this.#write([{ key, value, ttlMs: options.ttlMs, tags: options.tags }], options);
  }

  /**
   * Like `set()`, for any number of values. They apply in order, but not atomically.
   *
   * @param options `ttlMs` and `tags` are the entries' defaults. `timeoutMs` limits each 250 entries.
   * @throws QuorateError like {@link SharedCache.set}
   */
  async setMany(
    entries: readonly SharedCacheEntry<Given>[],
    options: SharedCacheSetOptions = noOptions,
  ): Promise<void> {
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    if (typeof options === 'string') throw wrongType('options', options, 'an object');
    options = readOptions(options, setOptionNames);
    const checked = Array.from(listOf('entries', entries), (entry) => {
      if (typeof entry !== 'object') throw wrongType('an entry', entry, '{ key, value }');
      const { key, value, ttlMs, tags } = readOptions(entry, entryNames);
      return { key, value, ttlMs: ttlMs ?? options.ttlMs, tags: tags ?? options.tags };
    });
    return this.#write(checked, options);
  }

  /** Removes the key's value from all processes. @throws QuorateError like {@link SharedCache.set} */
  async delete(key: string, options: CallOptions = noOptions): Promise<void> {
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    options = readOptions(options, callOptionNames);
    checkKey(key);
    return this.#state.write([deletion(key)], options);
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
    await this.#state.invalidate(keys, tags, options);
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

  /** @internal Deletes keys with their aliases, and returns the values that a `getMany()` found just before. */
  async take(keys: readonly string[], options: CallOptions): Promise<(Value | undefined)[]> {
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    const found = this.getMany(keys);
    const read = found.then(ignore, ignore);
    const items = keys.map((key) => ({ ...deletion(key, read), aliases: this.#aliasesOf?.(key) }));
    await this.#state.write(items, options);
    return found;
  }

  /**
   * @internal For adapters, which store values of their own.
   * @param aliasesOf the keys that a write of a key deletes
   */
  withFormat<Other>(
    format: Format<Other>,
    aliasesOf?: (key: string) => string[],
  ): SharedCache<Other> {
    const cache = new SharedCache(this.#core, this.name, format, {});
    cache.#aliasesOf = aliasesOf;
    return cache;
  }

  #find(key: string): Value | undefined | Promise<Value | undefined> {
    const leased = this.#state.leased(key);
    return leased ? this.#decode(leased) : this.#read(key);
  }

  async #read(
    key: string,
    decode = this.#decode,
    tags?: readonly string[],
    onFound?: (found: Found) => void,
  ): Promise<Value | undefined> {
    return (await this.#state.read([key], decode, tags, onFound))[0];
  }

  #counted<Found>(value: Found): Found {
    if (value === undefined) this.#state.misses++;
    else this.#state.hits++;
    return value;
  }

  /** Invalid input throws before anything is written. */
  #write(entries: readonly SharedCacheEntry<Given>[], options: CallOptions): Promise<void> {
    const nowMs = this.#core.clock.wallMs();
    const items = entries.map((entry) => {
      const { key } = entry;
      checkKey(key);
      const { ttlMs, tags } = lifetimeOf(entry);
      const value = encodeValue(this.#format, entry.value);
      // A later entry may throw, and then that error is the call's.
      if (!ArrayBuffer.isView(value)) value.catch(() => {});
      return { key, aliases: this.#aliasesOf?.(key), tags, expiresAtMs: nowMs + ttlMs, value };
    });
    return this.#state.write(items, options);
  }

  /** It never fails, and a built-in format costs no promise. */
  readonly #decode = (bytes: Uint8Array): Value | undefined | Promise<Value | undefined> => {
    try {
      const value = decodeKeyValue(this.#format, '', bytes, 0);
      return value instanceof Promise ? value.catch(this.#mismatch) : value;
    } catch {
      return this.#mismatch();
    }
  };

  /** The error is not logged, because it may quote the value. */
  readonly #mismatch = (): undefined => {
    const text = `a value of the shared cache ${JSON.stringify(this.name)} does not match its format, and counts as a miss`;
    warnOnce(text, this.#core.logger);
  };
}

function checkKey(key: unknown): void {
  if (typeof key !== 'string') throw wrongType('the key', key, 'a string');
}

function lifetimeOf({ ttlMs = durationMsMax, tags }: SharedCacheLoadOptions) {
  checkNumber('ttlMs', ttlMs, { min: Number.NEGATIVE_INFINITY });
  const own = tags === undefined ? noTags : [...new Set(textsOf('tags', tags))];
  return { ttlMs: Math.min(ttlMs, durationMsMax), tags: own };
}

function listOf<Item>(name: string, given: readonly Item[]): readonly Item[] {
  if (!Array.isArray(given)) throw wrongType(name, given, 'a list');
  return given;
}

/** Returns a copy, which the caller cannot change while its write waits. */
function textsOf(name: string, given: readonly string[] | undefined): string[] {
  return Array.from(listOf(name, given ?? []), (each) => {
    if (typeof each !== 'string') throw wrongType(`one of the ${name}`, each, 'a string');
    return each;
  });
}

/** Quotes no key or tag, because errors are logged, and a queue stores those of its handlers. */
function wrongType(name: string, value: unknown, wanted: string): QuorateError {
  const text = `${name} must be ${wanted}, but has the type ${value === null ? 'null' : typeof value}`;
  return new QuorateError('invalid-config', text, { details: { setting: name } });
}

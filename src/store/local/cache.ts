/** A cache whose values stay in each process. Only invalidations are replicated. */

import { checkInteger, checkNumber, durationMsMax } from '../../base/check-number.ts';
import { QuorateError } from '../../base/errors.ts';
import { type NamesOf, readOptions, wrongValue } from '../../base/known-options.ts';
import { aborted, storeClosed } from '../backends/calls/deadline.ts';
import type { Core } from '../runtime/core.ts';
import { type CallOptions, callOptionNames, noOptions } from '../runtime/options.ts';
import { decoded, encodeValue, type Format, type FormatLike, formatOf } from '../values/formats.ts';
import { CachedValues } from './cached-values.ts';
import { localStateOf } from './local-state.ts';
import { bytesMaxDefault, checkGiven, checkStaleMs } from './options.ts';

/** Options of `cache()`. */
export interface CacheOptions {
  /** How long a value is used. Only this covers a process that crashes before it invalidates. */
  readonly ttlMs: number;
  /** The longest that another process's invalidation may stay unseen. 0 caches nothing. */
  readonly staleMs: number;
  /** The memory for values, keys and tags in each process. Default 32 MiB. */
  readonly bytesMax?: number | undefined;
}

/** Options of `getOrSet()`. */
export interface GetOrSetOptions {
  /** Invalidating any of these removes the loaded value. Default: none. */
  readonly tags?: readonly string[] | undefined;
  /** Ends this call's wait with code `aborted`. Default: none. */
  readonly signal?: AbortSignal | undefined;
}

/** What `invalidate()` removes. */
export interface Invalidation {
  /** The values with these keys. Default: none. */
  readonly keys?: readonly string[] | undefined;
  /** The values with any of these tags. Default: none. */
  readonly tags?: readonly string[] | undefined;
}

const optionNames: NamesOf<CacheOptions> = {
  ttlMs: 'number',
  staleMs: 'number',
  bytesMax: 'number',
};
const getOptionNames: NamesOf<GetOrSetOptions> = { tags: 'list', signal: 'signal' };
const invalidationNames: NamesOf<Invalidation> = { keys: 'list', tags: 'list' };

/** Caches values in this process, and removes them from all processes on request. */
export class Cache<Value, Given = Value> {
  /** The name given to `store.cache()`. */
  readonly name: string;
  readonly #core: Core;
  readonly #format: Format<Value, Given>;
  readonly #values: CachedValues;

  /** Use `Store.cache`. */
  constructor(core: Core, name: string, format: FormatLike<Value, Given>, options: CacheOptions) {
    this.name = name;
    this.#core = core;
    this.#format = formatOf(format);
    this.#values = valuesOf(core, name, options);
  }

  /**
   * Returns a copy of the cached value, or calls `load`. Concurrent misses share one load, and an error or
   * `undefined` is not cached. It never waits for the cluster.
   *
   * @param load its signal fires when all its callers have aborted, or the store has closed
   * @throws the loader's error, or QuorateError `aborted`, `closing`, `unsupported-value`, `invalid-input`
   */
  async getOrSet(
    key: string,
    load: (context: { readonly signal: AbortSignal }) => Given | Promise<Given>,
    options: GetOrSetOptions = noOptions,
  ): Promise<Value> {
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    options = readOptions(options, getOptionNames);
    if (typeof key !== 'string') throw wrongValue('the key', key, 'a string');
    if (typeof load !== 'function') throw wrongValue('the loader', load, 'a function');
    const tags = textsOf('a tag', options.tags);
    if (options.signal?.aborted) throw aborted(options.signal.reason);
    if (this.#core.client.closed.aborted) throw storeClosed();
    const bytes =
      this.#values.get(key) ??
      (await this.#values.load(key, tags, options.signal ?? undefined, async (signal) => {
        const value = await load({ signal });
        return value === undefined ? undefined : encodeValue(this.#format, value);
      }));
    return bytes === undefined ? (undefined as Value) : decoded(this.#format, key, bytes);
  }

  /**
   * Removes values here at once, and in other processes within `staleMs`, normally within milliseconds. Call
   * it after changing their source. If it rejects, all processes are cleared once the store accepts writes.
   *
   * @throws QuorateError `timeout`, `aborted`, `closing`, `no-space`
   */
  async invalidate(which: Invalidation, options: CallOptions = noOptions): Promise<void> {
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    // An ignored `key` or `tag` would leave stale values.
    which = readOptions(which, invalidationNames);
    options = readOptions(options, callOptionNames);
    const keys = textsOf('a key', which.keys);
    const tags = textsOf('a tag', which.tags);
    if (keys.length + tags.length > 0) await this.#values.invalidate({ keys, tags }, options);
  }

  /** Like `invalidate()`, for all values. */
  async clear(options: CallOptions = noOptions): Promise<void> {
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    options = readOptions(options, callOptionNames);
    await this.#values.invalidate(undefined, options);
  }
}

function textsOf(name: string, texts: readonly string[] | undefined): readonly string[] {
  for (const text of texts ?? [])
    if (typeof text !== 'string') throw wrongValue(name, text, 'a string');
  return texts ?? [];
}

function valuesOf(core: Core, name: string, options: CacheOptions): CachedValues {
  options = readOptions(options, optionNames);
  const { ttlMs, staleMs, bytesMax = bytesMaxDefault } = options;
  checkGiven({ ttlMs });
  checkNumber('ttlMs', ttlMs, { min: 1, max: durationMsMax });
  checkStaleMs(staleMs);
  checkInteger('bytesMax', bytesMax, 1);
  const settings = { ttlMs, staleMs, bytesMax };
  const { caches, copies } = localStateOf(core);
  const known = caches.get(name);
  if (known === undefined) {
    const values = new CachedValues(core, name, settings);
    caches.set(name, values);
    copies.push(values);
    return values;
  }
  const first = JSON.stringify(known.settings);
  if (first === JSON.stringify(settings)) return known;
  const text = `the cache ${JSON.stringify(name)} is already open with ${first}: use the same options, or another name`;
  throw new QuorateError('invalid-config', text);
}

/** A Keyv adapter, for a cache shared by all instances of a service. */

import { QuorateError } from '../../base/errors.ts';
import { readNumber, readOptions } from '../../base/known-options.ts';
import type { Clock } from '../../ports/clock.ts';
import type { SharedCache } from '../../store/shared-cache/shared-cache.ts';
import type { Store } from '../../store/store.ts';
import { callOptionsOf } from '../options.ts';
import { TtlMap } from '../ttl-map.ts';
import { inParts, OrderedWrites } from './batches.ts';
import { type CachedKey, CachedKeyv } from './cached-keyv.ts';
import { beginningOf, placeOf, unprefixedMark } from './names.ts';
import { Namespaces } from './namespaces.ts';

/** Options of {@link KeyvStorage}. */
export interface KeyvStorageOptions {
  /**
   * Keeps the entries in this shared cache, whatever its format. They then reach no disk or bucket, can be
   * evicted, and cannot be iterated. Default: none, so they are keys of the store.
   */
  readonly cache?: SharedCache<unknown, never> | undefined;
  /** The key prefix. Default `keyv/`. */
  readonly prefix?: string;
  /** How long each store call may take, for example without a quorum. Default: the store's `timeoutMs`. */
  readonly timeoutMs?: number;
}

/** An entry for `setMany()`. */
export interface KeyvEntry {
  readonly key: string;
  readonly value: unknown;
  /** The TTL in milliseconds. Default: no expiry. */
  readonly ttl?: number | undefined;
}

/**
 * A storage adapter for Keyv 5 and later. Create one for each namespace, because Keyv assigns its
 * namespace to the adapter.
 *
 * @example
 * ```ts
 * import Keyv from 'keyv';
 * import { KeyvStorage } from 'quorate/keyv';
 * import { memoryStore } from 'quorate/store';
 *
 * const pages = new Keyv({ store: new KeyvStorage(memoryStore()), namespace: 'pages' });
 * await pages.set('start', '<h1>Hello</h1>', 60_000);
 * ```
 */
export class KeyvStorage {
  /** Set by Keyv 5. Keyv 6 sets it only if the property exists, which it does with `cache`. */
  declare namespace?: string | undefined;
  /** Keyv 5 enables iteration only for adapters whose `opts` name a dialect that it knows. */
  readonly opts = { dialect: 'etcd', url: '' };
  readonly #values: TtlMap<unknown>;
  readonly #cached: CachedKeyv | undefined;
  readonly #namespaces: Namespaces;
  readonly #clock: Clock;
  readonly #writes = new OrderedWrites();
  #isAttached = false;
  #capabilities: 'unread' | 'read' | 'attached' = 'unread';

  /** @param store the backing store; Keyv's `disconnect()` does not close it */
  constructor(store: Store, options: KeyvStorageOptions = {}) {
    options = readOptions(options, { cache: true, prefix: 'text', timeoutMs: 'number' });
    const { cache, prefix = 'keyv/' } = options;
    this.#values = new TtlMap(store, prefix, callOptionsOf(options));
    this.#namespaces = new Namespaces(store.core.logger);
    this.#clock = store.core.clock;
    if (cache === undefined) return;
    this.#cached = new CachedKeyv(cache, prefix, callOptionsOf(options));
    // Otherwise Keyv 6 would clear a namespace by iterating.
    Object.defineProperty(this, 'namespace', {
      enumerable: true,
      get: () => this.#namespaces.current,
      set: (namespace) => this.#namespaces.assign(namespace),
    });
  }

  /** @internal Only Keyv 6 reads it, before it calls `on()`. */
  get capabilities(): undefined {
    this.#capabilities = 'read';
    return undefined;
  }

  /** Required by Keyv. No events are emitted: an error rejects the call that caused it. */
  on(): this {
    this.#isAttached = true;
    if (this.#cached) this.#namespaces.attach(this.#capabilities === 'read');
    else this.#ofKeyv5.attach(false);
    if (this.#capabilities === 'read') this.#capabilities = 'attached';
    return this;
  }

  /** Returns the value, or undefined if the key is missing or expired. */
  async get<Value>(key: string): Promise<Value | undefined> {
    if (this.#cached) return this.#cached.get(this.#cachedKey(key)) as Value | undefined;
    const [place, ...older] = this.#placesOf(key);
    // For a namespace with a colon, first read the key that release 0.3 used. `set()` deletes it,
    // so if it exists, an instance still on 0.3 wrote it later, during a rollout.
    let value = this.namespace?.includes(':')
      ? await this.#values.getUnowned(older.shift()!)
      : undefined;
    if (value === undefined) value = await this.#values.get(place);
    for (const legacy of older)
      if (value === undefined) value = await this.#values.getUnowned(legacy);
    return value as Value | undefined;
  }

  /** The values in the order of the keys. */
  async getMany<Value>(keys: readonly string[]): Promise<(Value | undefined)[]> {
    if (!this.#cached) return inParts(keys, (key) => this.get<Value>(key));
    const values = await this.#cached.getMany(keys.map((key) => this.#cachedKey(key)));
    return values as (Value | undefined)[];
  }

  /** Writes a value. @param ttlMs the TTL. Default: no expiry. */
  async set(key: string, value: unknown, ttlMs?: number): Promise<boolean> {
    if (this.#cached) return (await this.setMany([{ key, value, ttl: ttlMs }]))[0]!;
    const calledMs = this.#clock.monotonicMs();
    return this.#writes.run(key, () => this.#put({ key, value, ttl: ttlMs }, calledMs));
  }

  /** Writes several entries, not atomically. */
  async setMany(entries: readonly KeyvEntry[]): Promise<boolean[]> {
    if (!this.#cached) {
      const calledMs = this.#clock.monotonicMs();
      return this.#writes.runBatch(
        entries,
        ({ key }) => key,
        (entry) => this.#put(entry, calledMs),
      );
    }
    await this.#cached.setMany(
      entries.map(({ key, value, ttl }) => ({
        ...this.#cachedKey(key),
        value,
        ttlMs: ttlMsOf(ttl),
      })),
    );
    return entries.map(() => true);
  }

  /** Deletes a key. @returns whether it existed */
  async delete(key: string): Promise<boolean> {
    if (this.#cached) return (await this.#cached.deleteMany([this.#cachedKey(key)]))[0]!;
    return this.#writes.run(key, () => this.#delete(key));
  }

  /** Deletes several keys. @returns whether any of them existed; to Keyv 6, whether each did */
  async deleteMany(keys: readonly string[]): Promise<boolean> {
    const existed = await (this.#cached?.deleteMany(keys.map((key) => this.#cachedKey(key))) ??
      this.#writes.runBatch(keys, String, (key) => this.#delete(key)));
    // The result type is that of Keyv 5.
    return (this.#isKeyv6 ? existed : existed.includes(true)) as boolean;
  }

  /** Whether the key exists and has not expired. */
  async has(key: string): Promise<boolean> {
    return (await this.get(key)) !== undefined;
  }

  /** Like `has()`, for several keys. */
  async hasMany(keys: readonly string[]): Promise<boolean[]> {
    return (await this.getMany(keys)).map((value) => value !== undefined);
  }

  /** Deletes the namespace's entries, or all of the adapter's entries if no namespace is set. */
  async clear(): Promise<void> {
    const { namespace } = this;
    if (this.#cached) return this.#cached.clear(this.#namespaces.all);
    this.#ofKeyv5.requireOne();
    const [beginning, legacy] = [placeOf(namespace), beginningOf(namespace)];
    await this.#writes.runLast(() => this.#values.clear(beginning));
    if (legacy === beginning) return;
    for await (const [key] of this.#values.unowned(legacy)) await this.#values.deleteUnowned(key);
  }

  /** Iterates over the entries of one namespace, or of all namespaces. With `cache`, it throws `invalid-config`. */
  async *iterator(namespace?: string): AsyncGenerator<[key: string, value: unknown], void> {
    if (this.#cached) {
      const text = 'a shared cache cannot list its keys: omit the option `cache` to iterate';
      throw new QuorateError('invalid-config', text);
    }
    const legacy = beginningOf(namespace);
    // Keyv 6 adds the namespace to each key itself, so its keys are stored as they are.
    const beginning = this.#isKeyv6 ? legacy : placeOf(namespace);
    const keyOf = (rest: string): string =>
      namespace !== undefined && rest.startsWith(unprefixedMark) ? rest.slice(1) : legacy + rest;
    for await (const [key, value] of this.#values.entries(beginning)) {
      const rest = key.slice(beginning.length);
      if (legacy === beginning || (await this.#values.getUnowned(legacy + rest)) === undefined)
        yield [keyOf(rest), value];
    }
    if (legacy === beginning) return;
    for await (const [key, value] of this.#values.unowned(legacy))
      yield [keyOf(key.slice(legacy.length)), value];
  }

  /** The TTL counts from the call, like Keyv's own: Keyv 5 deletes the key if it reads an entry that has outlived that. */
  async #put({ key, value, ttl }: KeyvEntry, calledMs: number): Promise<boolean> {
    const [place, ...older] = this.#placesOf(key);
    const ttlMs = ttlMsOf(ttl);
    const leftMs = ttlMs && Math.ceil(ttlMs) - Math.floor(this.#clock.monotonicMs() - calledMs);
    await this.#values.put(place, value, leftMs, this.namespace ?? '');
    for (const legacy of older) await this.#values.deleteUnowned(legacy);
    return true;
  }

  async #delete(key: string): Promise<boolean> {
    const [place, ...older] = this.#placesOf(key);
    const deletes = [
      this.#values.expiresExactly ? this.#values.discard(place) : this.#values.delete(place),
      ...older.map((legacy) => this.#values.deleteUnowned(legacy)),
    ];
    return (await Promise.all(deletes)).includes(true);
  }

  /** Keyv 5 and 6 both call `on()`, but without `cache` only 5 assigns a namespace. */
  get #isKeyv6(): boolean {
    if (this.#cached) return this.#capabilities !== 'unread';
    return this.#isAttached && !Object.hasOwn(this, 'namespace');
  }

  /** Without `cache`, `namespace` can have no setter, because Keyv 6 would then name its keys differently. */
  get #ofKeyv5(): Namespaces {
    if (Object.hasOwn(this, 'namespace')) this.#namespaces.assign(this.namespace);
    return this.#namespaces;
  }

  #cachedKey(key: string): CachedKey {
    return this.#namespaces.keyOf(String(key));
  }

  /**
   * The store key for `key`, followed by those that earlier releases used. An old key may now
   * belong to another namespace, so its entry counts only if it records no owner. With
   * `useKeyPrefix: false` the adapter adds the namespace, which release 0.2 did not.
   */
  #placesOf(key: string): [place: string, ...older: string[]] {
    // It rejects a key that several instances would share.
    this.#ofKeyv5.keyOf(String(key));
    if (this.namespace === undefined) return [key];
    const legacy = beginningOf(this.namespace);
    const rest = String(key).startsWith(legacy) ? key.slice(legacy.length) : unprefixedMark + key;
    const place = placeOf(this.namespace) + rest;
    return [place, ...new Set([legacy + rest, key].filter((older) => older !== place))];
  }
}

/** 0 means no expiry. Keyv 5 passes on a TTL that is text, as from an environment variable. */
function ttlMsOf(ttl: unknown): number | undefined {
  return (ttl ? readNumber('ttl', ttl) : 0) || undefined;
}

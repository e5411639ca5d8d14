/** `quorate/keyv`: a Keyv adapter, for a cache shared by all instances of a service. */
import { checkOptions } from './base/known-options.ts';
import { callOptionsOf } from './store/adapters/options.ts';
import { TtlMap } from './store/adapters/ttl-map.ts';
import type { Store } from './store/store.ts';

/** Options of {@link KeyvStorage}. */
export interface KeyvStorageOptions {
  /** The key prefix. Default `keyv/`. */
  readonly prefix?: string;
  /** How long each store call may take, for example without a quorum. Default: the store's `timeoutMs`. */
  readonly timeoutMs?: number;
}

/** Follows a namespace that the adapter added, so that iteration can remove it. */
const unprefixedMark = '\u001f';

/** An entry for `setMany()`. */
export interface KeyvEntry {
  readonly key: string;
  readonly value: unknown;
  /** The TTL in milliseconds. Default: no expiry. */
  readonly ttl?: number | undefined;
}

/**
 * A storage adapter for Keyv 5 and later. Create one for each Keyv instance: with Keyv 5, `clear()`
 * affects the namespace that was assigned last.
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
  /** Set by Keyv 5. For Keyv 6 the property must be absent. */
  declare namespace?: string | undefined;
  /** Keyv 5 enables iteration only for adapters that have these options. */
  readonly opts = { dialect: 'etcd', url: '' };
  readonly #values: TtlMap<unknown>;

  /** @param store the backing store; Keyv's `disconnect()` does not close it */
  constructor(store: Store, options: KeyvStorageOptions = {}) {
    checkOptions(options, { prefix: true, timeoutMs: true });
    const { prefix = 'keyv/' } = options;
    this.#values = new TtlMap(store, prefix, callOptionsOf(options));
  }

  /** Required by Keyv. No events are emitted: an error rejects the call that caused it. */
  on(): this {
    return this;
  }

  /** Returns the value, or undefined if the key is missing or expired. */
  async get<Value>(key: string): Promise<Value | undefined> {
    for (const place of this.#placesOf(key)) {
      const value = await this.#values.get(place);
      if (value !== undefined) return value as Value;
    }
    return undefined;
  }

  /** The values in the order of the keys. */
  async getMany<Value>(keys: readonly string[]): Promise<(Value | undefined)[]> {
    return Promise.all(keys.map((key) => this.get<Value>(key)));
  }

  /** Writes a value. @param ttlMs the TTL. Default: no expiry. */
  async set(key: string, value: unknown, ttlMs?: number): Promise<boolean> {
    const [place, legacy] = this.#placesOf(key);
    await this.#values.put(place, value, ttlMs || undefined);
    if (legacy !== undefined) await this.#values.delete(legacy);
    return true;
  }

  /** Writes several entries, not atomically. */
  async setMany(entries: readonly KeyvEntry[]): Promise<boolean[]> {
    return Promise.all(entries.map(({ key, value, ttl }) => this.set(key, value, ttl)));
  }

  /** Deletes a key. @returns whether it existed */
  async delete(key: string): Promise<boolean> {
    const deletes = this.#placesOf(key).map((place) => this.#values.delete(place));
    return (await Promise.all(deletes)).includes(true);
  }

  /** Deletes several keys. @returns whether any of them existed */
  async deleteMany(keys: readonly string[]): Promise<boolean> {
    return (await Promise.all(keys.map((key) => this.delete(key)))).includes(true);
  }

  /** Whether the key exists and has not expired. */
  async has(key: string): Promise<boolean> {
    return (await this.get(key)) !== undefined;
  }

  /** Like `has()`, for several keys. */
  async hasMany(keys: readonly string[]): Promise<boolean[]> {
    return Promise.all(keys.map((key) => this.has(key)));
  }

  /** Deletes the namespace's entries, or all of the adapter's entries if no namespace is set. */
  async clear(): Promise<void> {
    await this.#values.clear(beginningOf(this.namespace));
  }

  /** Iterates over the entries of one namespace, or of all namespaces. */
  async *iterator(namespace?: string): AsyncGenerator<[key: string, value: unknown], void> {
    const added = beginningOf(namespace) + unprefixedMark;
    for await (const [key, value] of this.#values.entries(beginningOf(namespace))) {
      yield [key.startsWith(added) ? key.slice(added.length) : key, value];
    }
  }

  /** With `useKeyPrefix: false` the adapter adds the namespace. Release 0.2 stored such keys without it. */
  #placesOf(key: string): [place: string] | [place: string, legacy: string] {
    const beginning = beginningOf(this.namespace);
    return String(key).startsWith(beginning) ? [key] : [beginning + unprefixedMark + key, key];
  }
}

function beginningOf(namespace: string | undefined): string {
  return namespace === undefined ? '' : `${namespace}:`;
}

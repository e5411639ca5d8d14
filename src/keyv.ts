/** `quorate/keyv`: Keyv on a store, so that all instances of a service have one cache. */
import { checkOptions } from './base/known-options.ts';
import { callOptionsOf } from './store/adapters/options.ts';
import { TtlMap } from './store/adapters/ttl-map.ts';
import type { Store } from './store/store.ts';

/** How a {@link KeyvStorage} is made. */
export interface KeyvStorageOptions {
  /** What the keys begin with in the store. Default `keyv/`. */
  readonly prefix?: string;
  /** How long each store call may take, for example without a quorum. Default: the store's `timeoutMs`. */
  readonly timeoutMs?: number;
}

/** Follows a namespace that the adapter added, so that iteration can remove it. */
const unprefixedMark = '\u001f';

/** One of several entries that are written together. */
export interface KeyvEntry {
  readonly key: string;
  readonly value: unknown;
  /** How long it shall live, in ms; by default for good. */
  readonly ttl?: number | undefined;
}

/**
 * A storage adapter for Keyv, from version 5 on. Give each Keyv one of its own: version 5 clears the
 * namespace that it was told last.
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
  /** Keyv 5 says here which namespace is meant; for Keyv 6 it must not be there. */
  declare namespace?: string | undefined;
  /** Keyv 5 calls only those iterable that have options. */
  readonly opts = { dialect: 'etcd', url: '' };
  readonly #values: TtlMap<unknown>;

  /** @param store stays yours: Keyv's `disconnect` does not close it */
  constructor(store: Store, options: KeyvStorageOptions = {}) {
    checkOptions(options, { prefix: true, timeoutMs: true });
    const { prefix = 'keyv/' } = options;
    this.#values = new TtlMap(store, prefix, callOptionsOf(options));
  }

  /** For Keyv's sake: what fails rejects the call that it belongs to, and is told by no event. */
  on(): this {
    return this;
  }

  /** The value, or undefined where there is none whose time is not up. */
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

  /** Writes a value. @param ttlMs how long it shall live; by default for good */
  async set(key: string, value: unknown, ttlMs?: number): Promise<boolean> {
    const [place, legacy] = this.#placesOf(key);
    await this.#values.put(place, value, ttlMs || undefined);
    if (legacy !== undefined) await this.#values.delete(legacy);
    return true;
  }

  /** Writes several, each for itself. */
  async setMany(entries: readonly KeyvEntry[]): Promise<boolean[]> {
    return Promise.all(entries.map(({ key, value, ttl }) => this.set(key, value, ttl)));
  }

  /** Deletes a key. @returns whether there was one */
  async delete(key: string): Promise<boolean> {
    const deletes = this.#placesOf(key).map((place) => this.#values.delete(place));
    return (await Promise.all(deletes)).includes(true);
  }

  /** Deletes several. @returns whether there was any of them */
  async deleteMany(keys: readonly string[]): Promise<boolean> {
    return (await Promise.all(keys.map((key) => this.delete(key)))).includes(true);
  }

  /** Whether there is a value whose time is not up. */
  async has(key: string): Promise<boolean> {
    return (await this.get(key)) !== undefined;
  }

  /** The same of several. */
  async hasMany(keys: readonly string[]): Promise<boolean[]> {
    return Promise.all(keys.map((key) => this.has(key)));
  }

  /** Deletes all of the namespace, or all there is. */
  async clear(): Promise<void> {
    await this.#values.clear(beginningOf(this.namespace));
  }

  /** All keys and values of a namespace, or of all. */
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

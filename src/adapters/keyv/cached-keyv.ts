/**
 * Keyv's entries in a shared cache. Each has tags for its prefix and namespace, which is how they are cleared.
 *
 * An entry keeps the name that release 0.8 gave it, so that its writes still remove it. Keyv 5 and 6 name
 * some entries differently, so a write also deletes the other names.
 */
import { wrongValue } from '../../base/known-options.ts';
import type { CallOptions } from '../../store/runtime/options.ts';
import { plainKey, twinMark } from '../../store/shared-cache/layout.ts';
import type { SharedCache } from '../../store/shared-cache/shared-cache.ts';
import { uncheckedJson } from '../../store/values/formats.ts';
import { beginningOf, placeOf, unprefixedMark } from './names.ts';

/** Wrapped, because Keyv without serialization may store undefined. Release 0.8 stored no namespace. */
interface Stored {
  readonly value?: unknown;
  readonly namespace?: string | null;
}

export interface CachedKey {
  /** As Keyv 5 passes it: with its namespace, unless `useKeyPrefix` is false. */
  readonly key: string;
  readonly namespace: string | undefined;
}

/** Keyv 6 has none in its place. */
const defaultOfKeyv5 = 'keyv';

export class CachedKeyv {
  readonly #cache: SharedCache<Stored>;
  readonly #prefix: string;
  readonly #call: CallOptions;

  constructor(cache: SharedCache<unknown, never>, prefix: string, call: CallOptions) {
    if (typeof cache?.withFormat !== 'function')
      throw wrongValue('cache', cache, 'a result of store.sharedCache()');
    this.#cache = cache.withFormat(uncheckedJson<Stored>(), (name) => this.#aliasesOf(name));
    this.#prefix = prefix;
    this.#call = call;
  }

  /** The value, or a promise of it. */
  get(key: CachedKey): unknown {
    const found = this.#cache.getSoon(this.#nameOf(key));
    if (found instanceof Promise) return found.then((stored) => ifOwn(key, stored)?.value);
    return ifOwn(key, found)?.value;
  }

  async getMany(keys: readonly CachedKey[]): Promise<unknown[]> {
    const found = await this.#cache.getMany(keys.map((key) => this.#nameOf(key)));
    return found.map((stored, at) => ifOwn(keys[at]!, stored)?.value);
  }

  setMany(entries: readonly (CachedKey & { value: unknown; ttlMs: number | undefined })[]) {
    const named = entries.map((entry) => {
      const { namespace, value, ttlMs } = entry;
      const tags = [this.#tagOf(undefined), this.#tagOf(namespace ?? defaultOfKeyv5)];
      const stored = { value, namespace: namespace ?? null };
      return { key: this.#nameOf(entry), value: stored, ttlMs, tags };
    });
    return this.#cache.setMany(named, this.#call);
  }

  /** @returns whether a get found each key just before */
  async deleteMany(keys: readonly CachedKey[]): Promise<boolean[]> {
    const names = keys.map((key) => this.#nameOf(key));
    const found = await this.#cache.take(names, this.#call);
    return found.map((stored, at) => ifOwn(keys[at]!, stored) !== undefined);
  }

  clear(namespaces: readonly (string | undefined)[]): Promise<void> {
    const tags = namespaces.map((namespace) => this.#tagOf(namespace));
    return this.#cache.invalidate({ tags }, this.#call);
  }

  #nameOf({ key, namespace }: CachedKey): string {
    // Otherwise the key `users:7` would be the key `7` of the namespace `users`.
    if (namespace === undefined) return this.#prefix + key + (key.includes(':') ? twinMark : '');
    const beginning = beginningOf(namespace);
    const rest = key.startsWith(beginning) ? key.slice(beginning.length) : unprefixedMark + key;
    return this.#prefix + placeOf(namespace) + rest;
  }

  /** The names that other versions and settings of Keyv give to the entry with this name. */
  #aliasesOf(name: string): string[] {
    const place = plainKey(name).slice(this.#prefix.length);
    const end = name.endsWith(twinMark) ? -1 : place.indexOf(':');
    const namespace =
      end < 0 ? defaultOfKeyv5 : place.slice(0, end).replaceAll(unprefixedMark, ':');
    const beginning = beginningOf(namespace);
    const rest = place.slice(end + 1);
    const key = end >= 0 && rest.startsWith(unprefixedMark) ? rest.slice(1) : rest;
    // Keyv 5 adds no namespace to a key that begins with it, and Keyv 6 does.
    const forms = [key, beginning + key, beginning + beginning + key];
    const names = forms.map((each) => this.#nameOf({ key: each, namespace }));
    if (namespace === defaultOfKeyv5) names.push(this.#nameOf({ key, namespace: undefined }));
    return names.filter((each) => each !== name);
  }

  #tagOf(namespace: string | undefined): string {
    return namespace === undefined ? this.#prefix : `${this.#prefix}\0${namespace}`;
  }
}

function ifOwn({ namespace }: CachedKey, stored: Stored | undefined): Stored | undefined {
  const isOwn = stored?.namespace === undefined || stored.namespace === (namespace ?? null);
  return isOwn ? stored : undefined;
}

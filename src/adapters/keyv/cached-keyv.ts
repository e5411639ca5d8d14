/** Keyv's entries in a shared cache. Each has tags for its prefix and namespace, which is how they are cleared. */
import { wrongValue } from '../../base/known-options.ts';
import { uncheckedJson } from '../../store/keys/formats.ts';
import type { CallOptions } from '../../store/runtime/options.ts';
import type { SharedCache } from '../../store/shared-cache/shared-cache.ts';

export class CachedKeyv {
  /** Wrapped, because Keyv without serialization may store undefined. */
  readonly #cache: SharedCache<{ value?: unknown }>;
  readonly #prefix: string;
  readonly #call: CallOptions;

  constructor(cache: SharedCache<unknown, never>, prefix: string, call: CallOptions) {
    if (typeof cache?.withFormat !== 'function')
      throw wrongValue('cache', cache, 'a result of store.sharedCache()');
    this.#cache = cache.withFormat(uncheckedJson<{ value?: unknown }>());
    this.#prefix = prefix;
    this.#call = call;
  }

  async get(key: string): Promise<unknown> {
    return (await this.#cache.get(this.#prefix + key))?.value;
  }

  async set(
    key: string,
    value: unknown,
    ttlMs: number | undefined,
    namespace: string | undefined,
  ): Promise<boolean> {
    const tags = [this.#tagOf(undefined), this.#tagOf(namespace)];
    await this.#cache.set(this.#prefix + key, { value }, { ...this.#call, ttlMs, tags });
    return true;
  }

  /** @returns whether a get found the key just before */
  async delete(key: string): Promise<boolean> {
    return (await this.#cache.take(this.#prefix + key, this.#call)) !== undefined;
  }

  clear(namespace: string | undefined): Promise<void> {
    return this.#cache.invalidate({ tags: [this.#tagOf(namespace)] }, this.#call);
  }

  #tagOf(namespace: string | undefined): string {
    return namespace === undefined ? this.#prefix : `${this.#prefix}\0${namespace}`;
  }
}

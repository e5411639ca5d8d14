/**
 * Expiring values for caches and sessions. Expired values are never returned, and the cluster
 * deletes them later in batches.
 */
import { checkNumber, durationMsMax } from '../base/check-number.ts';
import { putKey, write } from '../primitives/keys.ts';
import type { Keyspace } from '../store/keys/keyspace.ts';
import type { CallOptions } from '../store/runtime/options.ts';
import type { Store } from '../store/store.ts';
import { encodeForCall, uncheckedJson } from '../store/values/formats.ts';

/** The stored form of a value, which must stay compatible. */
export interface Kept<Value> {
  readonly value: Value;
  /** The expiry time by the writer's clock. Absent if the value never expires. */
  readonly endsMs?: number;
  /** The writer's id, where several adapters share the same keys. Absent before release 0.4. */
  readonly owner?: string | undefined;
}

export class TtlMap<Value> {
  readonly #store: Store;
  readonly #kept: Keyspace<Kept<Value>>;
  readonly #call: CallOptions;

  constructor(store: Store, prefix: string, call: CallOptions) {
    this.#call = call;
    this.#store = store;
    this.#kept = store.keyspace(prefix, uncheckedJson<Kept<Value>>());
  }

  async get(key: string): Promise<Value | undefined> {
    return this.#fresh(await this.#kept.get(key, this.#call))?.value;
  }

  /** @param ttlMs undefined never expires; a TTL that has already run out deletes the key */
  async put(key: string, value: Value, ttlMs?: number, owner?: string): Promise<void> {
    if (ttlMs === undefined) await this.#kept.put(key, { value, owner }, this.#call);
    else if (ttlMs <= 0) await this.#kept.delete(key, this.#call);
    else await this.#putExpiring(key, { ...this.#ending(value, ttlMs), owner }, ttlMs);
  }

  /** Whether the store ends a value of `put()` with its TTL, so that `discard()` can replace `delete()`. */
  get expiresExactly(): boolean {
    return this.#store.core.executor.cluster.has('key-timers');
  }

  /** @returns whether the key existed */
  async delete(key: string): Promise<boolean> {
    const entry = await this.#kept.entry(key, this.#call);
    const wasFresh = this.#fresh(entry?.value) !== undefined;
    return entry !== undefined && (await this.#kept.delete(key, this.#call)) && wasFresh;
  }

  /** Like `delete`, without its read. @returns whether the store still had the key */
  discard(key: string): Promise<boolean> {
    return this.#kept.delete(key, this.#call);
  }

  /** Like `get`, but ignores a value that has an owner. */
  async getUnowned(key: string): Promise<Value | undefined> {
    const kept = this.#fresh(await this.#kept.get(key, this.#call));
    return kept?.owner === undefined ? kept?.value : undefined;
  }

  /** Like `delete`, but leaves a value that has an owner. */
  async deleteUnowned(key: string): Promise<boolean> {
    for (;;) {
      const entry = await this.#kept.entry(key, this.#call);
      if (entry === undefined || entry.value.owner !== undefined) return false;
      const change = { revision: entry.revision, value: undefined };
      if (await this.#kept.compareAndSet(key, change, this.#call))
        return this.#fresh(entry.value) !== undefined;
    }
  }

  /** Deletes all keys with this prefix. */
  clear(prefix = ''): Promise<void> {
    return this.#kept.deleteAll({ ...this.#call, prefix });
  }

  async *entries(prefix = ''): AsyncGenerator<readonly [key: string, value: Value], void> {
    for await (const { key, value } of this.#kept.entries({ ...this.#call, prefix })) {
      const fresh = this.#fresh(value);
      if (fresh !== undefined) yield [key, fresh.value];
    }
  }

  /** The entries that have no owner. */
  async *unowned(prefix: string): AsyncGenerator<readonly [key: string, value: Value], void> {
    for await (const { key, value } of this.#kept.entries({ ...this.#call, prefix }))
      if (value.owner === undefined && this.#fresh(value) !== undefined) yield [key, value.value];
  }

  /** `Keyspace.put()` would round the TTL up to whole seconds. */
  #putExpiring(key: string, kept: Kept<Value>, ttlMs: number): Promise<unknown> {
    const { core } = this.#store;
    const { executor } = core;
    return core.startCall<unknown>('value', () => {
      checkNumber('keepMs', ttlMs, { min: 1, max: durationMsMax });
      const { ranges, format } = this.#kept.part();
      const [at, keepMs] = [ranges.written(key), Math.ceil(ttlMs)];
      const blobs = [encodeForCall(format, kept, executor.cluster) as Uint8Array];
      // `putKey` is cheaper, but on plain etcd it takes a lease for each key.
      return executor.cluster.isNative
        ? executor.run(putKey, [at, keepMs], this.#call, blobs)
        : executor.run(write, { changes: { puts: [at], keepMs } }, this.#call, blobs);
    });
  }

  #ending(value: Value, ttlMs: number): Kept<Value> {
    return { value, endsMs: this.#store.now().getTime() + ttlMs };
  }

  #fresh(kept: Kept<Value> | undefined): Kept<Value> | undefined {
    const { endsMs = Number.POSITIVE_INFINITY } = kept ?? {};
    return this.#store.now().getTime() < endsMs ? kept : undefined;
  }
}

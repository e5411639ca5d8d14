/**
 * Expiring values for caches and sessions. Expired values are never returned, and the cluster
 * deletes them later in batches.
 */
import { json } from '../keys/formats.ts';
import type { Keyspace } from '../keys/keyspace.ts';
import type { CallOptions } from '../runtime/options.ts';
import type { Store } from '../store.ts';

/** How a value is kept. This is a data format. */
interface Kept<Value> {
  readonly value: Value;
  /** By the clock of whoever has written it; absent: for good. */
  readonly endsMs?: number;
}

/** Of the time that a value is to have: with so much of it left, more is not worth a write. */
const enoughLeft = 0.95;
/** Concurrent requests compute slightly different expiry times from the same TTL. */
const jitterMs = 100;

export class TtlMap<Value> {
  readonly #store: Store;
  readonly #kept: Keyspace<Kept<Value>>;
  readonly #call: CallOptions;

  constructor(store: Store, prefix: string, call: CallOptions) {
    this.#call = call;
    this.#store = store;
    this.#kept = store.keyspace(prefix, json<Kept<Value>>());
  }

  async get(key: string): Promise<Value | undefined> {
    return this.#fresh(await this.#kept.get(key, this.#call))?.value;
  }

  /** @param ttlMs undefined: for good; where nothing is left of it the key is deleted */
  async put(key: string, value: Value, ttlMs?: number): Promise<void> {
    if (ttlMs === undefined) await this.#kept.put(key, { value }, this.#call);
    else if (ttlMs <= 0) await this.#kept.delete(key, this.#call);
    else await this.#kept.put(key, this.#ending(value, ttlMs), { ...this.#call, keepMs: ttlMs });
  }

  /** Sets a new TTL on a value that exists. A small extension is skipped to save the write. */
  async touch(key: string, ttlMs: number, change: (value: Value) => Value): Promise<void> {
    if (ttlMs <= 0) return void (await this.#kept.delete(key, this.#call));
    for (;;) {
      const entry = await this.#kept.entry(key, this.#call);
      const before = this.#fresh(entry?.value);
      if (entry === undefined || before === undefined) return;
      const leftMs = (before.endsMs ?? Number.POSITIVE_INFINITY) - this.#store.now().getTime();
      const shortens = leftMs > ttlMs + jitterMs;
      if (!shortens && leftMs > ttlMs * enoughLeft) return;
      const update = { revision: entry.revision, value: this.#ending(change(before.value), ttlMs) };
      const written = await this.#kept.compareAndSet(key, update, { ...this.#call, keepMs: ttlMs });
      // A concurrent write replaces an extension, but must not undo an earlier expiry.
      if (written || !shortens) return;
    }
  }

  /** @returns whether there was one */
  async delete(key: string): Promise<boolean> {
    const entry = await this.#kept.entry(key, this.#call);
    const wasFresh = this.#fresh(entry?.value) !== undefined;
    return entry !== undefined && (await this.#kept.delete(key, this.#call)) && wasFresh;
  }

  /** Deletes all whose keys begin so. */
  clear(prefix = ''): Promise<void> {
    return this.#kept.deleteAll({ ...this.#call, prefix });
  }

  async *entries(prefix = ''): AsyncGenerator<readonly [key: string, value: Value], void> {
    for await (const { key, value } of this.#kept.entries({ ...this.#call, prefix })) {
      const fresh = this.#fresh(value);
      if (fresh !== undefined) yield [key, fresh.value];
    }
  }

  #ending(value: Value, ttlMs: number): Kept<Value> {
    return { value, endsMs: this.#store.now().getTime() + ttlMs };
  }

  #fresh(kept: Kept<Value> | undefined): Kept<Value> | undefined {
    const { endsMs = Number.POSITIVE_INFINITY } = kept ?? {};
    return this.#store.now().getTime() < endsMs ? kept : undefined;
  }
}

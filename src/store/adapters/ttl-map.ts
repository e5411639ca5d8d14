/**
 * Values that are of use for a while, as caches and sessions hold them: nobody is given one whose time is
 * up, and the cluster forgets it some time later, together with others.
 */
import { json } from '../keys/formats.ts';
import type { Keyspace } from '../keys/keyspace.ts';
import type { Store } from '../store.ts';

/** How a value is kept. This is a data format. */
interface Kept<Value> {
  readonly value: Value;
  /** By the clock of whoever has written it; absent: for good. */
  readonly endsMs?: number;
}

/** Of the time that a value is to have: with so much of it left, more is not worth a write. */
const enoughLeft = 0.95;

export class TtlMap<Value> {
  readonly #store: Store;
  readonly #kept: Keyspace<Kept<Value>>;

  constructor(store: Store, prefix: string) {
    this.#store = store;
    this.#kept = store.keyspace(prefix, json<Kept<Value>>());
  }

  async get(key: string): Promise<Value | undefined> {
    return this.#fresh(await this.#kept.get(key))?.value;
  }

  /** @param ttlMs undefined: for good; where nothing is left of it the key is deleted */
  async put(key: string, value: Value, ttlMs?: number): Promise<void> {
    if (ttlMs === undefined) await this.#kept.put(key, { value });
    else if (ttlMs <= 0) await this.#kept.delete(key);
    else await this.#kept.put(key, this.#ending(value, ttlMs), { keepMs: ttlMs });
  }

  /** Gives a value more time, unless it is gone, or has nearly as much. */
  async prolong(key: string, ttlMs: number, change: (value: Value) => Value): Promise<void> {
    const entry = await this.#kept.entry(key);
    const before = this.#fresh(entry?.value);
    if (entry === undefined || before === undefined) return;
    const leftMs = (before.endsMs ?? Number.POSITIVE_INFINITY) - this.#store.now().getTime();
    if (leftMs > ttlMs * enoughLeft) return;
    const value = this.#ending(change(before.value), ttlMs);
    // Whoever has written or deleted it meanwhile knows better.
    await this.#kept.compareAndSet(key, { revision: entry.revision, value }, { keepMs: ttlMs });
  }

  /** @returns whether there was one */
  async delete(key: string): Promise<boolean> {
    const entry = await this.#kept.entry(key);
    const wasFresh = this.#fresh(entry?.value) !== undefined;
    return entry !== undefined && (await this.#kept.delete(key)) && wasFresh;
  }

  /** Deletes all whose keys begin so. */
  clear(prefix = ''): Promise<void> {
    return this.#kept.deleteAll({ prefix });
  }

  async *entries(prefix = ''): AsyncGenerator<readonly [key: string, value: Value], void> {
    for await (const { key, value } of this.#kept.entries({ prefix })) {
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

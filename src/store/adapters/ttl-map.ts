/**
 * Expiring values for caches and sessions. Expired values are never returned, and the cluster
 * deletes them later in batches.
 */
import { QuorateError } from '../../base/errors.ts';
import { write } from '../../primitives/keys.ts';
import { json, jsonText, text } from '../keys/formats.ts';
import type { Keyspace } from '../keys/keyspace.ts';
import { putOf } from '../keys/put-options.ts';
import type { CallOptions } from '../runtime/options.ts';
import type { Store } from '../store.ts';

/** The stored form of a value, which must stay compatible. */
interface Kept<Value> {
  readonly value: Value;
  /** The expiry time by the writer's clock. Absent if the value never expires. */
  readonly endsMs?: number;
  /** The writer's id, where several adapters share the same keys. Absent before release 0.4. */
  readonly owner?: string | undefined;
}

/** A stored value as it was read or written. It holds text, because callers change their objects. */
export interface Seen {
  readonly key: string;
  readonly text: string;
  readonly revision: number;
  readonly endsMs: number;
}

export interface Found<Value> {
  readonly value: Value;
  readonly seen: Seen;
}

interface TouchOptions {
  /** Saves the read. */
  readonly seen?: Seen | undefined;
  /** Writes the change whatever the TTL. */
  readonly isForced?: boolean | undefined;
}

const encoder = new TextEncoder();

/** An extension is skipped while this fraction of the requested TTL remains, to save a write. */
const enoughLeft = 0.95;
/** Expiry times this close count as equal, because concurrent requests derive them from one TTL. */
const jitterMs = 100;

export class TtlMap<Value> {
  readonly #store: Store;
  readonly #kept: Keyspace<Kept<Value>>;
  readonly #texts: Keyspace<string>;
  readonly #prefix: string;
  readonly #call: CallOptions;

  constructor(store: Store, prefix: string, call: CallOptions) {
    this.#call = call;
    this.#store = store;
    this.#prefix = prefix;
    this.#texts = store.keyspace(prefix, text);
    this.#kept = store.keyspace(prefix, json<Kept<Value>>());
  }

  async get(key: string): Promise<Value | undefined> {
    return this.#fresh(await this.#kept.get(key, this.#call))?.value;
  }

  /** @param ttlMs undefined never expires; a TTL that has already run out deletes the key */
  async put(key: string, value: Value, ttlMs?: number, owner?: string): Promise<void> {
    if (ttlMs === undefined) await this.#kept.put(key, { value, owner }, this.#call);
    else if (ttlMs <= 0) await this.#kept.delete(key, this.#call);
    else
      await this.#kept.put(
        key,
        { ...this.#ending(value, ttlMs), owner },
        { ...this.#call, keepMs: ttlMs },
      );
  }

  /** Like `get`, with what `touch` needs. */
  async read(key: string): Promise<Found<Value> | undefined> {
    const entry = await this.#texts.entry(key, this.#call);
    return entry && this.parse(key, entry.value, entry.revision);
  }

  /** Undefined if the value has expired. @throws QuorateError `invalid-input` */
  parse(key: string, stored: string, revision: number): Found<Value> | undefined {
    const text = stored.startsWith('\uFEFF') ? stored.slice(1) : stored;
    let kept: Kept<Value> | undefined;
    try {
      kept = this.#fresh(JSON.parse(text));
    } catch (cause) {
      const details = { key: this.#prefix + key, revision };
      const message = `the value of "${details.key}" is invalid: ${(cause as Error).message}`;
      throw new QuorateError('invalid-input', message, { cause, details });
    }
    if (!kept) return undefined;
    const { value, endsMs = Number.POSITIVE_INFINITY } = kept;
    return { value, seen: { key, text, revision, endsMs } };
  }

  /**
   * Like `put`, with what `touch` needs. Undefined if nothing is stored.
   *
   * @param replaces the revision that the value must still have
   */
  async write(
    key: string,
    value: Value,
    ttlMs: number,
    replaces?: number,
  ): Promise<Seen | undefined> {
    if (ttlMs <= 0) return void (await this.#kept.delete(key, this.#call));
    const { executor, pendingBytes } = this.#store.core;
    const kept = this.#ending(value, ttlMs);
    const text = jsonText(kept);
    const at = this.#kept.part().ranges.written(key);
    const args = {
      changes: putOf(at, { keepMs: ttlMs }),
      ...(replaces !== undefined && { unchanged: [{ key: at, revision: replaces }] }),
    };
    const { value: isWritten, revision } = await pendingBytes.guard('value', () =>
      executor.run(write, args, this.#call, [encoder.encode(text)]),
    );
    return isWritten ? { key, text, revision, endsMs: kept.endsMs! } : undefined;
  }

  /** A small extension is skipped to save the write. */
  needsTouch({ endsMs }: Seen, ttlMs: number): 'shorten' | 'extend' | undefined {
    const leftMs = endsMs - this.#store.now().getTime();
    if (leftMs > ttlMs + jitterMs) return 'shorten';
    return leftMs > ttlMs * enoughLeft ? undefined : 'extend';
  }

  /** Sets a new TTL on a value that exists. The write is conditional on the revision that was read. */
  async touch(
    key: string,
    ttlMs: number,
    change: (value: Value) => Value,
    options: TouchOptions = {},
  ): Promise<void> {
    if (ttlMs <= 0) return void (await this.#kept.delete(key, this.#call));
    for (let seen = options.seen; ; seen = undefined) {
      if (seen === undefined || seen.key !== key || seen.endsMs <= this.#store.now().getTime())
        seen = (await this.read(key))?.seen;
      if (seen === undefined) return;
      const need = options.isForced ? 'change' : this.needsTouch(seen, ttlMs);
      if (need === undefined) return;
      const before: Kept<Value> = JSON.parse(seen.text);
      const update = { revision: seen.revision, value: this.#ending(change(before.value), ttlMs) };
      const written = await this.#kept.compareAndSet(key, update, { ...this.#call, keepMs: ttlMs });
      // If a concurrent write won, give up on extending the TTL. Shortening it is retried, because
      // the value must not outlive the earlier expiry.
      if (written || need === 'extend') return;
    }
  }

  /** @returns whether the key existed */
  async delete(key: string): Promise<boolean> {
    const entry = await this.#kept.entry(key, this.#call);
    const wasFresh = this.#fresh(entry?.value) !== undefined;
    return entry !== undefined && (await this.#kept.delete(key, this.#call)) && wasFresh;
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

  #ending(value: Value, ttlMs: number): Kept<Value> {
    return { value, endsMs: this.#store.now().getTime() + ttlMs };
  }

  #fresh(kept: Kept<Value> | undefined): Kept<Value> | undefined {
    const { endsMs = Number.POSITIVE_INFINITY } = kept ?? {};
    return this.#store.now().getTime() < endsMs ? kept : undefined;
  }
}

/**
 * The application API of named shared values and maps.
 *
 * They are eventually consistent: a write is visible locally at once, and conflicts resolve as
 * last-writer-wins by hybrid clock. Counters, locks and balances need the strongly consistent APIs
 * instead.
 */

import { QuorateError } from '../../base/errors.ts';
import { readOptions } from '../../base/known-options.ts';
import { BoundedQueue } from '../queue.ts';
import { decodeValue, encodeValue } from './codec.ts';
import { type Entry, type EntryKey, keyBytesMax, nameBytesMax } from './entry.ts';
import type { ValueTable } from './value-table.ts';

/** A change of a shared value. */
export interface ValueChange<T> {
  /** The key in its map; empty for a single value. */
  readonly key: string;
  /** The value now, or undefined if it was deleted. */
  readonly value: T | undefined;
  /** The name of the member that wrote it, cut to 128 bytes. */
  readonly writer: string;
}

/** Options of `changes()`. */
export interface ChangesOptions {
  /** Ends the iteration. Default: none. */
  readonly signal?: AbortSignal;
}

/** One value shared by all members. */
export interface SharedValue<T> {
  /** Returns the local value, or undefined if it is unset or deleted. */
  get(): T | undefined;
  /**
   * Writes the value locally and gossips it. Throws `gossip-value-too-large`, `gossip-values-full`,
   * `malformed-message` if it cannot be encoded (functions, class instances, cycles), or
   * `gossip-stopped` once the agent has stopped.
   */
  set(value: T): void;
  /** Deletes the value locally and gossips the deletion. Does nothing if it is unset. Throws `gossip-stopped`. */
  delete(): void;
  /** Yields future changes, both local and remote, until the agent stops. */
  changes(options?: ChangesOptions): AsyncIterableIterator<ValueChange<T>>;
}

/** A map shared by all members. Each key is replicated independently. */
export interface SharedMap<T> {
  /** Returns the local value of `key`. */
  get(key: string): T | undefined;
  has(key: string): boolean;
  /** The number of keys in the local replica. */
  readonly size: number;
  /** Writes one key; the same errors as {@link SharedValue.set}. Keys have 1 … 256 bytes. */
  set(key: string, value: T): void;
  /** Deletes one key. Returns whether it existed here. Throws `gossip-stopped`. */
  delete(key: string): boolean;
  keys(): IterableIterator<string>;
  /** Iterates over the local entries, in no particular order. */
  entries(): IterableIterator<[string, T]>;
  [Symbol.iterator](): IterableIterator<[string, T]>;
  /** Yields future changes, both local and remote, until the agent stops. */
  changes(options?: ChangesOptions): AsyncIterableIterator<ValueChange<T>>;
}

/** The number of unread changes at which an iterator fails with `gossip-slow-consumer`. */
const changesMax = 10_000;

const textEncoder = new TextEncoder();

/** Where values are read and written. */
export interface ValuesBackend {
  readonly table: ValueTable;
  /** Writes a value, or deletes it if `value` is undefined. */
  write(key: EntryKey, value: Uint8Array | undefined): void;
}

/** Opens values and maps by name. */
export class SharedValues {
  readonly #backend: ValuesBackend;
  readonly #valueBytesMax: number;
  readonly #readers = new Map<string, Set<(entry: Entry) => void>>();
  readonly #open = new Set<() => void>();
  #isClosed = false;

  constructor(backend: ValuesBackend, valueBytesMax: number) {
    this.#backend = backend;
    this.#valueBytesMax = valueBytesMax;
  }

  /** The value called `name`. Throws `invalid-config` for a name not of 1 … 126 bytes. */
  value<T>(name: string): SharedValue<T> {
    const collection = `v:${checkedName(name)}`;
    return {
      get: () => this.#get<T>(collection, ''),
      set: (value) => this.#set(collection, '', value),
      delete: () => {
        this.#delete(collection, '');
      },
      changes: (options) => this.#changes<T>(collection, options),
    };
  }

  /** The map called `name`. Throws `invalid-config` for a name not of 1 … 126 bytes. */
  map<T>(name: string): SharedMap<T> {
    const collection = `m:${checkedName(name)}`;
    const shared = this;
    return {
      get: (key) => this.#get<T>(collection, String(key)),
      has: (key) => this.#backend.table.get({ collection, key: String(key) })?.value !== undefined,
      get size() {
        let size = 0;
        for (const _ of shared.#living(collection)) size++;
        return size;
      },
      set: (key, value) => this.#set(collection, checkedKey(String(key)), value),
      delete: (key) => this.#delete(collection, String(key)),
      *keys() {
        for (const entry of shared.#living(collection)) yield entry.key;
      },
      entries: () => this.#entries<T>(collection),
      [Symbol.iterator]: () => this.#entries<T>(collection),
      changes: (options) => this.#changes<T>(collection, options),
    };
  }

  /** Delivers a change to the change iterators. This is the replica's `onChange`. */
  publish(entry: Entry): void {
    for (const read of this.#readers.get(entry.collection) ?? []) read(entry);
  }

  /** Ends all iterations, also later ones, and rejects writes. The last values stay readable. */
  close(): void {
    this.#isClosed = true;
    for (const end of [...this.#open]) end();
  }

  #checkOpen(): void {
    if (!this.#isClosed) return;
    const text = 'the gossip agent has stopped, so no other member would get this write';
    throw new QuorateError('gossip-stopped', text);
  }

  #get<T>(collection: string, key: string): T | undefined {
    return decoded<T>(this.#backend.table.get({ collection, key }));
  }

  #set(collection: string, key: string, value: unknown): void {
    this.#checkOpen();
    const bytes = encodeValue(value);
    if (bytes.length > this.#valueBytesMax) {
      throw new QuorateError(
        'gossip-value-too-large',
        `the value has ${bytes.length} bytes; at most ${this.#valueBytesMax} are allowed`,
        { details: { bytes: bytes.length, limit: this.#valueBytesMax } },
      );
    }
    this.#backend.write({ collection, key }, bytes);
  }

  #delete(collection: string, key: string): boolean {
    this.#checkOpen();
    if (this.#backend.table.get({ collection, key })?.value === undefined) return false;
    this.#backend.write({ collection, key }, undefined);
    return true;
  }

  *#living(collection: string): IterableIterator<Entry> {
    for (const entry of this.#backend.table.entriesOf(collection)) {
      if (entry.value !== undefined) yield entry;
    }
  }

  *#entries<T>(collection: string): IterableIterator<[string, T]> {
    for (const entry of this.#living(collection)) yield [entry.key, decoded<T>(entry) as T];
  }

  #changes<T>(
    collection: string,
    options: ChangesOptions = {},
  ): AsyncIterableIterator<ValueChange<T>> {
    options = readOptions(options, { signal: 'signal' });
    const readers = this.#readers.getOrInsertComputed(collection, () => new Set());
    const read = (entry: Entry): void => {
      queue.push({ key: entry.key, value: decoded<T>(entry), writer: entry.timestamp.writer });
    };
    const end = (): void => queue.end();
    const queue = new BoundedQueue<ValueChange<T>>({
      itemsMax: changesMax,
      signal: options.signal,
      onEnd: () => {
        readers.delete(read);
        this.#open.delete(end);
      },
    });
    if (options.signal?.aborted) return queue;
    readers.add(read);
    this.#open.add(end);
    if (this.#isClosed) end();
    return queue;
  }
}

/**
 * Decodes an entry's value. It is decoded on every read, so that callers cannot mutate shared state
 * through the result. Undecodable bytes (from a newer format, or forged) count as absent.
 */
function decoded<T>(entry: Entry | undefined): T | undefined {
  if (entry?.value === undefined) return undefined;
  try {
    return decodeValue(entry.value) as T;
  } catch (error) {
    if (error instanceof QuorateError) return undefined;
    throw error;
  }
}

function checkedName(name: string): string {
  const bytes = textEncoder.encode(name).length;
  // Two bytes of the limit go to the prefix that distinguishes values from maps.
  if (bytes < 1 || bytes > nameBytesMax - 2 || /[\0\p{Surrogate}]/u.test(name)) {
    const limit = nameBytesMax - 2;
    throw new QuorateError('invalid-config', `a name needs 1 … ${limit} bytes without NUL`);
  }
  return name;
}

function checkedKey(key: string): string {
  const bytes = textEncoder.encode(key).length;
  if (bytes < 1 || bytes > keyBytesMax) {
    throw new QuorateError('invalid-config', `a key needs 1 … ${keyBytesMax} bytes`);
  }
  // UTF-8 cannot encode lone surrogates, so such a key would not round-trip.
  if (/\p{Surrogate}/u.test(key)) {
    throw new QuorateError('invalid-config', 'a key must not have a lone surrogate');
  }
  return key;
}

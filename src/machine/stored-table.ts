/**
 * An on-disk table behind a write-back layer. Its entries share a prefix, with order-preserving
 * keys and encoded values. Its size and hash are kept in memory and written in the batch of every
 * flush.
 */

import { assert } from '../base/assert.ts';
import { prefixEnd, successorOf } from '../base/compare-bytes.ts';
import { QuorateError } from '../base/errors.ts';
import {
  type StorePair,
  type StoreRange,
  type StoreView,
  storeKeyBytesMax,
} from '../ports/store.ts';
import type { LayeredStore } from '../storage/layered-store.ts';
import { everything, type Journal, type Recorder } from './journal.ts';
import { type Key, thawKey } from './key.ts';
import { keyBytes, keyFromBytes } from './key-bytes.ts';
import { type Absent, absent, type ScanRange } from './key-tree.ts';
import { localFailure } from './local-failure.ts';
import type { FrozenTable, Picker, Table, TableInit } from './table.ts';
import { addHash, entryHash, subtractHash, textHash } from './value-hash.ts';
import { decodeValue } from './value-reader.ts';
import { encodeValue } from './value-writer.ts';

/** The most entries that an iterator reads ahead. The state may change between its steps. */
const READ_AHEAD_MAX = 256;
const DATA = 1;

/** The persisted metadata of a table. */
export interface TableFacts {
  readonly size: number;
  readonly hash: number;
  /**
   * The version that added the table, or 0 if the initial state had it. It is part of the key
   * prefix, so a table that is dropped and later added again does not see its old entries.
   */
  readonly generation?: number;
}

export class StoredTable implements Table, Recorder {
  readonly name: string;
  readonly #storage: LayeredStore;
  readonly #journal: Journal;
  readonly #entriesMax: number;
  readonly #kind: string;
  #generation: number;
  #prefix: Uint8Array;
  readonly #seed: number;
  #size = 0;
  #hash = 0;

  constructor(
    { name, journal, entriesMax }: TableInit,
    storage: LayeredStore,
    { kind, generation }: { readonly kind: string; readonly generation: number },
  ) {
    this.name = name;
    this.#kind = kind;
    this.#generation = generation;
    this.#storage = storage;
    this.#journal = journal;
    this.#entriesMax = entriesMax;
    this.#seed = textHash(name) >>> 0;
    this.#prefix = this.#prefixOf(generation);
  }

  /** The store range that holds all its entries. */
  get range(): StoreRange {
    return this.#bounds({});
  }

  #prefixOf(generation: number): Uint8Array {
    const path = generation === 0 ? [this.name, this.#kind] : [this.name, this.#kind, generation];
    return keyBytes(Uint8Array.of(DATA), path, storeKeyBytesMax);
  }

  get size(): number {
    return this.#size;
  }

  get hash(): number {
    return this.#hash;
  }

  get facts(): TableFacts {
    return { size: this.#size, hash: this.#hash, generation: this.#generation };
  }

  /** Restores the metadata that was persisted with the entries. */
  setFacts({ size, hash, generation = 0 }: TableFacts): void {
    this.#generation = generation;
    this.#prefix = this.#prefixOf(generation);
    this.#size = size;
    this.#hash = hash;
  }

  get(key: Key): unknown | Absent {
    const bytes = readOne(this.#storage, this.#keyBytes(key));
    return bytes === undefined ? absent : decodeValue(bytes);
  }

  has(key: Key): boolean {
    return readOne(this.#storage, this.#keyBytes(key)) !== undefined;
  }

  set(key: Key, value: unknown): void {
    this.#journal.check();
    const at = this.#keyBytes(key);
    const bytes = encodeValue(value);
    const before = readOne(this.#storage, at);
    if (before === undefined && this.#size >= this.#entriesMax) {
      const message = `${this.name} holds at most ${this.#entriesMax} entries`;
      throw new QuorateError('over-quota', message, { details: { part: this.name } });
    }
    this.#put(at, before, bytes);
    this.#journal.record(this, thawKey(key), before, bytes);
  }

  delete(key: Key): boolean {
    this.#journal.check();
    const at = this.#keyBytes(key);
    const before = readOne(this.#storage, at);
    if (before === undefined) return false;
    this.#put(at, before, undefined);
    this.#journal.record(this, thawKey(key), before, absent);
    return true;
  }

  /** Deletes entries one by one, because a store has no faster way that can be undone. */
  clear(): void {
    for (const key of this.scan((key) => key)) this.delete(key);
  }

  *scan<Picked>(pick: Picker<Picked>, range: ScanRange = {}): IterableIterator<Picked> {
    let bounds = this.#bounds(range);
    for (let ahead = 8; ; ahead = Math.min(2 * ahead, READ_AHEAD_MAX)) {
      const pairs = read(this.#storage, bounds, ahead);
      for (const { key, value } of pairs) yield pick(this.#key(key), decodeValue(value));
      const last = pairs.at(-1)?.key;
      if (last === undefined || pairs.length < ahead) return;
      bounds =
        range.reverse === true ? { ...bounds, to: last } : { ...bounds, from: successorOf(last) };
    }
  }

  end(reverse: boolean): [Key, unknown] | undefined {
    const [pair] = read(this.#storage, this.#bounds({ reverse }), 1);
    return pair === undefined ? undefined : [this.#key(pair.key), decodeValue(pair.value)];
  }

  freeze(): FrozenTable {
    throw new QuorateError(
      'invalid-config',
      'an on-disk table can only be frozen through its store',
    );
  }

  /** Returns the table's contents in a store snapshot. */
  frozenIn(view: StoreView): FrozenTable {
    const [size, bounds] = [this.#size, this.#bounds({})];
    const key = (bytes: Uint8Array): Key => this.#key(bytes);
    return {
      size,
      *entries() {
        for (const pair of view.range(bounds)) yield [key(pair.key), decodeValue(pair.value)];
      },
    };
  }

  load(key: Key, value: unknown): void {
    this.#put(this.#keyBytes(key), undefined, encodeValue(value));
  }

  /** Resets only the metadata: the caller clears the entire store. */
  reset(): void {
    this.#size = 0;
    this.#hash = 0;
  }

  undo(key: Key | typeof everything, before: unknown): void {
    assert(key !== everything, 'a table in a store is emptied entry by entry');
    const at = this.#keyBytes(key);
    this.#put(at, readOne(this.#storage, at), before as Uint8Array | undefined);
  }

  give(after: unknown): unknown {
    return decodeValue(after as Uint8Array);
  }

  #put(at: Uint8Array, before: Uint8Array | undefined, value: Uint8Array | undefined): void {
    if (before !== undefined) {
      this.#hash = subtractHash(this.#hash, entryHash(this.#seed, this.#hashed(at), before));
      this.#size--;
    }
    if (value === undefined) this.#storage.remove(at);
    else {
      this.#storage.put(at, value);
      this.#hash = addHash(this.#hash, entryHash(this.#seed, this.#hashed(at), value));
      this.#size++;
    }
  }

  /**
   * The key to hash for an entry. It uses the generation 0 prefix, because replicas that restored
   * the table from a snapshot may store it under a different generation.
   */
  #hashed(at: Uint8Array): Uint8Array {
    if (this.#generation === 0) return at;
    const first = this.#prefixOf(0);
    const rest = at.subarray(this.#prefix.length);
    const bytes = new Uint8Array(first.length + rest.length);
    bytes.set(first);
    bytes.set(rest, first.length);
    return bytes;
  }

  #keyBytes(key: Key): Uint8Array {
    return keyBytes(this.#prefix, key, storeKeyBytesMax);
  }

  #key(bytes: Uint8Array): Key {
    return keyFromBytes(bytes, this.#prefix.length);
  }

  #bounds({ from, to, reverse = false }: ScanRange): StoreRange {
    return {
      from: from === undefined ? this.#prefix : this.#keyBytes(from),
      // A prefix ends in 00, the list terminator, so its range is bounded.
      to: to === undefined ? prefixEnd(this.#prefix)! : this.#keyBytes(to),
      reverse,
    };
  }
}

function read(view: StoreView, range: StoreRange, limit: number): StorePair[] {
  const pairs: StorePair[] = [];
  try {
    for (const pair of view.range(range)) {
      pairs.push(pair);
      if (pairs.length >= limit) break;
    }
  } catch (error) {
    throw localFailure(error);
  }
  return pairs;
}

function readOne(view: StoreView, key: Uint8Array): Uint8Array | undefined {
  try {
    return view.get(key);
  } catch (error) {
    throw localFailure(error);
  }
}

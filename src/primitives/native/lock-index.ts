/**
 * Tracks which locks have keys, so that an acquisition need not scan its prefix. It is a local
 * cache: every replica gets the same result with or without it.
 */

import { latin1 } from '../../base/latin1.ts';
import type { Model } from '../../mvcc/model.ts';
import type { KeyEvents } from '../../mvcc/request.ts';
import { type ByteString, endOf, toBytes } from '../byte-string.ts';
import { permitsOf } from '../lock.ts';
import { lockOf, lockPrefix } from '../record-keys.ts';

/** Bounds the index, and the keys, deleted ones included, that are read to build it. */
export const indexedKeysMax = 20_000;
/** While there are too many keys, one lookup in this many tries to build the index again. */
const rebuildEvery = 10_000;

export class LockIndex {
  readonly #model: Model;
  /** For each lock, how many keys (holders and waiters) it has. */
  #counts: Map<ByteString, number> | undefined;
  /** For each lock, how many of those keys state each number of permits but 1. */
  readonly #stated = new Map<ByteString, Map<number, number>>();
  #untilRebuild = 0;

  constructor(model: Model) {
    this.#model = model;
  }

  hasKeys(lock: ByteString): boolean {
    if (this.#counts === undefined && this.#untilRebuild-- <= 0) this.#build();
    return this.#counts?.has(lock) ?? this.#model.keys(...boundsOf(lock), 1).length > 0;
  }

  /** The number of keys under a prefix. Undefined if it is not a lock's, or the index is not built. */
  keyCount(prefix: ByteString): number | undefined {
    if (this.#counts === undefined || lockOf(prefix) !== prefix) return undefined;
    return this.#counts.get(prefix) ?? 0;
  }

  /** How many of the keys that {@link LockIndex.keyCount} counts state this number of permits, or none. */
  countStating(prefix: ByteString, permits: number): number {
    const count = (stated: number): number => this.#stated.get(prefix)?.get(stated) ?? 0;
    return count(permits) + count(Number.POSITIVE_INFINITY);
  }

  /** How many of those keys state more than this number of permits, which is at least 1. */
  countAbove(prefix: ByteString, permits: number): number {
    let total = 0;
    for (const [stated, count] of this.#stated.get(prefix) ?? [])
      if (stated > permits) total += count;
    return total;
  }

  /** Call it with the events of every revision that may have changed a lock's keys. */
  observe(events: KeyEvents): void {
    if (events.length > indexedKeysMax) this.clear();
    if (this.#counts === undefined) return;
    for (const { type, kv } of events) {
      if (type === 'delete') this.#count(kv.key, -1);
      else if (kv.version === 1) this.#count(kv.key, 1);
    }
    if (this.#counts.size > indexedKeysMax) this.clear();
  }

  clear(): void {
    this.#counts = undefined;
    this.#stated.clear();
    this.#untilRebuild = 0;
  }

  #build(): void {
    this.#untilRebuild = rebuildEvery;
    const keys = this.#model.keysOfShortRange(...boundsOf(lockPrefix), indexedKeysMax);
    if (keys === undefined) return;
    this.#counts = new Map();
    for (const key of keys) this.#count(key, 1);
  }

  #count(key: Uint8Array, change: 1 | -1): void {
    const text = latin1(key);
    const lock = lockOf(text);
    if (lock === undefined) return;
    add(this.#counts!, lock, change);
    const permits = permitsOf(text);
    if (permits <= 1) return;
    const stated = this.#stated.getOrInsertComputed(lock, () => new Map());
    add(stated, permits, change);
    if (stated.size === 0) this.#stated.delete(lock);
  }
}

function add<Key>(counts: Map<Key, number>, key: Key, change: number): void {
  const count = (counts.get(key) ?? 0) + change;
  if (count === 0) counts.delete(key);
  else counts.set(key, count);
}

function boundsOf(prefix: ByteString): [from: Uint8Array, to: Uint8Array] {
  return [toBytes(prefix), toBytes(endOf(prefix))];
}

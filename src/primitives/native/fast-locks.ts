/**
 * The fast path of locks. Most locks are released before anyone else requests them, so the first
 * holder is stored in one record instead of a key, and leaves no history. It still takes a revision
 * as its token.
 *
 * A holder is promoted to an ordinary key, with its token as the create revision, before anything
 * else reads or writes under its prefix, and when it has held the lock for a while. Waiters and
 * etcd's clients therefore only ever see keys. A lock never has both a fast-path holder and keys.
 */
import { ChurnMap } from '../../base/churn-map.ts';
import type { Model } from '../../mvcc/model.ts';
import type { KeyChange } from '../../mvcc/request.ts';
import { type ByteString, toBytes } from '../byte-string.ts';
import { lockOf } from '../record-keys.ts';
import type { Records } from '../records/records.ts';
import { type LockRange, reaches } from './lock-access.ts';
import { LockIndex } from './lock-index.ts';

export interface Holder {
  readonly key: ByteString;
  readonly value: ByteString;
  readonly lease: string;
  readonly token: number;
  readonly sinceMs: number;
}

/** A holder gets a key, which watchers can see, once it has held the lock this long. */
export const promoteAfterMs = 100;
/** Holders beyond this count, or larger than `holderBytesMax`, skip the fast path and get a key. */
export const holdersMax = 1_000;
const holderBytesMax = 512;
const recordKey = '#locks';

/** The fast-path holder of each lock, oldest first. */
class Holders extends ChurnMap<ByteString, Holder> {
  toJSON(): Holder[] {
    return this.values();
  }
}

export class FastLocks {
  readonly index: LockIndex;
  readonly #model: Model;
  readonly #records: Records;

  constructor(model: Model, records: Records) {
    this.index = new LockIndex(model);
    this.#model = model;
    this.#records = records;
  }

  /** When the oldest holder is to be promoted. */
  get nextPromotionMs(): number | undefined {
    const oldest = this.#holders()?.find(() => true);
    return oldest && oldest.sinceMs + promoteAfterMs;
  }

  /** Grants the lock at a new revision if it has neither a holder nor keys. */
  acquire(key: ByteString, value: ByteString, lease: string, sinceMs: number): boolean {
    const lock = lockOf(key);
    if (lock === undefined || key.length + value.length > holderBytesMax) return false;
    const holders = this.#holders() ?? this.#records.set(recordKey, new Holders());
    if (holders.size >= holdersMax || holders.get(lock) !== undefined || this.index.hasKeys(lock))
      return false;
    holders.set(lock, { key, value, lease, token: this.#model.skipRevision(), sinceMs });
    this.#records.edit(recordKey);
    return true;
  }

  /** Returns false unless this key and token hold the lock on the fast path. */
  release(key: ByteString, token: number): boolean {
    const lock = lockOf(key);
    const holder = lock === undefined ? undefined : this.#holders()?.get(lock);
    if (holder?.token !== token || holder.key !== key) return false;
    this.#records.edit<Holders>(recordKey).take(lock!);
    return true;
  }

  /** The holder of the lock that this key belongs to. */
  holderOf(key: ByteString): Holder | undefined {
    const lock = lockOf(key);
    return lock === undefined ? undefined : this.#holders()?.get(lock);
  }

  /** All holders, oldest first. */
  all(): Holder[] {
    return this.#holders()?.toJSON() ?? [];
  }

  /** The fast-path holders of the locks that overlap any of these key ranges. */
  within(ranges: readonly LockRange[]): Holder[] {
    if (ranges.length === 0) return [];
    return this.all().filter(({ key }) => ranges.some((range) => reaches(range, lockOf(key)!)));
  }

  /** Removes the holders, and returns the puts that the caller must commit in their place. */
  promote(holders: readonly Holder[]): KeyChange[] {
    return holders.map(({ key, value, lease, token }) => {
      this.release(key, token);
      const id = BigInt(`0x${lease}`);
      return { key: toBytes(key), value: toBytes(value), lease: id, createRevision: token };
    });
  }

  #holders(): Holders | undefined {
    const stored = this.#records.get<Holders | Holder[]>(recordKey);
    if (!Array.isArray(stored)) return stored;
    const holders = new Holders();
    for (const holder of stored) holders.set(lockOf(holder.key)!, holder);
    return this.#records.revive(recordKey, holders);
  }
}

/**
 * One member's table of shared values. It holds the winning entry seen so far for each key.
 *
 * A delete leaves a tombstone, because a key that is merely gone would be brought back by the next
 * member that still holds it. Tombstones are reaped when they are `tombstoneMs` old; by then gossip
 * has long carried them everywhere. (A member that was cut off for longer may bring a deleted key
 * back; values live in memory, so a restart is not such a case.) The time that a tombstone has
 * left is fixed when it is stored, so a jump of the wall clock does not reap it.
 *
 * For comparing two stores cheaply, keys are spread over {@link bucketCount} buckets, and each
 * bucket keeps the exclusive-or of the hashes of its entries. Expired tombstones are reaped first,
 * so that members agree.
 *
 * `entriesMax` and `bytesMax` are strict limits for local writes. Remote writes may exceed them by
 * a quarter, so that concurrent writes near the limit still converge. Beyond that, they are
 * rejected and counted.
 */
import { QuorateError } from '../../base/errors.ts';
import type { Clock } from '../../ports/clock.ts';
import {
  compareEntries,
  type Entry,
  type EntryKey,
  encodeEntry,
  hashBytes,
  idOf,
} from './entry.ts';

/** The number of buckets that keys are hashed into for comparison. */
export const bucketCount = 256;

/** Remote writes may fill the store up to this multiple of the limits. */
const foreignShare = 1.25;

/** The limits of a {@link ValueTable}. */
export interface StoreLimits {
  /** The maximum number of keys, including tombstones. */
  readonly entriesMax: number;
  /** The maximum total encoded size of all entries. */
  readonly bytesMax: number;
  /** How long a tombstone is kept, in milliseconds. */
  readonly tombstoneMs: number;
}

/** The clocks of shared values. */
export type Clocks = Pick<Clock, 'wallMs' | 'monotonicMs'>;

/** The result of merging an entry. Only `applied` changes the store. */
export type MergeResult = 'applied' | 'known' | 'expired' | 'full';

interface Stored {
  readonly entry: Entry;
  readonly bytes: number;
  readonly high: number;
  readonly low: number;
  readonly bucket: number;
  /** When it was stored, and when it expires if it is a tombstone, on the monotonic clock. */
  readonly storedMs: number;
  readonly expiresMs: number;
}

/** Holds the winning entry for each key. */
export class ValueTable {
  readonly #limits: StoreLimits;
  readonly #clock: Clocks;
  readonly #collections = new Map<string, Map<string, Stored>>();
  /** For each bucket, the XOR of its entries' 64-bit hashes, stored as two 32-bit halves. */
  readonly #hashes = new Uint32Array(bucketCount * 2);
  #entryCount = 0;
  #byteCount = 0;
  #tombstoneCount = 0;
  /** No tombstone expires earlier. */
  #nextExpiryMs = Number.POSITIVE_INFINITY;

  constructor(limits: StoreLimits, clock: Clocks) {
    this.#limits = limits;
    this.#clock = clock;
  }

  /** How many keys there are, tombstones included. */
  get entryCount(): number {
    return this.#entryCount;
  }

  /** How many bytes the entries take on the wire. */
  get byteCount(): number {
    return this.#byteCount;
  }

  /** The size of the largest new entry that {@link merge} accepts. */
  get freeBytes(): number {
    const { entriesMax, bytesMax } = this.#limits;
    if (this.#entryCount + 1 > entriesMax * foreignShare) return 0;
    return Math.max(0, Math.floor(bytesMax * foreignShare) - this.#byteCount);
  }

  /** The entry under `key`, which may be a tombstone. */
  get(key: EntryKey): Entry | undefined {
    return this.#collections.get(key.collection)?.get(key.key)?.entry;
  }

  /**
   * Returns the entry's hash, which distinguishes entries with equal timestamps, or 0 if it is absent.
   */
  hashOf(key: EntryKey): number {
    return this.#collections.get(key.collection)?.get(key.key)?.low ?? 0;
  }

  /** All entries of a collection, tombstones included, oldest key first. */
  *entriesOf(collection: string): IterableIterator<Entry> {
    for (const stored of this.#collections.get(collection)?.values() ?? []) yield stored.entry;
  }

  /** The entries whose keys fall into one of `buckets`, or all of them. */
  *entriesIn(buckets?: ReadonlySet<number>): IterableIterator<Entry> {
    this.reap();
    for (const collection of this.#collections.values()) {
      for (const stored of collection.values()) {
        if (buckets?.has(stored.bucket) ?? true) yield stored.entry;
      }
    }
  }

  /**
   * Stores a local write. Throws `gossip-values-full`, without changing anything, if a limit would
   * be exceeded.
   */
  put(entry: Entry): void {
    const stored = this.#store(entry, this.#limits.tombstoneMs);
    if (!this.#fits(stored, 1)) throw this.#full();
    this.#replace(stored);
  }

  /** Stores a remote entry if it wins over the local one. */
  merge(entry: Entry): MergeResult {
    const current = this.get(entry);
    if (current !== undefined && compareEntries(entry, current) <= 0) return 'known';
    const leftMs = entry.timestamp.wallMs + this.#limits.tombstoneMs - this.#clock.wallMs();
    if (current === undefined && entry.value === undefined && leftMs <= 0) return 'expired';
    const stored = this.#store(entry, leftMs);
    if (!this.#fits(stored, foreignShare)) return 'full';
    this.#replace(stored);
    return 'applied';
  }

  /** When an entry was stored, by today's wall clock. */
  storedWallMs(key: EntryKey): number {
    const { storedMs } = this.#collections.get(key.collection)!.get(key.key)!;
    return Math.max(0, Math.floor(this.#clock.wallMs() - (this.#clock.monotonicMs() - storedMs)));
  }

  /** Dates an entry at the time when it was stored, and returns it. */
  redate(key: EntryKey): Entry {
    const { entry, storedMs } = this.#collections.get(key.collection)!.get(key.key)!;
    const ageMs = this.#clock.monotonicMs() - storedMs;
    const dated = { ...entry, timestamp: { ...entry.timestamp, wallMs: this.storedWallMs(key) } };
    this.#replace({ ...this.#store(dated, this.#limits.tombstoneMs - ageMs), storedMs });
    return dated;
  }

  /** Removes expired tombstones and returns their number. */
  reap(): number {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs < this.#nextExpiryMs) return 0;
    const before = this.#entryCount;
    this.#nextExpiryMs = Number.POSITIVE_INFINITY;
    for (const collection of this.#collections.values()) {
      for (const stored of collection.values()) {
        if (stored.expiresMs <= nowMs) this.#remove(stored);
        else this.#nextExpiryMs = Math.min(this.#nextExpiryMs, stored.expiresMs);
      }
    }
    return before - this.#entryCount;
  }

  /** The 64-bit hashes of all buckets, each as two 32-bit halves. */
  bucketHashes(): Uint32Array {
    this.reap();
    return this.#hashes.slice();
  }

  #store(entry: Entry, tombstoneMs: number): Stored {
    const encoded = encodeEntry(entry);
    const bucket = hashBytes(new TextEncoder().encode(idOf(entry))).low % bucketCount;
    const storedMs = this.#clock.monotonicMs();
    const expiresMs = entry.value === undefined ? storedMs + tombstoneMs : Number.POSITIVE_INFINITY;
    return { entry, bytes: encoded.length, ...hashBytes(encoded), bucket, storedMs, expiresMs };
  }

  #fits(stored: Stored, share: number): boolean {
    const current = this.#collections.get(stored.entry.collection)?.get(stored.entry.key);
    const entries = this.#entryCount + (current === undefined ? 1 : 0);
    const bytes = this.#byteCount + stored.bytes - (current?.bytes ?? 0);
    // Always allow a delete or a write that does not grow the store, so that it can be emptied.
    const isDelete = stored.entry.value === undefined;
    if (current !== undefined && (isDelete || stored.bytes <= current.bytes)) return true;
    const { entriesMax, bytesMax } = this.#limits;
    if (entries <= entriesMax * share && bytes <= bytesMax * share) return true;
    return this.reap() > 0 && this.#fits(stored, share);
  }

  #full(): QuorateError {
    const { entriesMax, bytesMax, tombstoneMs } = this.#limits;
    const [entries, bytes, tombstones] = [this.#entryCount, this.#byteCount, this.#tombstoneCount];
    return new QuorateError(
      'gossip-values-full',
      `the shared values are full, with ${entries} of ${entriesMax} keys and ${bytes} of ${bytesMax} bytes. ` +
        `${tombstones} keys are tombstones, which count for ${tombstoneMs} ms after their deletion. ` +
        'On all members, raise `values.entriesMax` or `values.bytesMax`, or lower `values.tombstoneMs`',
      { details: { entries, bytes, tombstones } },
    );
  }

  #replace(stored: Stored): void {
    const { collection: name, key } = stored.entry;
    const collection = this.#collections.getOrInsertComputed(name, () => new Map<string, Stored>());
    const current = collection.get(key);
    if (current !== undefined) this.#count(current, -1);
    collection.set(key, stored);
    this.#count(stored, 1);
    this.#nextExpiryMs = Math.min(this.#nextExpiryMs, stored.expiresMs);
  }

  #remove(stored: Stored): void {
    const collection = this.#collections.get(stored.entry.collection);
    collection?.delete(stored.entry.key);
    if (collection?.size === 0) this.#collections.delete(stored.entry.collection);
    this.#count(stored, -1);
  }

  #count(stored: Stored, by: 1 | -1): void {
    this.#entryCount += by;
    this.#byteCount += by * stored.bytes;
    if (stored.entry.value === undefined) this.#tombstoneCount += by;
    toggle(this.#hashes, stored);
  }
}

/** Adds an entry to its bucket's hash or removes it: XOR is its own inverse. */
function toggle(hashes: Uint32Array, stored: Stored): void {
  const at = stored.bucket * 2;
  hashes[at] = hashes[at]! ^ stored.high;
  hashes[at + 1] = hashes[at + 1]! ^ stored.low;
}

/** Combines all bucket hashes into one 53-bit number. */
export function summaryOf(buckets: Uint32Array): number {
  const bytes = new Uint8Array(buckets.length * 4);
  const view = new DataView(bytes.buffer);
  buckets.forEach((half, index) => {
    view.setUint32(index * 4, half);
  });
  const { high, low } = hashBytes(bytes);
  return (high & 0x1fffff) * 2 ** 32 + low;
}

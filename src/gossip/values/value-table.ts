/**
 * One member's table of shared values. It holds the winning entry seen so far for each key.
 *
 * A delete leaves a tombstone, because a key that is merely gone would be brought back by the next
 * member that still holds it. Tombstones are reaped when they are `tombstoneMs` old; by then gossip
 * has long carried them everywhere. (A member that was cut off for longer may bring a deleted key
 * back; values live in memory, so a restart is not such a case.)
 *
 * For comparing two stores cheaply, keys are spread over {@link bucketCount} buckets, and each
 * bucket keeps the exclusive-or of the hashes of its entries. Tombstones due to be reaped are left
 * out, so that a member that has already reaped them and one that has not agree.
 *
 * `entriesMax` and `bytesMax` are strict limits for local writes. Remote writes may exceed them by
 * a quarter, so that concurrent writes near the limit still converge. Beyond that, they are
 * rejected and counted.
 */
import { QuorateError } from '../../base/errors.ts';
import { compareEntries, type Entry, type EntryKey, encodeEntry, hashBytes } from './entry.ts';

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

/** The result of merging an entry. Only `applied` changes the store. */
export type MergeResult = 'applied' | 'known' | 'expired' | 'full';

interface Stored {
  readonly entry: Entry;
  readonly bytes: number;
  readonly high: number;
  readonly low: number;
  readonly bucket: number;
}

/** Holds the winning entry for each key. */
export class ValueTable {
  readonly #limits: StoreLimits;
  readonly #collections = new Map<string, Map<string, Stored>>();
  /** For each bucket, the XOR of its entries' 64-bit hashes, stored as two 32-bit halves. */
  readonly #hashes = new Uint32Array(bucketCount * 2);
  #entryCount = 0;
  #byteCount = 0;

  constructor(limits: StoreLimits) {
    this.#limits = limits;
  }

  /** How many keys there are, tombstones included. */
  get entryCount(): number {
    return this.#entryCount;
  }

  /** How many bytes the entries take on the wire. */
  get byteCount(): number {
    return this.#byteCount;
  }

  /** The entry under `key`, which may be a tombstone. */
  get(key: EntryKey): Entry | undefined {
    return this.#collections.get(key.collection)?.get(key.key)?.entry;
  }

  /**
   * Returns the entry's hash, which distinguishes entries with equal stamps, or 0 if it is absent.
   */
  hashOf(key: EntryKey): number {
    return this.#collections.get(key.collection)?.get(key.key)?.low ?? 0;
  }

  /** All entries of a collection, tombstones included, oldest key first. */
  *entriesOf(collection: string): IterableIterator<Entry> {
    for (const stored of this.#collections.get(collection)?.values() ?? []) yield stored.entry;
  }

  /** The entries whose keys fall into one of `buckets`, without tombstones due to be reaped. */
  *entriesIn(buckets: ReadonlySet<number>, nowMs: number): IterableIterator<Entry> {
    for (const collection of this.#collections.values()) {
      for (const stored of collection.values()) {
        if (buckets.has(stored.bucket) && !this.#isExpired(stored.entry, nowMs)) yield stored.entry;
      }
    }
  }

  /**
   * Stores a local write. Throws `gossip-values-full`, without changing anything, if a limit would
   * be exceeded.
   */
  put(entry: Entry): void {
    const stored = store(entry);
    if (!this.#fits(stored, 1)) {
      throw new QuorateError(
        'gossip-values-full',
        'the shared values have reached their entry or byte limit',
        {
          details: { entries: this.#entryCount, bytes: this.#byteCount },
        },
      );
    }
    this.#replace(stored);
  }

  /** Stores a remote entry if it wins over the local one. */
  merge(entry: Entry, nowMs: number): MergeResult {
    const current = this.get(entry);
    if (current !== undefined && compareEntries(entry, current) <= 0) return 'known';
    if (current === undefined && this.#isExpired(entry, nowMs)) return 'expired';
    const stored = store(entry);
    if (!this.#fits(stored, foreignShare)) return 'full';
    this.#replace(stored);
    return 'applied';
  }

  /** Removes expired tombstones and returns their number. */
  reap(nowMs: number): number {
    let reaped = 0;
    for (const collection of this.#collections.values()) {
      for (const stored of collection.values()) {
        if (!this.#isExpired(stored.entry, nowMs)) continue;
        this.#remove(stored);
        reaped++;
      }
    }
    return reaped;
  }

  /** The 64-bit hashes of all buckets at `nowMs`, each as two 32-bit halves. */
  bucketHashes(nowMs: number): Uint32Array {
    const hashes = this.#hashes.slice();
    // Remove expired tombstones from the hashes. There are few, because they are reaped frequently.
    for (const collection of this.#collections.values()) {
      for (const stored of collection.values()) {
        if (this.#isExpired(stored.entry, nowMs)) toggle(hashes, stored);
      }
    }
    return hashes;
  }

  #isExpired(entry: Entry, nowMs: number): boolean {
    return entry.value === undefined && entry.stamp.wallMs + this.#limits.tombstoneMs <= nowMs;
  }

  #fits(stored: Stored, share: number): boolean {
    const current = this.#collections.get(stored.entry.collection)?.get(stored.entry.key);
    const entries = this.#entryCount + (current === undefined ? 1 : 0);
    const bytes = this.#byteCount + stored.bytes - (current?.bytes ?? 0);
    // Always allow a write that does not grow the store, so that a full store can be emptied.
    if (current !== undefined && stored.bytes <= current.bytes) return true;
    return entries <= this.#limits.entriesMax * share && bytes <= this.#limits.bytesMax * share;
  }

  #replace(stored: Stored): void {
    const { collection: name, key } = stored.entry;
    const collection = this.#collections.get(name) ?? new Map<string, Stored>();
    this.#collections.set(name, collection);
    const current = collection.get(key);
    if (current === undefined) {
      this.#entryCount++;
    } else {
      this.#byteCount -= current.bytes;
      toggle(this.#hashes, current);
    }
    collection.set(key, stored);
    this.#byteCount += stored.bytes;
    toggle(this.#hashes, stored);
  }

  #remove(stored: Stored): void {
    const collection = this.#collections.get(stored.entry.collection);
    collection?.delete(stored.entry.key);
    if (collection?.size === 0) this.#collections.delete(stored.entry.collection);
    this.#entryCount--;
    this.#byteCount -= stored.bytes;
    toggle(this.#hashes, stored);
  }
}

function store(entry: Entry): Stored {
  const encoded = encodeEntry(entry);
  const { high, low } = hashBytes(encoded);
  const names = new TextEncoder().encode(`${entry.collection}\u0000${entry.key}`);
  const bucket = hashBytes(names).low % bucketCount;
  return { entry, bytes: encoded.length, high, low, bucket };
}

/** Adds an entry to its bucket's hash or removes it: XOR is its own inverse. */
function toggle(hashes: Uint32Array, stored: Stored): void {
  const at = stored.bucket * 2;
  hashes[at] = hashes[at]! ^ stored.high;
  hashes[at + 1] = hashes[at + 1]! ^ stored.low;
}

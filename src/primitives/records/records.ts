/**
 * Replicated state without history: counters, rate limits, queue items and their indexes.
 *
 * Records are cached as objects and written back in bulk, so a counter that changes a thousand times
 * between two flushes is encoded once. Replicas flush and evict at different times, so a value must
 * mean the same after a JSON round trip, and every change goes through `set` or `edit`.
 *
 * Write-back runs in slices, oldest change first. The store may hold any mix of old and new records
 * in between, so it may be flushed or snapshotted only right after `save`.
 */
import { ByteSlab } from '../../base/byte-slab.ts';
import { isExtended, isolate } from '../../base/prototypes.ts';
import { packedBytesMax } from '../../storage/byte-blocks.ts';
import type { LayeredStore } from '../../storage/layered-store.ts';
import type { ByteString } from '../byte-string.ts';
import { decodeRecord, encodeBorrowed } from './record-codec.ts';
import { readRow, writeRow } from './record-table.ts';

const clean = -1;

class Cached {
  readonly key: ByteString;
  /** Undefined if the record does not exist. */
  value: unknown;
  body: Uint8Array | undefined;
  /** Approximate size. */
  bytes: number;
  /** Its position in the list of dirty records, or `clean`. */
  dirtyAt = clean;
  isCold = false;
  leavesOnWrite = false;
  /** False if the record is known not to be on disk. Deleting it then needs no disk write. */
  maybeStored: boolean;

  constructor(key: ByteString, bytes: number, maybeStored: boolean) {
    this.key = key;
    this.bytes = bytes;
    this.maybeStored = maybeStored;
  }
}

export interface RecordLimits {
  /** Changes are written back once they reach this size. */
  readonly dirtyBytes: number;
  /** The size of each of the cache's two generations. */
  readonly generationBytes: number;
}

const defaultLimits: RecordLimits = { dirtyBytes: 3 * 2 ** 20, generationBytes: 8 * 2 ** 20 };
/** A generation also ends after this time, or a lightly used store would fill the cache with finished items. */
export const generationMs = 300_000;
const overheadBytes = 160;
const bodies = new ByteSlab();
/**
 * Write-back runs in slices of at least `dirtyBytes` divided by this: by default 8 KiB, or 40
 * records. Between requests it is 1 KiB, which adds less to a request than the request itself costs.
 */
const slicesMax = { hurried: 384, paced: 3_072 };
/**
 * Each slice writes at least this multiple of the bytes dirtied since the last, so write-back ends.
 */
const paceFactor = 3;
/**
 * A cold record is evicted after `kept` later marks, so it is usually freed by a minor garbage
 * collection. After an entry with over `busyChanges` changes they stay cached: at that rate, retention
 * soon reads or deletes them.
 */
export const coldLimits = { kept: 32, busyChanges: 256, bytesPerEntry: 8 * 1024 };

/** A value that keeps its body in parts, so that it can change one without copying the others. */
export abstract class Composite {
  abstract readonly parts: readonly (Uint8Array | undefined)[];
  /**
   * Calls `isolate` on the objects that it holds, to hide additions to `Object.prototype` from
   * them.
   */
  abstract isolate(): void;
}

/**
 * Hides additions to `Object.prototype` from a value. It runs on every access, because the addition
 * may have come after the record was cached.
 */
function isolated<Value>(value: Value): Value {
  if (!isExtended) return value;
  if (value instanceof Composite) value.isolate();
  return isolate(value);
}

export class Records {
  /** The number of changes so far. It is equal on replicas that applied the same commands. */
  changes = 0;
  /** Counts the records written back. It differs between replicas. */
  writes: number;
  readonly #storage: LayeredStore;
  readonly #limits: RecordLimits;
  // Assigned in the constructor, so that V8 does not take them for constants. It would inline them
  // into every store operation, and discard all of that code at the first write-back.
  #young!: Map<ByteString, Cached>;
  #old!: Map<ByteString, Cached | undefined>;
  #dirty!: Cached[];
  #youngBytes = 0;
  #youngSinceMs: number | undefined;
  #isAged = false;
  /** How many records at the start of `#dirty` are written. */
  #written = 0;
  #dirtyBytes = 0;
  /** The bytes that became dirty since the last slice or `trim`. */
  #grownBytes = 0;
  #isTrimming = false;
  readonly #cold: Cached[] = [];
  #changesAtTrim = 0;
  /** What the running {@link Records.scan} has loaded. */
  #scanned: Cached[] | undefined;

  constructor(storage: LayeredStore, limits: RecordLimits = defaultLimits) {
    this.#storage = storage;
    this.#limits = limits;
    this.writes = 0;
    this.reset();
  }

  /** Do not modify the result without calling {@link Records.edit}. */
  get<Value>(key: ByteString): Value | undefined {
    // A command reads dozens of records, so a cache hit makes no further calls. In a process that
    // V8 has not optimized yet, those calls would be a fifth of all that a workflow makes.
    const { value } = this.#young.get(key) ?? this.#load(key);
    return (isExtended ? isolated(value) : value) as Value | undefined;
  }

  /** Like {@link Records.get}, for a record that seldom exists. Its absence stays out of the cache. */
  find<Value>(key: ByteString): Value | undefined {
    const known = this.#cached(key);
    const row = known === undefined ? readRow(this.#storage, key) : undefined;
    return isolated((known ?? (row && this.#load(key, row)))?.value) as Value | undefined;
  }

  body(key: ByteString): Uint8Array | undefined {
    return this.#load(key).body;
  }

  /** Returns an existing record for modification in place. */
  edit<Value>(key: ByteString, addedBytes = 0): Value {
    const cached = this.#young.get(key) ?? this.#load(key);
    if (cached.dirtyAt !== clean && addedBytes === 0) this.changes++;
    else this.#changed(cached, addedBytes);
    return (isExtended ? isolated(cached.value) : cached.value) as Value;
  }

  /** Takes ownership of `value` and `body`. */
  set<Value>(key: ByteString, value: Value, body?: Uint8Array): Value {
    return this.#replace(this.#cached(key) ?? this.#add(key, true), value, body);
  }

  /** Like {@link Records.set}, for a key that is known not to exist. */
  create<Value>(key: ByteString, value: Value, body?: Uint8Array): Value {
    return this.#replace(this.#cached(key) ?? this.#add(key, false), value, body);
  }

  /**
   * Replaces a cached value with a class instance that encodes identically. Does not mark it dirty.
   */
  revive<Value>(key: ByteString, value: Value): Value {
    const cached = this.#load(key);
    cached.value = value;
    cached.body = undefined;
    return isolated(value);
  }

  delete(key: ByteString): void {
    this.set(key, undefined);
  }

  /** Like {@link Records.delete}, for a record that is not read again soon. It stays out of the cache. */
  drop(key: ByteString): void {
    if (this.#cached(key) !== undefined) return this.delete(key);
    this.changes++;
    writeRow(this.#storage, key, undefined);
  }

  /** Hints that a cached record, or its absence, is not needed again soon. `set` undoes that. */
  markCold(key: ByteString): void {
    const cold = this.#cold;
    const cached = cold.length < 4 * coldLimits.kept ? this.#young.get(key) : undefined;
    if (cached === undefined || cached.bytes > coldLimits.bytesPerEntry) return;
    cached.isCold = true;
    if (cold.at(-1) !== cached) cold.push(cached);
  }

  /** Hints that a changed record is not needed again soon, so it leaves the cache once it is written. */
  evictOnWrite(key: ByteString): void {
    const cached = this.#young.get(key);
    if (cached !== undefined && cached.dirtyAt !== clean) cached.leavesOnWrite = true;
  }

  /**
   * Runs a query whose records are not needed again. Those that it loads leave the cache at once, so they
   * displace no others, and do not lengthen garbage collections.
   */
  scan<Result>(read: () => Result): Result {
    const loaded: Cached[] = [];
    this.#scanned = loaded;
    try {
      return read();
    } finally {
      this.#scanned = undefined;
      for (const cached of loaded) if (cached.dirtyAt === clean) this.#evict(cached);
    }
  }

  /** The size of the records that the cache can hold. */
  get capacityBytes(): number {
    return 2 * this.#limits.generationBytes;
  }

  /** The estimated size of the records that are not written back yet. */
  get dirtyBytes(): number {
    return this.#dirtyBytes;
  }

  /** Adds one to a numeric record and returns the sum. */
  increment(key: ByteString): number {
    return this.set(key, (this.get<number>(key) ?? 0) + 1);
  }

  /** Whether any change has not reached the store. */
  get isDirty(): boolean {
    return this.#dirty.length > 0;
  }

  /** Writes all changes to the store. Call it between commands, and before a flush or snapshot. */
  save(): void {
    this.#writeBack(Number.POSITIVE_INFINITY);
  }

  /** Writes a slice of the changes, between commands. Returns whether any are left. */
  saveSome(isHurried = true): boolean {
    this.#writeBack(this.#limits.dirtyBytes / (isHurried ? slicesMax.hurried : slicesMax.paced));
    return this.isDirty;
  }

  /** Notes the cluster's time, so that {@link Records.trim} evicts the records that are no longer used. */
  age(nowMs: number): void {
    this.#youngSinceMs ??= nowMs;
    this.#isAged = nowMs - this.#youngSinceMs >= generationMs;
  }

  /**
   * Keeps memory bounded. Call it between commands.
   * @param isRead called for a read; many can run in one event loop turn, so each writes back only
   * what it must
   */
  trim(isRead = false): void {
    if (!isRead) this.#evictCold();
    const endsGeneration = this.#isAged || this.#youngBytes > this.#limits.generationBytes;
    this.#isTrimming ||= endsGeneration || this.#dirtyBytes > this.#limits.dirtyBytes;
    if (!this.#isTrimming) {
      // If `saveSome` has begun a write-back, keep counting the growth: its next slice must outpace
      // it.
      if (this.#written === 0) this.#grownBytes = 0;
      return;
    }
    // Reads can fill the cache faster than small slices finish, so slices grow with the overflow.
    const excess = Math.max(0, this.#youngBytes / this.#limits.generationBytes - 1.25);
    this.#writeBack(
      this.#limits.dirtyBytes * ((isRead && excess === 0 ? 0 : 1 / slicesMax.paced) + excess / 8),
    );
    // Dirty records must stay in the young generation.
    if (this.isDirty || !endsGeneration) return;
    this.#old = this.#young;
    this.#beginGeneration();
  }

  /** Drops the cache with its changes, because the store's content is being replaced. */
  reset(): void {
    this.#beginGeneration();
    this.#old = new Map();
    this.#cold.length = 0;
    this.#markClean();
  }

  #beginGeneration(): void {
    this.#young = new Map();
    this.#youngBytes = 0;
    this.#youngSinceMs = undefined;
    this.#isAged = false;
  }

  #evictCold(): void {
    const cold = this.#cold;
    if (this.changes - this.#changesAtTrim > coldLimits.busyChanges) cold.length = 0;
    this.#changesAtTrim = this.changes;
    for (let bytes = 0; cold.length > coldLimits.kept && bytes < coldLimits.bytesPerEntry;) {
      const cached = cold.shift()!;
      if (!cached.isCold || cached.bytes > coldLimits.bytesPerEntry) continue;
      if (cold.includes(cached) || this.#young.get(cached.key) !== cached) continue;
      if (cached.dirtyAt !== clean) bytes += this.#writeOutOfOrder(cached);
      this.#evict(cached);
    }
  }

  #evict({ key, bytes }: Cached): void {
    this.#young.delete(key);
    // Keep counting a quarter of its size, so that the generations still rotate. Otherwise
    // long-lived records could pin mostly unused slabs.
    this.#youngBytes -= bytes - (bytes >> 2);
  }

  #writeOutOfOrder(cached: Cached): number {
    const dirty = this.#dirty;
    const last = dirty.pop()!;
    last.dirtyAt = cached.dirtyAt;
    if (last !== cached) dirty[last.dirtyAt] = last;
    const bytes = this.#write(cached);
    if (this.#written === dirty.length) this.#markClean();
    return bytes;
  }

  #writeBack(sliceBytes: number): void {
    const dirty = this.#dirty;
    // Count down two amounts: the slice's encoded bytes, and the estimated dirty bytes to clear.
    const dirtyBytesMax = this.#dirtyBytes - paceFactor * this.#grownBytes;
    let bytes = 0;
    while (
      this.#written < dirty.length &&
      (bytes < sliceBytes || this.#dirtyBytes > dirtyBytesMax)
    ) {
      const cached = dirty[this.#written++]!;
      bytes += this.#write(cached);
      if (cached.leavesOnWrite) this.#evict(cached);
    }
    this.#grownBytes = 0;
    if (this.#written === dirty.length) this.#markClean();
    this.#storage.commit();
  }

  /** Returns the record's size. */
  #write(cached: Cached): number {
    const { key, value } = cached;
    const body = value instanceof Composite ? value.parts : cached.body;
    const bytes = value === undefined ? undefined : encodeBorrowed(value, body);
    if (bytes !== undefined || cached.maybeStored) writeRow(this.#storage, key, bytes);
    if (bytes === undefined) this.#young.delete(key);
    this.writes++;
    cached.dirtyAt = clean;
    cached.maybeStored = bytes !== undefined;
    // Optimized code reads a buffer's length as a float, which would make every size a float.
    const size = (overheadBytes + key.length + (bytes?.length ?? 0)) | 0;
    this.#dirtyBytes -= cached.bytes;
    this.#youngBytes += size - cached.bytes;
    cached.bytes = size;
    return size;
  }

  #markClean(): void {
    this.#dirty = [];
    this.#written = 0;
    this.#dirtyBytes = 0;
    this.#grownBytes = 0;
    this.#isTrimming = false;
  }

  #replace<Value>(cached: Cached, value: Value, body: Uint8Array | undefined): Value {
    this.#changed(cached, (body?.length ?? 0) - (cached.body?.length ?? 0));
    cached.value = value;
    cached.body = body;
    cached.isCold = false;
    return isolated(value);
  }

  #changed(cached: Cached, addedBytes: number): void {
    this.changes++;
    if (cached.dirtyAt === clean) {
      cached.dirtyAt = this.#dirty.push(cached) - 1;
      this.#dirtyBytes += cached.bytes;
      this.#grownBytes += cached.bytes;
    }
    if (addedBytes > 0) this.#grownBytes += addedBytes;
    cached.bytes += addedBytes;
    this.#dirtyBytes += addedBytes;
    this.#youngBytes += addedBytes;
  }

  #cached(key: ByteString): Cached | undefined {
    const young = this.#young.get(key);
    if (young !== undefined) return young;
    const old = this.#old.get(key);
    if (old === undefined) return undefined;
    // Deleting would make the map reallocate its table as it shrinks.
    this.#old.set(key, undefined);
    this.#young.set(key, old);
    this.#youngBytes += old.bytes;
    return old;
  }

  #load(key: ByteString, row?: Uint8Array): Cached {
    const known = this.#cached(key);
    if (known !== undefined) return known;
    const bytes = row ?? readRow(this.#storage, key);
    const cached = this.#add(key, bytes !== undefined, bytes?.length);
    this.#scanned?.push(cached);
    if (bytes === undefined) return cached;
    const { value, body } = decodeRecord(bytes);
    cached.value = value;
    // A small body is a view of a buffer that other reads share, and would keep all of it alive.
    cached.body = body && body.length <= packedBytesMax ? bodies.copy(body) : body;
    return cached;
  }

  #add(key: ByteString, maybeStored: boolean, size = 0): Cached {
    const bytes = (overheadBytes + key.length + size) | 0;
    const cached = new Cached(key, bytes, maybeStored);
    this.#young.set(key, cached);
    this.#youngBytes += bytes;
    return cached;
  }
}

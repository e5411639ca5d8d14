/**
 * OrderedStore: a persistent, lexicographically ordered map from bytes to bytes, which may be
 * larger than memory.
 *
 * Reads are synchronous and consistent. A batch is synced atomically, even across a power loss.
 * Unsynced changes are recovered from the Raft log.
 *
 * Keys are 1 … {@link storeKeyBytesMax} bytes. Errors: `disk-failed`, `disk-full`, `store-damaged`.
 */

import type { QuorateError } from '../base/errors.ts';
import type { Answer, Done } from './callbacks.ts';
import type { PackedWrites } from './packed-writes.ts';

/** The maximum key size. Layers that build keys must handle longer user keys themselves. */
export const storeKeyBytesMax = 1900;

/** The bounds and direction of a scan. `from` is inclusive and `to` is exclusive. */
export interface StoreRange {
  readonly from?: Uint8Array;
  readonly to?: Uint8Array;
  /** Scans in descending key order. */
  readonly reverse?: boolean;
}

/** A key and its value. Both belong to the reader. */
export interface StorePair {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** One consistent state, read synchronously. */
export interface StoreView {
  get(key: Uint8Array): Uint8Array | undefined;
  /**
   * Iterates in order. An unfinished iterator must be ended with `return()`, as `for … of` does.
   */
  range(range: StoreRange): IterableIterator<StorePair>;
}

/** A point-in-time view. It prevents space reuse, so call {@link StoreSnapshot.close} soon. */
export interface StoreSnapshot extends StoreView {
  /** Like `range`, but each step may overwrite all earlier pairs except the latest. */
  borrowedRange?(range: StoreRange): IterableIterator<StorePair>;
  close(): void;
}

/** One change of a batch; `value` undefined removes the key. */
export interface StoreWrite {
  readonly key: Uint8Array;
  readonly value: Uint8Array | undefined;
}

/** The changes of a flush. They are iterated incrementally, and more than once. */
export interface LongBatch extends Iterable<StoreWrite> {
  /** An upper bound on the number of changes. */
  readonly size?: number;
  /** An upper bound on those that are not appended, and so may each change another page. */
  readonly scatteredCount?: number | undefined;
  /** Packs the changes, in short steps. The result is valid until the write has completed. */
  pack?(): Generator<void, PackedWrites, void>;
}

/** A store's disk usage. */
export interface StoreSize {
  /** The total size of its files. */
  readonly fileBytes: number;
  /** The bytes that are in use. */
  readonly usedBytes: number;
}

/**
 * An open store. Reads see the last acknowledged batch, or a later one. An iterator over the store
 * itself must be exhausted or ended in the event loop turn that created it.
 */
export interface OrderedStore extends StoreView {
  /**
   * Applies a batch atomically and syncs it. Batches take effect in the order of their calls. A value
   * over 1 KiB must not be replaced or removed before its write has ended: see "Large values" in
   * storage/README.md.
   */
  write(batch: readonly StoreWrite[], done: Done): void;
  /**
   * Like `write`, but never blocks the event loop for long. Until it completes, reads may see part of
   * the batch, and nothing in it may change.
   * @param mayPause while it returns true, the write leaves most of the time to other work
   * @param sizeBytes an estimate of the batch's size
   */
  writeLong?(batch: LongBatch, done: Done, mayPause?: () => boolean, sizeBytes?: number): void;
  /** True if the event loop's work for a packed batch does not depend on its number of changes. */
  readonly takesLargeBatches?: boolean;
  /** True while the store has no reference to the keys and values of its completed writes. */
  readonly hasCopiedWrites?: boolean;
  /** Removes everything, as one durable step in the order of the batches. */
  clear(done: Done): void;
  snapshot(): StoreSnapshot;
  size(): StoreSize;
  /**
   * Returns unused file space to the disk while the store stays in use. Fails with `disk-full` if
   * there is no space for the copy that this may need.
   */
  shrink?(done: Done): void;
  /**
   * The error from a failed read, usually `store-damaged` for a corrupt record. Once it is set,
   * nothing derived from this store can be trusted.
   */
  readonly damage?: QuorateError | undefined;
  /** Waits for pending writes. */
  close(done: Done): void;
}

/** Manages stores. Paths are relative to the member's directory, as in the Disk port. */
export interface Stores {
  /** Opens the store in a directory, creating it if necessary. */
  open(path: string, answer: Answer<OrderedStore>): void;
  /** Removes the stores at or below this path, which must not be open. Other files stay. */
  remove(path: string, done: Done): void;
  /** Moves a closed store to a path that has none. */
  move?(from: string, to: string, done: Done): void;
}

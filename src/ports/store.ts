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

/** The longest key. Longer keys of users are the business of those who lay out the keys. */
export const storeKeyBytesMax = 1900;

/** Bounds and direction of a walk; `from` is included, `to` is not. */
export interface StoreRange {
  readonly from?: Uint8Array;
  readonly to?: Uint8Array;
  /** From the last key to the first. */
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
  /** Entries in order. A walk that is not used up must be ended with `return()`, as `for … of` does. */
  range(range: StoreRange): IterableIterator<StorePair>;
}

/** A state kept as it was. Holding it keeps space from being reused: {@link StoreSnapshot.close} it soon. */
export interface StoreSnapshot extends StoreView {
  close(): void;
}

/** One change of a batch; `value` undefined removes the key. */
export interface StoreWrite {
  readonly key: Uint8Array;
  readonly value: Uint8Array | undefined;
}

/** What a store occupies. */
export interface StoreSize {
  /** Bytes of its files. */
  readonly fileBytes: number;
  /** Of those, bytes that hold something. */
  readonly usedBytes: number;
}

/**
 * An open store: its reads see the last batch whose write has been answered, or a later one. A walk
 * over the store itself is used up, or ended, within the turn in which it began.
 */
export interface OrderedStore extends StoreView {
  /** Applies a batch atomically and syncs it. Batches take effect in the order of their calls. */
  write(batch: readonly StoreWrite[], done: Done): void;
  /**
   * The same for a batch that is so large that handing it over in one go would hold everybody up: it is
   * walked a little at a time, and more than once. Until it is answered, reads may see some of it.
   */
  writeLong?(batch: Iterable<StoreWrite>, done: Done): void;
  /** Removes everything, as one durable step in the order of the batches. */
  clear(done: Done): void;
  snapshot(): StoreSnapshot;
  size(): StoreSize;
  /**
   * Gives back to the disk what its files hold for nothing, while the store is used. `disk-full`: there
   * is no room for the copy that this may take.
   */
  shrink?(done: Done): void;
  /**
   * Why a reading failed: mostly as `store-damaged`, over a record that is not what was written.
   * Nothing that rests on this store can be trusted any more.
   */
  readonly damage?: QuorateError | undefined;
  /** Waits for what is being written. */
  close(done: Done): void;
}

/** Where stores are: a name is a path relative to the member's directory, as in the Disk port. */
export interface Stores {
  /** Opens the store in that directory, made if it is not there. */
  open(path: string, answer: Answer<OrderedStore>): void;
  /** Removes a store that is not open, with all its files. */
  remove(path: string, done: Done): void;
  /** Moves a store that is not open to where none is. */
  move?(from: string, to: string, done: Done): void;
}

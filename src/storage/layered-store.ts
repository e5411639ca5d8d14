/**
 * A store with a write-back memory layer. The Raft log already makes commands durable, so their
 * effects go to the layer, which reads check first. The layer is flushed periodically as one sorted
 * batch, with a mark of the last applied command. The store therefore always holds the state at a
 * command boundary, and recovery replays the log from there.
 *
 * Writes go to the *open* layers, and belong to the current command until {@link LayeredStore.commit} or
 * {@link LayeredStore.rollback}. {@link LayeredStore.adopt} inserts a large command's staged writes below
 * new open layers. A flush makes all of these *frozen*, writes them while the next ones fill, and drops them.
 *
 * Keys are 1 … 1900 bytes, and a leading zero byte is reserved. The layer takes ownership of the
 * buffers passed in, and callers must not modify those returned.
 */

import { assert } from '../base/assert.ts';
import type { QuorateError } from '../base/errors.ts';
import { has } from '../base/prototypes.ts';
import type { Done } from '../ports/callbacks.ts';
import {
  type OrderedStore,
  type StorePair,
  type StoreRange,
  type StoreSize,
  type StoreView,
  storeKeyBytesMax,
} from '../ports/store.ts';
import { packedBytesMax } from './byte-blocks.ts';
import type { DecodedLayer } from './decoded-layer.ts';
import { LayerBatch, stacked, unpacked } from './layer-writes.ts';
import { LayeredSnapshot, withoutMark } from './layered-snapshot.ts';
import { type Layered, type LayerView, MergedIterator } from './merged-iterator.ts';
import { OpenLayers } from './open-layers.ts';
import { Run } from './run.ts';
import { decodeMark, encodeMark, type StoreMark } from './store-mark.ts';
import type { WriteTable } from './write-table.ts';

/** The size limits of the memory layer. */
export interface LayerLimits {
  /** The size at which a flush is due. Also the batch size of a restore. */
  readonly muchBytes: number;
  /** The size, excluding the batch being written, at which applying should wait for that write. */
  readonly fullBytes: number;
}

/**
 * `fullBytes` is large enough for `quorate/store` to write back its whole record cache at once,
 * without delaying any command.
 */
export const defaultLayerLimits: LayerLimits = { muchBytes: 2 ** 20, fullBytes: 8 * 2 ** 20 };

/** A batch beyond either limit may take long to write, or to pass to the store at once. */
const shortBatchMax = { entries: 2_500, bytes: 5 * 2 ** 20 };

/** Multiplies `fullBytes` while a batch is written that is not short. */
const longerBy = 8;

/**
 * A run may grow by this multiple of `muchBytes` before it counts. The longer a flush waits, the more
 * writes to the same keys it saves, and a run takes little memory.
 */
const freeRunFactor = 7;

const markKey = Uint8Array.of(0);

/** Implements the engine's `Kept` interface (on-disk state) for the state machine that uses it. */
export class LayeredStore implements StoreView {
  readonly #store: OrderedStore;
  readonly #limits: LayerLimits;
  readonly #open: OpenLayers;
  /** Unflushed layers that are no longer open, newest first. */
  #below: readonly LayerView[] = [];
  #belowBytes = 0;
  #frozen: readonly LayerView[] = [];
  #frozenBytes = 0;
  #mark: StoreMark | undefined;
  /** Incremented by anything that invalidates an open iterator. */
  #changes = 0;
  /** Hides the store's contents from reads while an old state is being cleared. */
  #masked = false;
  #restoring = false;
  /** Whether a snapshot may refer to the layers of the current restore. */
  #hasSharedLayers = false;
  #writing = false;
  /** Whether the in-flight batch is beyond `shortBatchMax`. */
  #writesLong = false;
  #didLastWriteFail = false;
  /** Whether the caller of the latest flush lets it run slowly. */
  #mayPause: (() => boolean) | undefined;
  /** Counts restores, so that the completion of an earlier flush does not affect the new state. */
  #generation = 0;
  #failure: QuorateError | undefined;
  #waiting: Done | undefined;

  /** @param store an open store with no other writer */
  constructor(store: OrderedStore, limits: LayerLimits = defaultLayerLimits) {
    assert(limits.muchBytes <= limits.fullBytes, 'muchBytes must not exceed fullBytes');
    this.#store = store;
    this.#limits = limits;
    this.#open = new OpenLayers(
      has(store, 'takesLargeBatches') && store.takesLargeBatches === true,
    );
    const mark = store.get(markKey);
    if (mark !== undefined) this.#mark = decodeMark(mark);
    // Data without a stored log position (the mark) is left over from an unfinished restore.
    else if (!isEmpty(store)) this.#clear();
  }

  /** Installs the decoded layer. A store has at most one. */
  cover(layer: DecodedLayer): void {
    assert(this.#open.decoded === undefined, 'the store already has a decoded layer');
    this.#open.decoded = layer;
  }

  get(key: Uint8Array): Uint8Array | undefined {
    let found = this.#open.get(key);
    if (found === undefined) found = firstIn(this.#below, key);
    if (found === undefined) found = firstIn(this.#frozen, key);
    if (found !== undefined) return found ?? undefined;
    return this.#masked ? undefined : this.#store.get(key);
  }

  /**
   * Iterates over the current state, which must not change until the iteration ends.
   * @param above additional layers that take precedence over this store's
   */
  range(range: StoreRange, above: readonly LayerView[] = []): IterableIterator<StorePair> {
    const changes = this.#changes;
    const layers = [...above, ...this.#open.layers, ...this.#below, ...this.#frozen];
    const bounds = withoutMark(range);
    return new MergedIterator(
      layers.map((layer) => layer.cursor(bounds)),
      this.#masked ? undefined : this.#store.range(bounds),
      bounds,
      () => assert(this.#changes === changes, 'the state was modified during iteration'),
    );
  }

  /** Writes a key as part of the current command. */
  put(key: Uint8Array, value: Uint8Array): void {
    this.#set(key, value, false);
  }

  /** Like `put`, for a key that has never been written. It is cheaper if such keys ascend. */
  append(key: Uint8Array, value: Uint8Array): void {
    // A run cannot drop a removed entry, and `memoryStore`, which has no mark, never flushes it.
    const willBeFlushed = this.#mark !== undefined;
    const mayUseRun = willBeFlushed && value.length <= packedBytesMax;
    if (mayUseRun && this.#open.append(key, value)) this.#changes++;
    else this.put(key, value);
  }

  /** Removes a key as part of the current command. The key need not exist. */
  remove(key: Uint8Array): void {
    this.#set(key, null, false);
  }

  /**
   * Like `put`, but the caller may reuse arrays of up to `packedBytesMax`. The write belongs to no
   * command, and is not rolled back.
   */
  putCopy(key: Uint8Array, value: Uint8Array): void {
    this.#set(key, value, true);
  }

  /** The counterpart of `putCopy` for a removal. */
  removeCopy(key: Uint8Array): void {
    // `memoryStore` never flushes, so it would keep each needless tombstone forever.
    if (this.#mark === undefined) {
      this.#changes++;
      this.#open.forget(key);
      if (this.get(key) === undefined) return;
    }
    this.#set(key, null, true);
  }

  /** Publishes a command's staged writes. The store must not have changed since staging began. */
  adopt({ written, bytes }: { readonly written: WriteTable; readonly bytes: number }): void {
    assert(
      !this.uncommitted,
      "cannot adopt a command's writes while another command is uncommitted",
    );
    this.#settle();
    this.#open.decoded?.clear();
    this.#below = [written, ...this.#below];
    this.#belowBytes += bytes;
  }

  /** Keeps the current command's changes. */
  commit(): void {
    this.#open.commit();
  }

  /** Reverts all changes since the last commit, after a command was rejected. */
  rollback(): void {
    this.#open.rollback();
    this.#changes++;
  }

  /**
   * Call this after each command, because a failed disk read may have looked like the command being
   * rejected.
   * @throws QuorateError `store-damaged`, or any other error that made the store unusable
   */
  checkHealth(): void {
    const failure = this.#failed();
    if (failure !== undefined) throw failure;
  }

  #failed(): QuorateError | undefined {
    return this.#failure ?? this.#store.damage;
  }

  /** Whether anything was changed since the last commit. */
  get uncommitted(): boolean {
    return this.#open.uncommitted;
  }

  /**
   * The log position of the last synced flush, or undefined if the store holds no complete state.
   */
  mark(): StoreMark | undefined {
    return this.#mark;
  }

  /**
   * Writes and syncs all committed changes and their log position (`mark`) as one batch. Flushes
   * must not overlap or start during a command. It may be retried after `disk-full`; other failures
   * are permanent.
   */
  flush(mark: StoreMark, done: Done, mayPause?: () => boolean): void {
    assert(!this.uncommitted, 'cannot flush during a command');
    assert(!this.#restoring, 'cannot flush during a restore');
    this.#mayPause = mayPause;
    this.#write(mark, done);
  }

  /**
   * How urgently unflushed changes need a flush: `much` means it is due, `full` that applying must
   * wait.
   */
  pressure(): 'little' | 'much' | 'full' {
    // Trigger a flush, which reports the failure.
    if (this.#failed() !== undefined) return 'much';
    // Frozen layers that failed with `disk-full` count until a retry succeeds, or each would admit more.
    const gathered = this.#open.weight(freeRunFactor * this.#limits.muchBytes) + this.#belowBytes;
    const next = gathered + (this.#writing && !this.#didLastWriteFail ? 0 : this.#frozenBytes);
    if (next >= this.#limits.fullBytes * (this.#writesLong ? longerBy : 1)) return 'full';
    return gathered >= this.#limits.muchBytes ? 'much' : 'little';
  }

  /** Returns a point-in-time view of the committed state. The caller must close it. */
  snapshot(): LayeredSnapshot {
    assert(!this.uncommitted, 'cannot take a snapshot during a command');
    this.#hasSharedLayers = true;
    const closed = [...this.#below, ...this.#frozen];
    const layers = [
      ...this.#open.layers.map((layer) => layer.snapshot()),
      // This keeps a run's blocks from being reused.
      ...closed.map((layer) => (layer instanceof Run ? layer.snapshot() : layer)),
    ];
    return new LayeredSnapshot(layers, this.#masked ? undefined : this.#store.snapshot());
  }

  /** The total and used bytes on disk, excluding unflushed changes. */
  size(): StoreSize {
    return this.#store.size();
  }

  /** Returns unused file space to the file system. The store remains usable meanwhile. */
  shrink(done: Done): void {
    if (this.#store.shrink === undefined || this.#failed() !== undefined) this.#later(done);
    else this.#store.shrink(done);
  }

  /** The size of unflushed changes in bytes. */
  get layerBytes(): number {
    return this.#open.bytes + this.#belowBytes + this.#frozenBytes;
  }

  /**
   * Empties the store so that {@link put} can load another state. No log position is stored until
   * the next flush, so a crash during the restore leaves a store that is recognizably incomplete.
   */
  beginRestore(): void {
    this.#generation++;
    this.#open.clear();
    this.#below = [];
    this.#belowBytes = 0;
    this.#frozen = [];
    this.#frozenBytes = 0;
    this.#changes++;
    this.#mark = undefined;
    this.#restoring = true;
    this.#hasSharedLayers = false;
    // Complete any flush that is still waiting to start: its changes were just discarded.
    const waiting = this.#waiting;
    this.#waiting = undefined;
    if (waiting !== undefined) this.#later(waiting);
    this.#clear();
  }

  /** Completes the restore, after which commands may change the state. */
  endRestore(): void {
    this.commit();
    this.#restoring = false;
  }

  /** Empties the store permanently. Calls `done` once that is durable. */
  clear(done: Done): void {
    this.beginRestore();
    this.#restoring = false;
    this.#store.write([], (error) => done(error ?? this.#failure ?? null));
  }

  /** Applies backpressure between the chunks of a restore: calls `done` when it can accept more. */
  drain(done: Done): void {
    assert(this.#restoring, 'no restore is in progress');
    this.commit();
    const isDue =
      this.#open.bytes >= this.#limits.muchBytes ||
      this.#open.tableSize >= shortBatchMax.entries / 2;
    if (isDue) this.#write(undefined, done);
    else this.#later(done);
  }

  /** Whether a restore may overwrite the buffers of everything that it has put so far. */
  get hasReleasedBuffers(): boolean {
    const isCopied = has(this.#store, 'hasCopiedWrites') && this.#store.hasCopiedWrites === true;
    return isCopied && this.layerBytes === 0 && !this.#hasSharedLayers;
  }

  /** Waits for in-flight writes, then closes the store. Unflushed changes are discarded. */
  close(done: Done): void {
    this.#store.close(done);
  }

  #set(key: Uint8Array, value: Layered, isBorrowed: boolean): void {
    assert(
      key.length > 0 && key.length <= storeKeyBytesMax && key[0] !== 0,
      'a key is too long, empty, or begins with a zero byte',
    );
    this.#changes++;
    if (isBorrowed) this.#open.set(key, value, 'copy');
    else this.#open.set(key, value, this.#restoring ? 'link' : 'set');
  }

  /** Empties the store, hiding its contents until that completes. */
  #clear(): void {
    const generation = this.#generation;
    this.#masked = true;
    this.#writing = true;
    this.#store.clear((error) => {
      if (generation !== this.#generation) return;
      this.#writing = false;
      if (error !== null) this.#failure = error;
      else this.#masked = false;
      this.#changes++;
      this.#resume();
    });
  }

  /** Freezes the current layers and writes them, after any pending clear has finished. */
  #write(mark: StoreMark | undefined, done: Done): void {
    if (this.#failed() !== undefined) return this.#later(done);
    const isIdle = this.#waiting === undefined && (!this.#writing || this.#masked);
    assert(isIdle, 'a flush is already in progress');
    this.#freeze();
    if (!this.#writing) return this.#send(mark, done);
    const generation = this.#generation;
    this.#waiting = (error) => {
      if (error === null && generation === this.#generation) this.#send(mark, done);
      else done(error);
    };
  }

  #send(mark: StoreMark | undefined, done: Done): void {
    this.#writing = true;
    const generation = this.#generation;
    const batch = new LayerBatch(
      mark === undefined ? this.#frozen : [runOf(mark), ...this.#frozen],
    );
    this.#hand(batch, mark !== undefined, (error) => {
      if (generation !== this.#generation) {
        done(error);
        return;
      }
      this.#writing = false;
      this.#writesLong = false;
      this.#didLastWriteFail = error !== null;
      this.#changes++;
      if (error === null) {
        this.#frozen = [];
        this.#frozenBytes = 0;
        batch.recycle();
        if (mark !== undefined) this.#mark = mark;
      } else if (error.code !== 'disk-full') this.#failure = error;
      done(error);
      this.#resume();
    });
  }

  /** @param isFlush false for a part of a restore, which is short */
  #hand(batch: LayerBatch, isFlush: boolean, done: Done): void {
    const isShort = batch.size <= shortBatchMax.entries && this.#frozenBytes <= shortBatchMax.bytes;
    // On a full disk, a short batch needs the least space at once, and a longer one in slices.
    const lacksSpace = this.#didLastWriteFail;
    if (!isFlush || (lacksSpace && isShort) || this.#store.writeLong === undefined) {
      this.#store.write([...batch], done);
      return;
    }
    this.#writesLong = !isShort;
    const mayPause = (): boolean =>
      this.#mayPause?.() === true &&
      this.#frozenBytes < this.#limits.fullBytes &&
      this.pressure() === 'little';
    const isHuge = this.#frozenBytes > 2 * this.#limits.fullBytes;
    const offered = isHuge || lacksSpace ? unpacked(batch) : batch;
    this.#store.writeLong(offered, done, mayPause, this.#frozenBytes);
  }

  /** Layers of a flush that failed with `disk-full` are still frozen, and join this batch. */
  #freeze(): void {
    this.#settle();
    const [newer, older] = [this.#below, this.#frozen];
    this.#frozen = older.length === 0 ? newer : stacked({ newer, older });
    this.#frozenBytes += this.#belowBytes;
    this.#below = [];
    this.#belowBytes = 0;
  }

  /** Closes the open layers. */
  #settle(): void {
    this.#changes++;
    const { layers, bytes } = this.#open.take();
    this.#below = [...layers, ...this.#below];
    this.#belowBytes += bytes;
  }

  #resume(): void {
    const waiting = this.#waiting;
    this.#waiting = undefined;
    waiting?.(this.#failure ?? null);
  }

  /** Calls `done` asynchronously, with the store's failure if there is one. */
  #later(done: Done): void {
    const failure = this.#failed();
    if (failure === undefined) this.#store.write([], done);
    else this.#store.write([], () => done(failure));
  }
}

function runOf(mark: StoreMark): Run {
  const run = new Run();
  run.add(markKey, encodeMark(mark));
  return run;
}

function firstIn(layers: readonly LayerView[], key: Uint8Array): Layered | undefined {
  for (const layer of layers) {
    const found = layer.get(key);
    if (found !== undefined) return found;
  }
  return undefined;
}

/** Whether a raw store, not yet wrapped in a `LayeredStore`, holds a complete state. */
export function holdsState(store: OrderedStore): boolean {
  return store.get(markKey) !== undefined;
}

function isEmpty(store: OrderedStore): boolean {
  const iterator = store.range({});
  const empty = iterator.next().done === true;
  iterator.return?.();
  return empty;
}

/**
 * Simulated ordered stores, which persist on a node's volume. A batch becomes durable atomically
 * after one delay and is acknowledged after another, so a crash can fall before, between or after
 * the two. The volume's write and sync faults apply under the store's path, but its capacity does
 * not.
 */

import { assert } from '../base/assert.ts';
import { QuorateError } from '../base/errors.ts';
import { recordSum, sumBytes } from '../base/record-sum.ts';
import { viewOf } from '../base/xxhash32.ts';
import type { Answer, Done } from '../ports/callbacks.ts';
import { pathParts } from '../ports/disk-path.ts';
import { packedRecords } from '../ports/packed-writes.ts';
import {
  type LongBatch,
  type OrderedStore,
  type StorePair,
  type StoreRange,
  type StoreSize,
  type StoreSnapshot,
  type Stores,
  type StoreWrite,
  storeKeyBytesMax,
} from '../ports/store.ts';
import { type SortedTable, type SortedView, sortedTable } from '../storage/sorted-table.ts';
import type { SimProcess } from './sim-process.ts';
import type { SimVolume } from './sim-volume.ts';

/** A store's persisted content. */
export type StoreContent = SortedTable<Uint8Array>;

/** See {@link Stores}. */
export class SimStores implements Stores {
  readonly #volume: SimVolume;
  readonly #process: SimProcess;
  readonly #takesLargeBatches: boolean;

  /** @param takesLargeBatches whether the stores act as those that commit on an I/O thread */
  constructor(volume: SimVolume, process: SimProcess, takesLargeBatches: boolean) {
    this.#volume = volume;
    this.#process = process;
    this.#takesLargeBatches = takesLargeBatches;
  }

  open(path: string, callback: Answer<OrderedStore>): void {
    if (!this.#process.calls()) return;
    const parts = pathParts(path);
    this.#volume.plan(this.#process, 'names', `store: open ${path}`, () => {
      if (parts instanceof QuorateError) return callback(parts);
      const failed = this.#volume.failureOf('read', path);
      if (failed !== null) return callback(failure('opening', path));
      const content = this.#volume.stores.getOrInsertComputed(path, () => sortedTable());
      const store = new SimStore(path, content, this.#volume, this.#process);
      store.takesLargeBatches = this.#takesLargeBatches;
      callback(store);
    });
  }

  remove(path: string, done: Done): void {
    if (!this.#process.calls()) return;
    const parts = pathParts(path);
    this.#volume.plan(this.#process, 'sync', `store: remove ${path}`, () => {
      if (parts instanceof QuorateError) return done(parts);
      for (const stored of [...this.#volume.stores.keys()]) {
        if (stored === path || stored.startsWith(`${path}/`)) this.#volume.stores.delete(stored);
      }
      done(null);
    });
  }
}

/** A pending change: a batch of writes, or clearing the store. */
type Change = LongBatch | 'clear';

class SimStore implements OrderedStore {
  takesLargeBatches = false;
  readonly #path: string;
  readonly #content: StoreContent;
  readonly #volume: SimVolume;
  readonly #process: SimProcess;
  /** Batches not yet durable. They are written one at a time, oldest first. */
  readonly #queue: { readonly change: Change; readonly done: Done }[] = [];
  #pendingCount = 0;
  #closing: Done | undefined;

  constructor(path: string, content: StoreContent, volume: SimVolume, process: SimProcess) {
    this.#path = path;
    this.#content = content;
    this.#volume = volume;
    this.#process = process;
  }

  get(key: Uint8Array): Uint8Array | undefined {
    return this.#content.get(key)?.slice();
  }

  range(range: StoreRange): IterableIterator<StorePair> {
    return iterate(this.#content, range);
  }

  write(batch: readonly StoreWrite[], done: Done): void {
    this.#enqueue(batch.map(checkedCopy), done);
  }

  /** The batch is read only when it becomes durable, so a buffer that is reused too soon shows. */
  writeLong(batch: LongBatch, done: Done): void {
    this.#enqueue(batch, done);
  }

  clear(done: Done): void {
    this.#enqueue('clear', done);
  }

  snapshot(): StoreSnapshot {
    const view = this.#content.snapshot();
    return {
      get: (key) => view.get(key)?.slice(),
      range: (range) => iterate(view, range),
      close: () => {},
    };
  }

  size(): StoreSize {
    let usedBytes = 0;
    for (const cursor = this.#content.cursor(); cursor.valid; cursor.advance()) {
      usedBytes += cursor.key.length + cursor.value.length;
    }
    return { fileBytes: usedBytes, usedBytes };
  }

  close(done: Done): void {
    assert(this.#closing === undefined, 'the store is closed');
    this.#closing = done;
    if (this.#pendingCount === 0) this.#finishClose();
  }

  #enqueue(change: Change, done: Done): void {
    assert(this.#closing === undefined, 'the store is closed');
    if (!this.#process.calls()) return;
    this.#pendingCount++;
    this.#queue.push({ change, done });
    if (this.#queue.length === 1) this.#writeNext();
  }

  #writeNext(): void {
    this.#volume.plan(this.#process, 'sync', `store: write ${this.#path}`, () => {
      const { change, done } = this.#queue[0]!;
      const errorCode =
        this.#volume.failureOf('write', this.#path) ?? this.#volume.failureOf('sync', this.#path);
      if (errorCode === null) this.#apply(change);
      this.#volume.plan(this.#process, 'names', `store: written ${this.#path}`, () => {
        this.#queue.shift();
        if (this.#queue.length > 0) this.#writeNext();
        const full = errorCode === 'disk-full' || errorCode === 'short-write';
        this.#pendingCount--;
        done(errorCode === null ? null : failure('writing to', this.#path, full));
        if (this.#pendingCount === 0 && this.#closing !== undefined) this.#finishClose();
      });
    });
  }

  #apply(change: Change): void {
    if (change === 'clear') return this.#content.clear();
    for (const { key, value } of writesOf(change)) {
      if (value === undefined) this.#content.delete(key);
      else this.#content.set(key, value);
    }
  }

  #finishClose(): void {
    const done = this.#closing!;
    this.#volume.plan(this.#process, 'names', `store: close ${this.#path}`, () => done(null));
  }
}

function checkedCopy({ key, value }: StoreWrite): StoreWrite {
  assert(key.length > 0 && key.length <= storeKeyBytesMax, () => `a key of ${key.length} bytes`);
  return { key: key.slice(), value: value?.slice() };
}

/** Reads a batch in its packed form if it has one, as the real store does. */
function writesOf(batch: LongBatch): readonly StoreWrite[] {
  if (Array.isArray(batch)) return batch;
  const steps = batch.pack?.();
  if (steps === undefined) return Array.from(batch, checkedCopy);
  let step = steps.next();
  while (step.done !== true) step = steps.next();
  return packedRecords(step.value).map(({ key, value }) =>
    checkedCopy({ key, value: value && verified(key, value) }),
  );
}

function verified(key: Uint8Array, record: Uint8Array): Uint8Array {
  const [view, end] = [viewOf(record), record.length - sumBytes];
  const sum = recordSum({ bytes: key, from: 0, end: key.length }, view, 0, end);
  assert(sum === view.getUint32(end, true), 'a packed record does not match its checksum');
  return record.subarray(0, end);
}

function* iterate(view: SortedView<Uint8Array>, range: StoreRange): IterableIterator<StorePair> {
  for (const cursor = view.cursor(range); cursor.valid; cursor.advance()) {
    yield { key: cursor.key.slice(), value: cursor.value.slice() };
  }
}

function failure(operation: string, path: string, full = false): QuorateError {
  const message = `${operation} the store ${path}: simulated`;
  return new QuorateError(full ? 'disk-full' : 'disk-failed', message, { details: { path } });
}

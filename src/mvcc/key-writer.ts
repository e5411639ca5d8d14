/**
 * Writes one transaction. Each change gets the next sub-revision of one main revision, a record, an
 * index entry and a watch event.
 *
 * The caller must validate first: nothing here rejects a request.
 */

import { assert } from '../base/assert.ts';
import type { StoreEditor } from '../storage/staged-layer.ts';
import type { Heads } from './heads.ts';
import { entryAfter, entryOf, writeRecord } from './key-change.ts';
import type { KeyCounts } from './key-counts.ts';
import { findPlace, type KeyIndex } from './key-index.ts';
import type { KeyPages } from './key-pages.ts';
import { type Revision, revisionKey } from './layout.ts';
import type { Leases } from './leases.ts';
import type { WriteMetadata } from './metadata.ts';
import { decodeRecord, type IndexEntry, isLive, type KeyState } from './record.ts';
import type { KeyEvent, KeyValue } from './request.ts';
import { keyValue, recordAt } from './states.ts';

/** The components of the key-value model that a transaction reads and writes. */
export interface ModelParts {
  readonly storage: StoreEditor;
  readonly metadata: WriteMetadata;
  /** Undefined in a staged write, whose entries must not be visible yet. */
  readonly heads: Heads | undefined;
  readonly index: KeyIndex;
  readonly counts: KeyCounts;
  readonly leases: Leases;
  readonly pages: KeyPages;
}

/** A live key and its index entry. */
export interface FoundKey {
  readonly key: Uint8Array;
  readonly place: Uint8Array;
  readonly entry: IndexEntry;
}

export class KeyWriter {
  readonly #parts: ModelParts;
  readonly #main: number;
  readonly #collectsEvents: boolean;
  #events: KeyEvent[] = [];
  /** The number of changes written. */
  changes = 0;

  /** @param collectsEvents whether to collect watch events */
  constructor(parts: ModelParts, collectsEvents = true) {
    this.#parts = parts;
    this.#main = parts.metadata.revision + 1;
    this.#collectsEvents = collectsEvents;
  }

  /** What was written, in order. */
  get events(): readonly KeyEvent[] {
    return this.#events;
  }

  /** The revision that reads inside the transaction see. */
  get revision(): number {
    return this.changes === 0 ? this.#main - 1 : this.#main;
  }

  /** Ends the transaction, making its revision the current one. */
  finish(): void {
    this.#parts.metadata.revision = this.revision;
  }

  /** The key's index entry, if the key exists. */
  live(key: Uint8Array): IndexEntry | undefined {
    const entry = entryOf(this.#parts, key, this.#parts.heads?.nameOf(key));
    return entry === undefined || entry.deleted ? undefined : entry;
  }

  /** Reads an entry's key-value pair, including the value. */
  read(entry: IndexEntry): KeyValue {
    return keyValue(entry.latest, recordAt(this.#parts.storage, entry.latest));
  }

  /** @param createRevision used if the key is new */
  put(key: Uint8Array, value: Uint8Array, lease: bigint, createRevision = this.#main): void {
    const { counts, leases, heads } = this.#parts;
    const name = heads?.nameOf(key);
    const entry = entryOf(this.#parts, key, name);
    const before = entry === undefined || entry.deleted ? undefined : entry;
    const state: KeyState = {
      deleted: false,
      createRevision: before?.createRevision ?? createRevision,
      version: (before?.version ?? 0) + 1,
      lease,
    };
    this.#write(key, name, value, state, entry);
    const leaseBefore = before?.lease ?? 0n;
    if (leaseBefore !== lease) {
      const place = findPlace(this.#parts.storage, key)!;
      if (leaseBefore !== 0n) leases.detach(leaseBefore, place);
      if (lease !== 0n) leases.attach(lease, key, place);
    }
    if (before === undefined) counts.added(key);
  }

  /** Deletes a key, which must exist. */
  remove(key: Uint8Array): void {
    const entry = this.live(key);
    assert(entry !== undefined, 'attempted to delete a key that does not exist');
    this.removeFound({ key, place: findPlace(this.#parts.storage, key)!, entry });
  }

  /**
   * Like {@link remove}, for a key that was just looked up.
   * @param isBulk the key is one of many that go cold, so it gets no head. Call `recountDeferred` after them.
   */
  removeFound({ key, place, entry }: FoundKey, isBulk = false): void {
    const name = isBulk ? undefined : this.#parts.heads?.nameOf(key);
    this.#write(key, name, nothing, deletedState, entry, place);
    if (entry.lease !== 0n) this.#parts.leases.detach(entry.lease, place);
    this.#parts.counts.removed(key, isBulk);
  }

  /** @param name of the key's head, if it may have one */
  #write(
    key: Uint8Array,
    name: string | undefined,
    value: Uint8Array,
    state: KeyState,
    before: IndexEntry | undefined,
    place?: Uint8Array,
  ): void {
    const parts = this.#parts;
    parts.pages.touched(key);
    const entry = entryAfter(parts, before, state, { main: this.#main, sub: this.changes++ });
    const record = writeRecord(parts, key, value, entry, before);
    // Many keys are written only once, and a head would make each of those cost more.
    const isRewrite = before !== undefined;
    const hasHead = isRewrite && name !== undefined && parts.heads!.set(name, entry);
    if (!hasHead) parts.index.set(key, entry, place);
    if (!this.#collectsEvents) return;
    const event = new Change(parts, this.#main, record);
    // Pushing to an empty array over-allocates, and most transactions change only one key.
    if (this.#events.length === 0) this.#events = [event];
    else this.#events.push(event);
  }
}

const nothing = new Uint8Array(0);
const deletedState: KeyState = { deleted: true, createRevision: 0, version: 0, lease: 0n };

/**
 * The watch event of an applied change. One command may create a hundred thousand that no watcher
 * reads, so each holds only its encoded record. It is decoded, and the previous value read from the
 * store, on demand.
 */
class Change implements KeyEvent {
  readonly #parts: Pick<ModelParts, 'storage' | 'metadata'>;
  readonly #main: number;
  readonly #record: Uint8Array;
  #kv: KeyValue | undefined;
  #previous: KeyValue | 'not asked' | undefined = 'not asked';

  constructor(parts: Pick<ModelParts, 'storage' | 'metadata'>, main: number, record: Uint8Array) {
    this.#parts = parts;
    this.#main = main;
    this.#record = record;
  }

  get type(): 'put' | 'delete' {
    return !isLive(this.#record) ? 'delete' : 'put';
  }

  get kv(): KeyValue {
    this.#kv ??= keyValue({ main: this.#main, sub: 0 }, decodeRecord(this.#record));
    return this.#kv;
  }

  get prevKv(): KeyValue | undefined {
    if (this.#previous === 'not asked') {
      const { previous } = decodeRecord(this.#record);
      this.#previous = readPrevious(this.#parts, this.#main, previous);
    }
    return this.#previous;
  }
}

/**
 * Reads a key's state before its change in revision `main`; undefined if that was compacted. The
 * preceding change may be in the same revision: etcd lets some transactions put a key in one nested
 * transaction and delete it in the next.
 *
 * @param before the `previous` pointer of the change's record.
 */
export function readPrevious(
  { storage, metadata }: Pick<ModelParts, 'storage' | 'metadata'>,
  main: number,
  before: Revision | undefined,
): KeyValue | undefined {
  if (main - 1 < metadata.compactRevision) return undefined;
  let at = before;
  while (at !== undefined) {
    const bytes = storage.get(revisionKey(at.main, at.sub));
    if (bytes === undefined) return undefined;
    const record = decodeRecord(bytes);
    if (at.main < main) return record.deleted ? undefined : keyValue(at, record);
    at = record.previous;
  }
  return undefined;
}

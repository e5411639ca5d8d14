/**
 * Writes one transaction. Each change gets the next sub-revision of one main revision, a record, an
 * index entry and a watch event.
 *
 * The caller must validate first: nothing here rejects a request.
 */
import { assert } from '../base/assert.ts';
import { crc32c } from '../base/crc32c.ts';
import type { StoreEditor } from '../storage/staged-layer.ts';
import type { KeyCounts } from './key-counts.ts';
import { findPlace, type KeyIndex } from './key-index.ts';
import type { KeyPages } from './key-pages.ts';
import { type Revision, revisionKey } from './layout.ts';
import type { Leases } from './leases.ts';
import type { WriteMetadata } from './metadata.ts';
import {
  decodeEntry,
  decodeRecord,
  encodeRecord,
  type IndexEntry,
  isLive,
  type Jump,
  type KeyState,
  recordJump,
} from './record.ts';
import type { KeyEvent, KeyValue } from './request.ts';
import { keyValue, recordAt } from './states.ts';

/** The components of the key-value model that a transaction reads and writes. */
export interface ModelParts {
  readonly storage: StoreEditor;
  readonly metadata: WriteMetadata;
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
    const entry = entryOf(this.#parts, key);
    return entry === undefined || entry.deleted ? undefined : entry;
  }

  /** Reads an entry's key-value pair, including the value. */
  read(entry: IndexEntry): KeyValue {
    return keyValue(entry.latest, recordAt(this.#parts.storage, entry.latest));
  }

  /** @param createRevision used if the key is new */
  put(key: Uint8Array, value: Uint8Array, lease: bigint, createRevision = this.#main): void {
    const { counts, leases, storage } = this.#parts;
    const found = findPlace(storage, key);
    const entry = found && entryAt(this.#parts, found);
    const before = entry === undefined || entry.deleted ? undefined : entry;
    const state: KeyState = {
      deleted: false,
      createRevision: before?.createRevision ?? createRevision,
      version: (before?.version ?? 0) + 1,
      lease,
    };
    const place = this.#write(key, value, state, entry, found);
    if (before !== undefined && before.lease !== 0n && before.lease !== lease) {
      leases.detach(before.lease, place);
    }
    if (lease !== 0n && before?.lease !== lease) leases.attach(lease, key, place);
    if (before === undefined) counts.added(key);
  }

  /** Deletes a key, which must exist. */
  remove(key: Uint8Array): void {
    const place = findPlace(this.#parts.storage, key);
    const entry = place && entryAt(this.#parts, place);
    assert(entry?.deleted === false, 'attempted to delete a key that does not exist');
    this.removeFound({ key, place: place!, entry });
  }

  /** Like {@link remove}, for a key that was just looked up. */
  removeFound({ key, place, entry }: FoundKey): void {
    this.#write(key, nothing, deletedState, entry, place);
    if (entry.lease !== 0n) this.#parts.leases.detach(entry.lease, place);
    this.#parts.counts.removed(key);
  }

  #write(
    key: Uint8Array,
    value: Uint8Array,
    state: KeyState,
    before: IndexEntry | undefined,
    found?: Uint8Array,
  ): Uint8Array {
    const latest: Revision = { main: this.#main, sub: this.changes++ };
    this.#parts.pages.touched(key);
    const change = { key, value, state, before, latest, found };
    const { place, record } = writeState(this.#parts, change);
    if (!this.#collectsEvents) return place;
    const event = new Change(this.#parts, latest.main, record);
    // Pushing to an empty array over-allocates, and most transactions change only one key.
    if (this.#events.length === 0) this.#events = [event];
    else this.#events.push(event);
    return place;
  }
}

/**
 * Writes a key's record and index entry at a revision. Returns the record and the entry's store
 * key.
 */
export function writeState(
  parts: Pick<ModelParts, 'storage' | 'index' | 'metadata'>,
  change: {
    readonly key: Uint8Array;
    readonly value: Uint8Array;
    readonly state: KeyState;
    /** The previous entry, unless it is a compacted tombstone. */
    readonly before: IndexEntry | undefined;
    readonly latest: Revision;
    /** The store key of the key's index entry, if known. */
    readonly found?: Uint8Array | undefined;
  },
): { readonly place: Uint8Array; readonly record: Uint8Array } {
  const { storage, index, metadata } = parts;
  const { key, value, before, latest } = change;
  const { jump, nextJump, depth } = jumpsAfter(parts, before);
  // The fields are listed because spreading `state` would cost more than the rest of this function.
  const { deleted, createRevision, version, lease } = change.state;
  const previous = before?.latest;
  const record = encodeRecord({
    deleted,
    key,
    value,
    createRevision,
    version,
    lease,
    previous,
    jump,
  });
  const at = revisionKey(latest.main, latest.sub);
  storage.put(at, record);
  metadata.hash = crc32c(record, 0, record.length, crc32c(at, 0, at.length, metadata.hash));
  const place = index.set(
    key,
    {
      deleted,
      latest,
      createRevision,
      version,
      depth,
      lease,
      jump,
      nextJump,
    },
    change.found,
  );
  return { place, record };
}

/** What the index holds for a key, as commands see it. */
export function entryOf(
  parts: Pick<ModelParts, 'storage' | 'metadata'>,
  key: Uint8Array,
): IndexEntry | undefined {
  const place = findPlace(parts.storage, key);
  return place && entryAt(parts, place);
}

/** Like {@link entryOf}, if the store key of the index entry is known. */
function entryAt(
  { storage, metadata }: Pick<ModelParts, 'storage' | 'metadata'>,
  place: Uint8Array,
): IndexEntry | undefined {
  const bytes = storage.get(place);
  if (bytes === undefined) return undefined;
  const entry = decodeEntry(bytes);
  // Treat a compacted tombstone as absent: replicas remove it at different times, but must agree.
  const gone = entry.deleted && entry.latest.main < metadata.compactRevision;
  return gone ? undefined : entry;
}

/**
 * Computes the skip pointers (jumps) into a key's history for its next record, by Myers' rule: if
 * the last two jumps have equal length, the new one spans both plus one step. Otherwise it is one
 * step.
 */
function jumpsAfter(
  parts: Pick<ModelParts, 'storage' | 'metadata'>,
  before: IndexEntry | undefined,
): {
  readonly jump: Jump | undefined;
  readonly nextJump: Jump | undefined;
  readonly depth: number;
} {
  if (before === undefined) return { jump: undefined, nextJump: undefined, depth: 1 };
  const { depth, jump, nextJump, latest } = before;
  const jumpDepth = jump?.depth ?? 0;
  if (depth - jumpDepth !== jumpDepth - (nextJump?.depth ?? 0)) {
    const { main, sub } = latest;
    return { jump: { main, sub, depth }, nextJump: jump, depth: depth + 1 };
  }
  return { jump: nextJump, nextJump: jumpOf(parts, nextJump), depth: depth + 1 };
}

/**
 * The skip pointer (`jump`) of an earlier record. A compacted record has none, whether or not this
 * replica has removed it yet.
 */
function jumpOf(
  { storage, metadata }: Pick<ModelParts, 'storage' | 'metadata'>,
  at: Revision | undefined,
): Jump | undefined {
  if (at === undefined || at.main < metadata.compactRevision) return undefined;
  const bytes = storage.get(revisionKey(at.main, at.sub));
  return bytes && recordJump(bytes);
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

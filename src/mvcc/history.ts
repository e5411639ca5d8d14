/**
 * Reads the changes between two revisions, for watches that are catching up. The events of one
 * revision are never split, however many there are.
 */
import { QuorateError } from '../base/errors.ts';
import { type ModelParts, readPrevious } from './key-writer.ts';
import { type Revision, revisionKey, revisionOf } from './layout.ts';
import { decodeRecord, type KeyRecord } from './record.ts';
import type { KeyEvent, KeyEvents } from './request.ts';
import { keyValue, recordAt } from './states.ts';

export interface HistoryRequest {
  /** The first revision; not below the compaction. */
  readonly from: number;
  /** The last revision, capped at the current one. */
  readonly to: number;
  /** The number of watchers of a key; 0 skips it. By default 1 for every key. */
  readonly interest?: (key: Uint8Array) => number;
  /** Stops after the revision that reaches this many events, counted once per watcher. */
  readonly eventsMax: number;
  /** Stops after the revision that reaches this many scanned records, or scanned bytes. */
  readonly recordsMax: number;
  readonly bytesMax: number;
}

export interface HistoryPart {
  readonly events: readonly KeyEvent[];
  /** The revision to resume from. Greater than `to` once all events were returned. */
  readonly next: number;
}

type HistoryParts = Pick<ModelParts, 'storage' | 'metadata'>;

/** @throws QuorateError `compacted` */
export function readHistory(parts: HistoryParts, request: HistoryRequest): HistoryPart {
  const { storage, metadata } = parts;
  if (request.from < metadata.compactRevision) {
    throw new QuorateError('compacted', `revision ${request.from} has been compacted`, {
      details: { compactRevision: metadata.compactRevision },
    });
  }
  const to = Math.min(request.to, metadata.revision);
  const events: KeyEvent[] = [];
  let scanned = 0;
  let delivered = 0;
  let bytes = 0;
  let present = request.from;
  const iterator = storage.range({
    from: revisionKey(Math.max(request.from, 0), 0),
    to: revisionKey(to + 1, 0),
  });
  for (const { key: at, value } of iterator) {
    const revision = revisionOf(at);
    const full =
      delivered >= request.eventsMax || scanned >= request.recordsMax || bytes >= request.bytesMax;
    if (full && revision.main !== present) {
      iterator.return?.();
      return { events, next: revision.main };
    }
    present = revision.main;
    scanned++;
    bytes += value.length;
    const record = decodeRecord(value);
    const wanted = request.interest === undefined ? 1 : request.interest(record.key);
    if (wanted === 0) continue;
    delivered += wanted;
    events.push(eventOf(parts, revision, record));
  }
  return { events, next: Math.max(to + 1, request.from) };
}

function eventOf(parts: HistoryParts, revision: Revision, record: KeyRecord): KeyEvent {
  return {
    type: record.deleted ? 'delete' : 'put',
    kv: keyValue(revision, record),
    get prevKv() {
      return readPrevious(parts, revision.main, record.previous);
    },
  };
}

/** The events of one very large revision, read lazily from the store. */
export class RevisionEvents implements KeyEvents {
  readonly #parts: HistoryParts;
  readonly #revision: number;
  readonly length: number;

  constructor(parts: HistoryParts, revision: number, length: number) {
    this.#parts = parts;
    this.#revision = revision;
    this.length = length;
  }

  *[Symbol.iterator](): Iterator<KeyEvent> {
    for (let at = 0; at < this.length; at++) yield this.at(at)!;
  }

  at(sub: number): KeyEvent | undefined {
    if (sub < 0 || sub >= this.length) return undefined;
    const at = { main: this.#revision, sub };
    return eventOf(this.#parts, at, recordAt(this.#parts.storage, at));
  }
}

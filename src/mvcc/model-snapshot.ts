/** A snapshot of the model, for long-running reads and exports. */
import { prefixEnd } from '../base/compare-bytes.ts';
import type { StorePair, StoreSnapshot } from '../ports/store.ts';
import { checkRequest } from './check-request.ts';
import { type Revision, revisionKey, revisionOf, revisionsEnd } from './layout.ts';
import { allLeases, type Lease } from './leases.ts';
import { readRange } from './range.ts';
import { decodeRecord, type KeyRecord } from './record.ts';
import type { RangeRequest, RangeResponse } from './request.ts';

/** A record with its revision. */
export interface RevisionRecord {
  readonly revision: Revision;
  readonly record: KeyRecord;
}

/** A point-in-time view of the key-value model. The caller must close it. */
export class ModelSnapshot {
  readonly revision: number;
  readonly compactRevision: number;
  readonly #snapshot: StoreSnapshot;

  constructor(
    snapshot: StoreSnapshot,
    { revision, compactRevision }: { revision: number; compactRevision: number },
  ) {
    this.#snapshot = snapshot;
    this.revision = revision;
    this.compactRevision = compactRevision;
  }

  /** @throws as `Model.range` */
  range(request: RangeRequest): RangeResponse {
    checkRequest(request);
    const { revision, compactRevision } = this;
    const state = { revision, compactRevision, counts: undefined, pages: undefined };
    return readRange({ view: this.#snapshot, ...state }, request);
  }

  /**
   * All records in revision order, including compacted ones that have not been removed yet.
   * `hash-kv.ts` explains how to skip those.
   */
  *records(from = 0): IterableIterator<RevisionRecord> {
    const pairs = this.#snapshot.range({ from: revisionKey(from, 0), to: revisionsEnd });
    for (const { key, value } of pairs) {
      yield { revision: revisionOf(key), record: decodeRecord(value) };
    }
  }

  leases(): IterableIterator<Lease> {
    return allLeases(this.#snapshot);
  }

  /** The store's rows with this first byte, such as the access rules. */
  rows(prefix: number): IterableIterator<StorePair> {
    const from = Uint8Array.of(prefix);
    return this.#snapshot.range({ from, to: prefixEnd(from)! });
  }

  close(): void {
    this.#snapshot.close();
  }
}

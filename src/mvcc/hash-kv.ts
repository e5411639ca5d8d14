/**
 * etcd's HashKV, for comparing members up to a revision. It is the CRC32C of the word `key`
 * followed by all records in revision order, in etcd's database encoding: main and sub revision as
 * 8 bytes each, joined by `_` and followed by `t` for a deletion, then the protobuf key-value. At
 * or below the last compaction, only records still live at that revision count, so the hash does
 * not depend on the progress of cleanup.
 *
 * It scans a snapshot incrementally, so it blocks no requests.
 */

import { ByteWriter } from '../base/binary.ts';
import { crc32c } from '../base/crc32c.ts';
import type { StorePair, StoreSnapshot, StoreView } from '../ports/store.ts';
import { readEntry } from './key-index.ts';
import { type Revision, revisionKey, revisionOf } from './layout.ts';
import { writePair } from './pair-bytes.ts';
import { metered, sizeCost } from './read-cost.ts';
import { decodeRecord, type KeyRecord } from './record.ts';
import { stateAt } from './states.ts';

export interface HashKv {
  readonly hash: number;
  readonly compactRevision: number;
  readonly hashRevision: number;
}

export class KeyHashing {
  readonly #snapshot: StoreSnapshot;
  readonly #metadata: { readonly compactRevision: number; readonly hashRevision: number };
  readonly #walk: IterableIterator<StorePair>;
  #hash = crc32c(Uint8Array.of(0x6b, 0x65, 0x79));

  /** @param snapshot owned by this object; closed at the end or by {@link KeyHashing.close}. */
  constructor(
    snapshot: StoreSnapshot,
    metadata: { readonly compactRevision: number; readonly hashRevision: number },
  ) {
    this.#snapshot = snapshot;
    this.#metadata = metadata;
    this.#walk = snapshot.range({
      from: revisionKey(0, 0),
      to: revisionKey(metadata.hashRevision + 1, 0),
    });
  }

  /** Hashes up to `recordsMax` more records. Returns the result once all are hashed. */
  step(recordsMax: number): HashKv | undefined {
    let scanned = 0;
    const view = metered(this.#snapshot, (cost) => {
      scanned += cost;
    });
    for (; scanned < recordsMax; scanned++) {
      const step = this.#walk.next();
      if (step.done === true) {
        this.#snapshot.close();
        return { hash: this.#hash, ...this.#metadata };
      }
      scanned += sizeCost(step.value.value);
      const revision = revisionOf(step.value.key);
      const record = decodeRecord(step.value.value);
      if (!this.#counts(view, revision, record)) continue;
      this.#add(etcdRevisionKey(revision, record.deleted));
      this.#add(etcdKeyValue(revision, record));
    }
    return undefined;
  }

  /** Cancels hashing and releases the snapshot. */
  close(): void {
    this.#walk.return?.();
    this.#snapshot.close();
  }

  #counts(view: StoreView, revision: Revision, record: KeyRecord): boolean {
    const { compactRevision, hashRevision } = this.#metadata;
    if (revision.main > compactRevision) return true;
    if (record.deleted) return false;
    const entry = readEntry(view, record.key);
    const kept = entry && stateAt(view, entry, hashRevision);
    return kept?.at.main === revision.main && kept.at.sub === revision.sub;
  }

  #add(bytes: Uint8Array): void {
    this.#hash = crc32c(bytes, 0, bytes.length, this.#hash);
  }
}

/** A revision as a key of etcd's database. */
export function etcdRevisionKey({ main, sub }: Revision, deleted: boolean): Uint8Array {
  const key = new Uint8Array(deleted ? 18 : 17);
  const view = new DataView(key.buffer);
  view.setBigUint64(0, BigInt(main));
  key[8] = 0x5f;
  view.setBigUint64(9, BigInt(sub));
  if (deleted) key[17] = 0x74;
  return key;
}

/** A record as a value of etcd's database: mvccpb.KeyValue, of which a deletion has only the key. */
export function etcdKeyValue({ main }: Revision, record: KeyRecord): Uint8Array {
  const { key, value, createRevision, version, lease } = record;
  const pair = record.deleted
    ? { key, value: new Uint8Array(0), createRevision: 0, modRevision: 0, version: 0, lease: 0n }
    : { key, value, createRevision, modRevision: main, version, lease };
  return writePair(new ByteWriter(key.length + value.length + 80), pair).finish();
}

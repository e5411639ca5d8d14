/**
 * The history of one key, from its latest revision back. Each record names the previous one, so reading
 * takes one lookup per change, however many other keys have changed in between.
 */
import type { StoreView } from '../ports/store.ts';
import { readEntry } from './key-index.ts';
import { type Revision, revisionKey } from './layout.ts';
import { decodeRecord } from './record.ts';
import type { KeyValue } from './request.ts';
import { keyValue } from './states.ts';

/** Selects the changes of a key to read. */
export interface KeyHistoryRequest {
  readonly key: Uint8Array;
  /** Only changes before this revision; 0: all. */
  readonly before: number;
  readonly changesMax: number;
}

/** A change of a key: a put or a deletion. */
export interface PastChange {
  readonly deleted: boolean;
  readonly kv: KeyValue;
}

/** The changes of a key, the latest first. */
export interface KeyHistoryPart {
  readonly changes: readonly PastChange[];
  /** Whether there are earlier changes that can still be read. */
  readonly more: boolean;
  /** Whether earlier changes were compacted away. */
  readonly compacted: boolean;
}

/** Reads a key's changes back to the last compaction. The oldest is its state at that point. */
export function readKeyHistory(
  view: StoreView,
  compactRevision: number,
  { key, before, changesMax }: KeyHistoryRequest,
): KeyHistoryPart {
  const changes: PastChange[] = [];
  let at: Revision | undefined = readEntry(view, key)?.latest;
  while (at !== undefined) {
    const bytes = view.get(revisionKey(at.main, at.sub));
    if (bytes === undefined) return { changes, more: false, compacted: true };
    const record = decodeRecord(bytes);
    if (before === 0 || at.main < before) {
      if (changes.length >= changesMax) return { changes, more: true, compacted: false };
      changes.push({ deleted: record.deleted, kv: keyValue(at, record) });
    }
    // Compacted records may still exist until they are swept, so stop here.
    const isLast = at.main <= compactRevision;
    if (isLast) return { changes, more: false, compacted: record.previous !== undefined };
    const { jump } = record;
    const canSkip =
      before > 0 && jump !== undefined && jump.main >= Math.max(before, compactRevision + 1);
    at = canSkip ? jump : record.previous;
  }
  return { changes, more: false, compacted: false };
}

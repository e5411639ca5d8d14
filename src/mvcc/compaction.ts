/**
 * Compaction drops everything that was overwritten or deleted before a revision. The data becomes
 * unreadable as soon as the command is applied. Each replica then removes it in small background
 * steps, and resumes after a restart.
 *
 * The sweep scans only the records written between the previous compaction and this one: each names
 * the record it superseded, which is now obsolete, and a tombstone is obsolete itself. Changes at
 * the compaction revision stay until the next compaction, because watches may start there.
 */
import { equalBytes } from '../base/compare-bytes.ts';
import { readEntry, sliceBytes } from './key-index.ts';
import { type Revision, revisionKey, revisionOf } from './layout.ts';
import type { PresentParts } from './model-parts.ts';
import { sizeCost } from './read-cost.ts';
import { decodeRecord } from './record.ts';

/** The background sweep and its progress. */
export class Compaction {
  /** A function, because a long write replaces the key counts. */
  readonly #parts: () => PresentParts;
  /**
   * The cleanup in progress: its target revision, which later compactions do not move, and its next
   * record.
   */
  #sweep: { readonly target: number; readonly next: Revision } | undefined;

  constructor(parts: () => PresentParts) {
    this.#parts = parts;
  }

  /** Whether anything is left to be removed. */
  get pending(): boolean {
    return this.#hasRecords || this.#parts().counts.isRecounting;
  }

  /**
   * Scans up to `recordsMax` records and removes obsolete ones. Call it only between commands.
   * Returns whether there is more to do.
   */
  step(recordsMax: number): boolean {
    if (this.#hasRecords) this.#removeRecords(recordsMax);
    else this.#parts().counts.recountSome(recordsMax);
    return this.pending;
  }

  get #hasRecords(): boolean {
    const { metadata } = this.#parts();
    return metadata.compactedThrough < metadata.compactRevision;
  }

  #removeRecords(recordsMax: number): void {
    const { storage, metadata, index, counts } = this.#parts();
    const target = this.#sweep?.target ?? metadata.compactRevision;
    // Start at the previous compaction's revision, not after it: its tombstones were kept until
    // now.
    const from = this.#sweep?.next ?? { main: Math.max(metadata.compactedThrough, 0), sub: 0 };
    const obsolete: Uint8Array[] = [];
    const deleted: { readonly key: Uint8Array; readonly at: Uint8Array }[] = [];
    let scanned = 0;
    let last: Revision | undefined;
    for (const { key: at, value } of storage.range({
      from: revisionKey(from.main, from.sub),
      to: revisionKey(target + 1, 0),
    })) {
      const revision = revisionOf(at);
      const record = decodeRecord(value);
      if (record.previous !== undefined && record.previous.main < target) {
        obsolete.push(revisionKey(record.previous.main, record.previous.sub));
      }
      if (record.deleted && revision.main < target) deleted.push({ key: record.key, at });
      last = revision;
      // Long keys count extra: the index splits them into slices, each of which takes a lookup.
      scanned += 1 + Math.floor(record.key.length / sliceBytes) + sizeCost(value);
      if (scanned >= recordsMax) break;
    }
    for (const at of obsolete) storage.remove(at);
    for (const { key, at } of deleted) {
      storage.remove(at);
      const { latest, deleted: gone } = readEntry(storage, key) ?? { latest: undefined };
      if (gone && latest && equalBytes(revisionKey(latest.main, latest.sub), at)) index.remove(key);
    }
    if (scanned < recordsMax || last === undefined) {
      metadata.compactedThrough = target;
      this.#sweep = undefined;
      counts.compacted();
    } else this.#sweep = { target, next: { main: last.main, sub: last.sub + 1 } };
    storage.commit();
  }
}

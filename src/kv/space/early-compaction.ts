/**
 * Decides when history is dropped ahead of its retention, so that churn does not fill the store. It
 * first measures what that would free, because a compaction ends listings and lagging watches.
 */
import type { Model } from '../../mvcc/model.ts';

type History = Pick<Model, 'revision' | 'compactRevision' | 'history'>;

export interface Fill {
  readonly usedBytes: number;
  /** The quota, or `usedBytes` if the disk is full. */
  readonly limitBytes: number;
}

/** From this fraction of the limit, the older half of the history is compacted. */
export const nearlyFull = 0.8;
/** From this fraction, all of it. */
const allFrom = 0.9;
/** A compaction must free this share of the remaining room, and of the space in use. */
const gainMin = { ofRoom: 0.25, ofUsed: 0.005 };
/** What storing a revision costs besides its key and value. */
const revisionBytes = 48;
const slice = { eventsMax: 500, recordsMax: 500, bytesMax: 2 ** 20 };

export class EarlyCompaction {
  /** A compaction to the revision before `next` would free `bytes`. */
  #scan = { after: Number.NaN, next: 0, bytes: 0 };

  /**
   * Measures one more slice of the history.
   * @returns the revision to compact to, `spare` if that would free too little, or `unknown` so far
   */
  step(model: History, { usedBytes, limitBytes }: Fill): number | 'spare' | 'unknown' {
    const { revision, compactRevision } = model;
    const scan = this.#scanOf(model);
    const wanted = Math.max(gainMin.ofRoom * (limitBytes - usedBytes), gainMin.ofUsed * usedBytes);
    if (scan.bytes < wanted) this.#measure(model, wanted);
    if (scan.bytes < wanted) return scan.next > revision ? 'spare' : 'unknown';
    if (usedBytes >= allFrom * limitBytes) return revision;
    return Math.max(scan.next - 1, Math.ceil((compactRevision + revision) / 2));
  }

  /** After `spare`, the size of the whole history. */
  get historyBytes(): number {
    return this.#scan.bytes;
  }

  /** Measures one more slice. Returns the size of the whole history once that is known. */
  measureAll(model: History): number | undefined {
    this.#measure(model, Number.POSITIVE_INFINITY);
    return this.#scan.next > model.revision ? this.#scan.bytes : undefined;
  }

  #scanOf({ compactRevision }: History) {
    if (this.#scan.after !== compactRevision)
      this.#scan = { after: compactRevision, next: compactRevision + 1, bytes: 0 };
    return this.#scan;
  }

  #measure(model: History, wanted: number): void {
    const scan = this.#scanOf(model);
    const { events, next } = model.history({ from: scan.next, to: model.revision, ...slice });
    scan.next = next;
    for (const { type, kv, prevKv } of events) {
      const overhead = kv.key.length + revisionBytes;
      if (prevKv !== undefined) scan.bytes += overhead + prevKv.value.length;
      // The tombstone and the key's index entry.
      if (type === 'delete') scan.bytes += 2 * overhead;
      if (scan.bytes >= wanted) return;
    }
  }
}

/**
 * Decides which buckets of `key-counts.ts` list their live keys. A deleted key stays in the index until
 * compaction, so expiring or consumed keys leave far more tombstones than live keys.
 *
 * The lists change no result. Replicas may differ in them, because they compact at different times.
 */
import type { StoreView } from '../ports/store.ts';
import { headOf, type KeyBounds, scanIndex } from './key-index.ts';
import { LiveKeys } from './live-keys.ts';
import { isLive } from './record.ts';

export interface Occupancy {
  /** The number of live keys. */
  count: number;
  /** An estimate, which deletions raise and {@link recount} corrects. A negative one delays that. */
  tombstones: number;
  /** Set while the bucket is sparse. */
  live: LiveKeys | undefined;
}

/** The most rows that a recount reads. So many tombstones make even a full bucket sparse. */
const rowsMax = 4_096;

/** The ratio also bounds the memory of the lists, to a fraction of the deleted keys. */
export function isSparse(count: number, tombstones: number): boolean {
  return tombstones > 12 * count + 8;
}

/** The margin above {@link isSparse} limits recounts to a few rows per deletion. */
export function needsRecount({ count, tombstones, live }: Occupancy): boolean {
  return tombstones > (live === undefined ? 16 * count + 16 : 2 * rowsMax);
}

/** Scans a bucket until it is clear whether it is sparse, and creates or drops its list. */
export function recount(view: StoreView, bounds: KeyBounds, bucket: Occupancy): void {
  const live = bucket.live ?? new LiveKeys();
  let unlisted = bucket.live === undefined ? bucket.count : 0;
  let [tombstones, rows] = [0, 0];
  for (const pair of scanIndex(view, bounds)) {
    const { head, depth } = headOf(pair);
    if (!isLive(pair.entry)) tombstones++;
    else if (unlisted > 0) {
      live.add(head);
      unlisted--;
    }
    if (unlisted === 0 && isSparse(bucket.count, tombstones)) {
      bucket.live = live;
      bucket.tombstones = Math.min(bucket.tombstones, rowsMax);
      return;
    }
    rows += 1 + 8 * depth;
    if (rows > rowsMax) {
      // The keys are very long, or an earlier release deleted them. Try again much later.
      tombstones = -rowsMax;
      break;
    }
  }
  bucket.live = undefined;
  bucket.tombstones = tombstones;
}

/**
 * Decides which buckets of `key-counts.ts` list their live keys. A deleted key stays in the index until
 * compaction, so expiring or consumed keys leave far more tombstones than live keys.
 *
 * The lists change no result. Replicas may differ in them, because they compact at different times.
 */
import { compareBytes } from '../base/compare-bytes.ts';
import type { StoreView } from '../ports/store.ts';
import { headOf, type KeyBounds, scanIndex } from './key-index.ts';
import { LiveKeys } from './live-keys.ts';
import { isLive } from './record.ts';

export interface Occupancy {
  /** The number of live keys. */
  count: number;
  /** An estimate, which deletions raise and {@link recount} corrects. */
  tombstones: number;
  /** Set while the bucket is sparse. */
  live: LiveKeys | undefined;
  unfinished: Progress | undefined;
}

/** A recount that had too many rows: the keys are very long, or an earlier release deleted them. */
interface Progress {
  /** Where it continues. `live` and `tombstones` cover the rows before this key. */
  readonly from: Uint8Array;
  readonly live: LiveKeys;
  readonly tombstones: number;
  /** It continues after this many deletions. */
  deletionsLeft: number;
}

/** The most rows that a recount reads at once, and the highest estimate. */
const rowsMax = 4_096;
const rowsPerDeletion = 8;
/** Each further slice of a long key takes a scan of its own. */
const rowsPerSlice = 8;

/** The ratio also bounds the memory of the lists, to a fraction of the deleted keys. */
function isSparse(count: number, tombstones: number): boolean {
  return tombstones > 12 * count + 8;
}

/** Call it after the key was counted. */
export function listKey(bucket: Occupancy, key: Uint8Array): void {
  if (isSparse(bucket.count, bucket.tombstones)) listOf(bucket, key)?.add(key);
  else bucket.live = bucket.unfinished = undefined;
}

export function unlistKey(bucket: Occupancy, key: Uint8Array): void {
  listOf(bucket, key)?.remove(key);
}

function listOf({ live, unfinished }: Occupancy, key: Uint8Array): LiveKeys | undefined {
  return unfinished && compareBytes(key, unfinished.from) < 0 ? unfinished.live : live;
}

/** Returns whether a {@link recount} is due. */
export function addTombstones(bucket: Occupancy, count: number): boolean {
  bucket.tombstones = Math.min(bucket.tombstones + count, rowsMax);
  if (bucket.unfinished !== undefined) return --bucket.unfinished.deletionsLeft <= 0;
  // The margin above `isSparse` limits recounts to a few rows per deletion.
  return bucket.live === undefined && bucket.tombstones > 16 * bucket.count + 16;
}

/**
 * Scans a bucket until it is clear whether it is sparse, and creates or drops its list.
 * @returns the work done, in rows
 */
export function recount(view: StoreView, bounds: KeyBounds, bucket: Occupancy): number {
  const { unfinished } = bucket;
  const live = bucket.live ?? unfinished?.live ?? new LiveKeys();
  let unlisted = bucket.count - live.size;
  let [tombstones, rows, work] = [unfinished?.tombstones ?? 0, 0, 0];
  bucket.unfinished = undefined;
  for (const pair of scanIndex(view, { ...bounds, from: unfinished?.from ?? bounds.from })) {
    if (work > rowsMax) {
      if (bucket.live !== undefined) return work;
      const deletionsLeft = rows / rowsPerDeletion;
      bucket.unfinished = { from: new Uint8Array(pair.key), live, tombstones, deletionsLeft };
      bucket.tombstones = rowsMax;
      return work;
    }
    const { head, depth } = headOf(pair);
    rows++;
    work += 1 + rowsPerSlice * depth;
    if (!isLive(pair.entry)) tombstones++;
    else if (unlisted-- > 0) live.add(head);
    if (unlisted <= 0 && isSparse(bucket.count, tombstones)) break;
  }
  bucket.live = isSparse(bucket.count, tombstones) ? live : undefined;
  if (bucket.live === undefined) bucket.tombstones = tombstones;
  return work;
}

/**
 * One bucket of `key-counts.ts`: its state, its stored form, and where to split it.
 *
 * A stored bucket is its count, optionally followed by its tombstone estimate and then its live keys
 * (`sparse-buckets.ts`). Releases up to 0.3 read only the count, and overwrite the whole value when a
 * key of the bucket is added or deleted, so a stored list is never stale.
 */
import { ByteReader, ByteWriter } from '../base/binary.ts';
import { equalBytes } from '../base/compare-bytes.ts';
import { type CompactKey, compactKey } from './compact-key.ts';
import { headOf, type IndexPair } from './key-index.ts';
import { LiveKeys } from './live-keys.ts';
import { isLive } from './record.ts';
import type { Occupancy } from './sparse-buckets.ts';

/** A bucket with more keys is split in two. */
export const bucketKeysMax = 128;
/** A split stops early after reading this many slices of long keys, about 1 MB. */
const splitSlicesMax = 512;

export interface Bucket extends Occupancy {
  readonly from: CompactKey;
  /**
   * A version number, incremented when a split moves some of the bucket's keys to another bucket.
   */
  shape: number;
  /**
   * The count above which the bucket is split. It rises if no split is possible, because all keys
   * share the prefix that fits in a store key (their first slice, see `key-index.ts`).
   */
  splitAbove: number;
}

export function newBucket(from: Uint8Array, count: number): Bucket {
  return {
    from: compactKey(from),
    count,
    shape: 0,
    splitAbove: bucketKeysMax,
    tombstones: 0,
    live: undefined,
    unfinished: undefined,
  };
}

export function copyOf(bucket: Bucket): Bucket {
  return {
    ...bucket,
    live: bucket.live && new LiveKeys(bucket.live.packed),
    unfinished: undefined,
  };
}

export function encodeBucket(
  { count, tombstones, live }: Bucket,
  savesLiveKeys: boolean,
): Uint8Array {
  const writer = new ByteWriter(8).number(count);
  if (!savesLiveKeys || tombstones === 0) return writer.finish();
  writer.number(tombstones);
  if (live !== undefined) writer.bytes(live.packed);
  return writer.finish();
}

export function decodeBucket(from: Uint8Array, value: Uint8Array): Bucket {
  const reader = new ByteReader(value);
  const bucket = newBucket(from, reader.number());
  if (reader.remaining > 0) bucket.tombstones = reader.number();
  if (reader.remaining > 0) bucket.live = new LiveKeys(reader.bytes());
  return bucket;
}

/**
 * Where to split a bucket, and how many keys precede that point. The boundary must fit in a store
 * key, so it must fall between keys that differ within their first `sliceBytes` bytes.
 */
export function findBorder(
  rows: Iterable<IndexPair>,
  count: number,
): { readonly border: Uint8Array; readonly lower: number } | undefined {
  let found: ReturnType<typeof findBorder>;
  let previous: Uint8Array | undefined;
  let lower = 0;
  let slices = 0;
  for (const pair of rows) {
    const { head, depth } = headOf(pair);
    if (previous === undefined || (head !== previous && !equalBytes(head, previous))) {
      if (lower > 0) found = { border: head, lower };
      slices += depth;
    }
    if (found !== undefined && (lower >= count >>> 1 || slices > splitSlicesMax)) break;
    previous = head;
    if (isLive(pair.entry) && ++lower === count) break;
  }
  return found;
}

/**
 * Deletes what no restore within the retention period needs. The base is the newest snapshot from
 * before that period, and only objects older than the base are deleted. Uploaders that overlap may
 * choose different bases, but each leaves its base and everything after it.
 */
import {
  blockDigits,
  logPrefix,
  partsPrefix,
  type SnapshotName,
  segmentKey,
  segmentSequence,
} from './archive.ts';
import { listSnapshots } from './listing.ts';
import type { Objects } from './objects.ts';

/**
 * @param swept the result of the previous call, which saves requests while the base is unchanged
 * @returns the key of the base, if there is one
 */
export async function deleteExpired(
  objects: Objects,
  retentionMs: number,
  swept: string | undefined,
): Promise<string | undefined> {
  const snapshots = await listSnapshots(objects);
  const cutoffMs = objects.archive.ports.clock.wallMs() - retentionMs;
  const base = snapshots.findLast(({ timeMs }) => timeMs <= cutoffMs);
  if (base === undefined || (base.key === swept && base === snapshots[0])) return swept;
  // Delete the manifests first, so that no listed snapshot lacks its parts or its log.
  await objects.delete(snapshots.map(({ key }) => key).filter((key) => key < base.key));
  const parts = await objects.list(partsPrefix);
  await objects.delete(parts.filter((key) => key < partsPrefix + base.upload));
  await deleteSegmentsBefore(objects, base);
  return base.key;
}

/**
 * Deletes the segments that precede a snapshot, except the last, which may be the newest of the
 * log.
 */
async function deleteSegmentsBefore(objects: Objects, { from }: SnapshotName): Promise<void> {
  const kept = segmentKey(from - 1);
  const block = kept.slice(0, -blockDigits);
  // A lower key has a smaller digit at its first difference from `kept`. List each such prefix, so
  // that retained segments are not listed.
  const prefixes: string[] = [];
  for (let at = logPrefix.length; at < block.length; at++) {
    for (let digit = 0; digit < Number(block[at]); digit++)
      prefixes.push(block.slice(0, at) + digit);
  }
  for (const prefix of [...prefixes, block]) {
    const keys = await objects.list(prefix);
    await objects.delete(keys.filter((key) => key < kept && segmentSequence(key) !== undefined));
  }
}

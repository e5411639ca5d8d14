/** Finds an archive's snapshots and the end of its log, without listing the whole log. */
import {
  blockOf,
  blockSize,
  blocksBetween,
  logPrefix,
  type SnapshotName,
  segmentSequence,
  snapshotName,
  snapshotsPrefix,
} from './archive.ts';
import type { Objects } from './objects.ts';

/** Lists the snapshots from `known` to one block beyond segment `last`. */
export async function listRecentSnapshots(
  objects: Objects,
  known: SnapshotName,
  last: number,
): Promise<readonly SnapshotName[]> {
  const pages = await Promise.all(
    blocksBetween(known.from, last + blockSize).map((block) =>
      objects.page(snapshotsPrefix + block, snapshotsPrefix + known.upload),
    ),
  );
  return pages.flatMap(({ keys }) => keys.flatMap((key) => snapshotName(key) ?? []));
}

async function listSegments(objects: Objects, prefix: string): Promise<readonly number[]> {
  return (await objects.list(prefix)).flatMap((key) => segmentSequence(key) ?? []);
}

export interface LogEnd {
  /** The newest segment, or 0 if there is none. */
  readonly last: number;
  /** The first missing segment after the snapshot, if any. */
  readonly gap: number | undefined;
}

/** @param newest the newest snapshot; without one, the log is short and is listed in full */
export async function findLogEnd(
  objects: Objects,
  newest: SnapshotName | undefined,
): Promise<LogEnd> {
  if (newest === undefined)
    return { last: (await listSegments(objects, logPrefix)).at(-1) ?? 0, gap: undefined };
  const list = (sequence: number) => listSegments(objects, logPrefix + blockOf(sequence));
  // Segment `from - 1` is known to exist: it was the newest when the snapshot was started.
  let last = newest.from - 1;
  let gap: number | undefined;
  // List two blocks of segment numbers beyond the end, so that a wholly lost block shows as a gap.
  for (let start = last; ; start += 3 * blockSize) {
    const blocks = await Promise.all([0, 1, 2].map((ahead) => list(start + ahead * blockSize)));
    for (const sequence of blocks.flat()) {
      if (sequence <= last) continue;
      if (sequence > last + 1) gap ??= last + 1;
      last = sequence;
    }
    if (blocks[1]!.length + blocks[2]!.length === 0) break;
  }
  // Listings are not atomic, so a concurrent upload can look like a gap.
  if (gap !== undefined && (await list(gap)).includes(gap)) return findLogEnd(objects, newest);
  return { last, gap };
}

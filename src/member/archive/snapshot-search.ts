/**
 * Finds a snapshot without listing them all: a long retention keeps a hundred thousand. Buckets list
 * only forwards, so the search skips ahead in growing steps, and then bisects.
 */
import {
  type Archive,
  type SnapshotName,
  snapshotName,
  snapshotsPrefix,
  uploadName,
} from './archive.ts';
import type { Objects } from './objects.ts';

export interface SnapshotPage {
  /** Oldest first. Empty only on the last page. */
  readonly names: readonly SnapshotName[];
  readonly isLast: boolean;
}

const pageKeys = 250;
const stepGrowth = 16n;
const timesPerSequence = 10n ** 15n;
const positionMax = 10n ** 12n * timesPerSequence;
/** Where a process last found the newest snapshot, so that only its first search takes several steps. */
const lastFound = new WeakMap<Archive['ports'], { readonly id: string; readonly after: string }>();

export async function snapshotPage(
  objects: Objects,
  after = snapshotsPrefix,
): Promise<SnapshotPage> {
  const { keys, isLast } = await objects.page(snapshotsPrefix, after, pageKeys);
  const names = keys.flatMap((key) => snapshotName(key) ?? []);
  return names.length > 0 || isLast ? { names, isLast } : snapshotPage(objects, keys.at(-1));
}

export async function newestSnapshot(objects: Objects): Promise<SnapshotName | undefined> {
  const { ports, id } = objects.archive;
  const hint = lastFound.get(ports);
  const any = () => true;
  const recent = hint?.id === id ? await lastSnapshot(objects, any, hint.after) : undefined;
  const newest = recent ?? (await lastSnapshot(objects, any));
  if (newest !== undefined) lastFound.set(ports, { id, after: snapshotsPrefix + newest.upload });
  return newest;
}

/** @param matches true up to some snapshot, and false after it */
export async function lastSnapshot(
  objects: Objects,
  matches: (name: SnapshotName) => boolean,
  after?: string,
): Promise<SnapshotName | undefined> {
  let page = await snapshotPage(objects, after);
  /** No snapshot from this position on matches. */
  let end = positionMax;
  for (let pages = stepGrowth; ; pages *= stepGrowth) {
    const found = page.names.findLast(matches);
    if (found === undefined || page.isLast || found !== page.names.at(-1)) return found;
    const start = positionOf(found);
    const span = start - positionOf(page.names[0]!) + 1n;
    const half = (end - start) / 2n;
    const probe = start + (pages * span < half ? pages * span : half);
    const isNear = half < span;
    const next = await snapshotPage(objects, isNear ? found.key : keyAt(probe));
    if (next.names.some(matches)) page = next;
    else if (isNear) return found;
    else end = probe;
  }
}

/** The sequence number and start time of its upload as one number, which sorts as the key does. */
function positionOf({ from, upload }: SnapshotName): bigint {
  return BigInt(from) * timesPerSequence + BigInt(upload.split('-')[1]!);
}

function keyAt(position: bigint): string {
  const [from, startMs] = [position / timesPerSequence, position % timesPerSequence];
  return snapshotsPrefix + uploadName(Number(from), Number(startMs), '');
}

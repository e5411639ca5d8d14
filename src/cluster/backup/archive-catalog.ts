/** The archives that a bucket holds, whatever its record says, and which of two has the newer data. */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { hasCode } from '../../base/has-code.ts';
import { findLogEnd } from '../../member/archive/listing.ts';
import { readManifest } from '../../member/archive/manifest.ts';
import { Objects } from '../../member/archive/objects.ts';
import { readSegment, type Track } from '../../member/archive/segment.ts';
import { newestSnapshot, snapshotPage } from '../../member/archive/snapshot-search.ts';
import { termsPerRestore } from '../../member/backup/restore-bumps.ts';
import type { BucketAccess } from '../record/bucket-access.ts';
import type { ClusterRecord, RecordRepository } from '../record/record.ts';

export interface CatalogHost {
  readonly records: RecordRepository;
  readonly keys: readonly string[];
  readonly stop?: CancelSignal | undefined;
}

/** An archive that has a snapshot. */
export interface ArchiveSummary {
  readonly id: string;
  readonly firstMs: number;
  readonly lastMs: number;
  /** Empty if the archive is damaged or has another key, as one that a restore has replaced may. */
  readonly ends: readonly Pick<Track, 'name' | 'term' | 'index'>[];
  /** Whether a cluster has uploaded to it. Otherwise a restore has only copied a state there. */
  readonly hasRun: boolean;
}

const root = 'archive/';
const pageKeys = 100;
/** The most segments with which a bucket that ignores ranges is listed in full without need. */
const listedSegmentsMax = 5_000;

/** Takes at most one request per archive, however many objects each has. */
export async function archiveIds(access: BucketAccess, stop?: CancelSignal): Promise<string[]> {
  const ids = new Set<string>();
  for (let startAfter = root; ;) {
    const range = { startAfter, keysMax: pageKeys };
    const listed = await access
      .request(stop, (bucket, options) => bucket.list(root, { ...options, ...range }))
      .catch((error: Error) => {
        // The application's bucket may ignore the range, and need longer. A command can wait.
        if (stop !== undefined || access.opened.flags !== undefined) throw error;
        return access.archive('any', []).bucket.list(root, range);
      });
    const found = listed.filter((key) => key > startAfter).map((key) => key.split('/')[1]!);
    for (const id of found) ids.add(id);
    if (found.length !== pageKeys) return [...ids].filter((id) => /^[\w-][\w.-]*$/.test(id));
    startAfter = `${root}${found.at(-1)}/~`;
  }
}

export async function hasSnapshot(
  { records, stop }: Omit<CatalogHost, 'keys'>,
  id: string,
): Promise<boolean> {
  return (await snapshotPage(new Objects(records.access.archive(id, []), stop))).names.length > 0;
}

/** Undefined if the archive has no snapshot. */
export async function summarize(
  host: CatalogHost,
  id: string,
): Promise<ArchiveSummary | undefined> {
  const objects = new Objects(host.records.access.archive(id, host.keys), host.stop);
  const newest = await newestSnapshot(objects);
  if (newest === undefined) return undefined;
  const [{ names }, { last }] = await Promise.all([
    snapshotPage(objects),
    findLogEnd(objects, newest),
  ]);
  const head = await readSegment(objects, last).catch(unreadable);
  const manifest = head ? undefined : await readManifest(objects, newest).catch(unreadable);
  return {
    id,
    firstMs: (names[0] ?? newest).timeMs,
    lastMs: Math.max(newest.timeMs, head?.completeMs ?? 0),
    ends: head?.tracks ?? manifest?.groups.map((group) => group.head) ?? [],
    hasRun: head?.completeMs !== 0,
  };
}

export function unreadable(error: unknown): undefined {
  if (!hasCode(error, 'backup-damaged') && !hasCode(error, 'wrong-secret')) throw error;
  return undefined;
}

/** Positive if `a` is from a later restore, or further in the log. 0 if they cannot be told apart. */
export function comparePositions(
  a: Pick<ArchiveSummary, 'ends'>,
  b: Pick<ArchiveSummary, 'ends'>,
): number {
  let [restores, entries] = [0, 0];
  for (const own of a.ends) {
    const other = b.ends.find(({ name }) => name === own.name) ?? own;
    restores += Math.floor(own.term / termsPerRestore) - Math.floor(other.term / termsPerRestore);
    entries += own.index - other.index;
  }
  return restores || entries;
}

/** Those with a snapshot, oldest data first. Clocks only break ties. */
export async function rankArchives(
  host: CatalogHost,
  ids: readonly string[],
): Promise<ArchiveSummary[]> {
  const found: ArchiveSummary[] = [];
  for (const id of ids) found.push(...[(await summarize(host, id)) ?? []].flat());
  return found.sort((a, b) => comparePositions(a, b) || a.lastMs - b.lastMs);
}

/** The archives that the record doesn't name. None if finding them could mean a very long listing. */
export async function unrecordedIds(
  { records, stop }: CatalogHost,
  record: ClusterRecord,
): Promise<string[]> {
  const { access } = records;
  const known = [
    record.archive,
    record.recovery?.archive ?? [],
    record.formerArchives.map(({ id }) => id),
  ].flat();
  for (const id of access.opened.flags === undefined ? new Set(known) : []) {
    const newest = await newestSnapshot(new Objects(access.archive(id, []), stop));
    if ((newest?.from ?? 0) > listedSegmentsMax) return [];
  }
  return (await archiveIds(access, stop)).filter((id) => !known.includes(id));
}

/** The backups of clusters that ran after this record was current, oldest first. */
export async function laterArchives(
  host: CatalogHost,
  record: ClusterRecord,
): Promise<ArchiveSummary[]> {
  // Each replica that competes to found a store leaves an empty backup, named after the epoch.
  const ids = (await unrecordedIds(host, record)).filter((id) => !/^\d+-/.test(id));
  const others = (await rankArchives(host, ids)).filter(({ hasRun }) => hasRun);
  if (others.length === 0) return [];
  const source = record.recovery?.archive;
  const own =
    (await summarize(host, record.archive)) ?? (source && (await summarize(host, source)));
  return others.filter(
    (other) => !own || (comparePositions(other, own) > 0 && other.lastMs > own.lastMs),
  );
}

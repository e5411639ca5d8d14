/** An operator's view of the backups in a bucket: which one to use, and whether it still grows. */

import { QuorateError } from '../../base/errors.ts';
import { type Archive, segmentKey } from '../../member/archive/archive.ts';
import { findLogEnd } from '../../member/archive/listing.ts';
import { currentKeyId } from '../../member/archive/object-format.ts';
import { Objects } from '../../member/archive/objects.ts';
import { type ArchivedState, readArchive } from '../../member/archive/read-archive.ts';
import { newestSnapshot } from '../../member/archive/snapshot-search.ts';
import { readHead } from '../../member/archive/stream-import.ts';
import { sleep } from '../../ports/sleep.ts';
import {
  type ArchiveSummary,
  archiveIds,
  type CatalogHost,
  hasSnapshot,
  laterArchives,
  rankArchives,
  unreadable,
} from '../backup/archive-catalog.ts';
import { renewalsPerLease } from '../lease/lease.ts';
import {
  type ClusterRecord,
  firstRecord,
  noRecordError,
  type RecordRepository,
  type Recovery,
} from '../record/record.ts';

export interface BackupHost extends CatalogHost {
  /** Selects the backup as of this wall time. */
  readonly atMs?: number | undefined;
}

export interface FoundBackup {
  readonly state: ArchivedState;
  readonly recovery: Recovery;
}

/** Lets the last upload of a replica that has just died arrive. */
const settleMs = 500;
/** A few times the default interval between uploads. */
const watchMs = 2_500;

/**
 * Stands in for a lost record, by listing the archives: the current one has the newest data.
 * The store's id is lost with the record, so the store gets a new one.
 * @throws QuorateError `file-not-found` if the bucket has no backup either
 */
export async function rebuiltRecord(host: BackupHost): Promise<ClusterRecord> {
  const { access } = host.records;
  const archives = await rankArchives(host, await archiveIds(access));
  const current = archives.at(-1)?.id;
  if (current === undefined) throw noRecordError(access.opened.location);
  // Count each archive as a restore, so that fencing tokens pass those of all of them.
  const formerArchives = archives.slice(0, -1).map(({ id }, restores) => {
    return { id, restores, replacedMs: archives[restores + 1]!.firstMs };
  });
  const first = firstRecord(access.randomId(), 0, current);
  return { ...first, restores: formerArchives.length, formerArchives };
}

/**
 * A valid record may be an older version, or have a flipped bit in an archive's id. The result then
 * names the newest backup, so that a restore starts neither empty nor from an earlier one.
 */
export async function withListedBackup(
  host: BackupHost & { readonly force?: boolean | undefined },
  record: ClusterRecord,
): Promise<ClusterRecord> {
  const later = await laterArchives(host, record);
  if (later.length > 0) return later.reduce(succeededBy, record);
  if (await hasSnapshot(host, record.archive)) return record;
  const archive = (await rankArchives(host, await archiveIds(host.records.access))).at(-1)?.id;
  if (archive === undefined) return record;
  const source = record.recovery?.archive;
  const isReplaced = record.formerArchives.some(({ id }) => id === archive);
  if (isReplaced && source !== undefined && (await hasSnapshot(host, source))) return record;
  // The record is right if its backup has only lost its manifests, and the listed one is older.
  if (!host.force && (await hadSnapshot(host, record.archive))) return record;
  return { ...record, archive, sealed: undefined };
}

async function hadSnapshot({ records, keys }: BackupHost, id: string): Promise<boolean> {
  const head = await readHead(new Objects(records.access.archive(id, keys))).catch(unreadable);
  return head !== undefined && head.snapshot !== '';
}

function succeededBy(record: ClusterRecord, { id, firstMs }: ArchiveSummary): ClusterRecord {
  const { archive, restores } = record;
  const formerArchives = [...record.formerArchives, { id: archive, restores, replacedMs: firstMs }];
  return { ...record, archive: id, restores: restores + 1, formerArchives, sealed: undefined };
}

/** @throws QuorateError `out-of-range` if nothing reaches back to `atMs`, or as `readArchive` */
export async function findBackup(
  { records, keys, atMs, stop }: BackupHost,
  record: ClusterRecord,
  read = readArchive,
): Promise<FoundBackup | undefined> {
  const former = record.formerArchives.filter(({ replacedMs }) => (atMs ?? Infinity) < replacedMs);
  const candidates: Recovery[] = [
    { archive: record.archive, restores: record.restores, atMs },
    ...former.reverse().map(({ id, restores }) => ({ archive: id, restores, atMs })),
    // Fall back to the previous restore's source, in case the restored cluster never made a backup.
    ...(atMs === undefined && record.recovery !== undefined ? [record.recovery] : []),
  ];
  let tooEarly: QuorateError | undefined;
  for (const recovery of candidates) {
    if (recovery.archive === undefined) continue;
    try {
      const at = recovery.atMs === undefined ? {} : { atMs: recovery.atMs };
      const state = await read(records.access.archive(recovery.archive, keys), {
        ...at,
        ...(stop && { signal: stop }),
      });
      if (state !== undefined) return { state, recovery };
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code !== 'out-of-range') throw error;
      tooEarly = error;
    }
  }
  if (atMs === undefined) return undefined;
  const text = `there is no backup as of ${new Date(atMs).toISOString()}`;
  throw tooEarly ?? new QuorateError('out-of-range', text);
}

/**
 * Starts to watch the cluster's backup and lease, and resolves to a check that may be repeated. Progress
 * of either proves that the cluster is running, even if none of its members can be reached from here.
 * The check throws `unsafe-change`.
 * @param started the check ignores uploads until this has settled
 */
export async function watchBackup(
  records: RecordRepository,
  { archive: id, lease }: ClusterRecord,
  started: Promise<unknown>,
): Promise<() => Promise<void>> {
  const archive = records.access.archive(id, []);
  const isLeased = lease !== undefined && lease.isRevoked !== true;
  const renewals = async () => (isLeased && (await records.read())?.lease?.renewals) || 0;
  const { clock } = archive.ports;
  const objects = new Objects(archive);
  const end = async () => (await findLogEnd(objects, await newestSnapshot(objects))).last;
  await Promise.all([started, sleep(clock, settleMs, [])]);
  const [endBefore, renewalsBefore] = await Promise.all([end(), renewals()]);
  const twoRenewalsMs = isLeased ? (2 * lease.durationMs) / renewalsPerLease : 0;
  const untilMs = clock.monotonicMs() + Math.max(watchMs, twoRenewalsMs);
  return async () => {
    await sleep(clock, untilMs - clock.monotonicMs(), []);
    const isGrowing = (await end()) > endBefore;
    if (!isGrowing && (await renewals()) <= renewalsBefore) return;
    const text = `the ${isGrowing ? 'backup is still growing' : 'lease is still being renewed'}, so the cluster is running although it does not respond here, and a restore would discard its newest writes: stop it first, or force the restore`;
    throw new QuorateError('unsafe-change', text);
  };
}

/**
 * The keys with which to upload the store's data. Of keys that differ only in surrounding white
 * space, the one that the replicas use comes first.
 * @throws QuorateError `wrong-secret` if the backup is encrypted with none of the keys, unless
 *   `mayChangeKey` is set and there is another key to encrypt with
 */
export async function uploadKeys(
  { records, keys }: BackupHost,
  record: ClusterRecord,
  mayChangeKey: boolean,
): Promise<readonly string[]> {
  for (const id of [record.archive, record.recovery?.archive ?? []].flat()) {
    const keyId = await newestKeyId(records.access.archive(id, []));
    if (keyId === undefined) continue;
    if (keyId === '') return keys;
    for (const key of keys) {
      if ((await currentKeyId(records.access.archive(id, [key]))) !== keyId) continue;
      return key.trim() === keys[0]!.trim() ? [key, ...keys] : keys;
    }
    if (mayChangeKey && keys.length > 0) return keys;
    const text = `the backup in ${records.access.opened.location} is encrypted: pass its encryption key. If that is lost, pass a new key and force the restore`;
    throw new QuorateError('wrong-secret', text);
  }
  return keys;
}

/** The key id of the newest intact object; empty if it is not encrypted. */
async function newestKeyId(archive: Archive): Promise<string | undefined> {
  const objects = new Objects(archive);
  const newest = await newestSnapshot(objects);
  const { last } = await findLogEnd(objects, newest);
  const head = last === 0 ? [] : [segmentKey(last)];
  for (const keys of [head, newest ? [newest.key] : [], undefined]) {
    for (const key of (keys ?? (await objects.list(''))).toReversed()) {
      try {
        return await objects.read(key, ({ keyId }) => keyId);
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error;
        if (error.code === 'wrong-secret') return String(error.details.keyId);
        if (error.code !== 'backup-damaged') throw error;
      }
    }
  }
  return undefined;
}

/**
 * Fills the directory for a claim to the next epoch: with an empty cluster, or from the backup. Several
 * replicas may do so at once. pending-claim.ts picks one, and the others join it.
 */

import type { CancelSignal } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { bootstrapState } from '../../engine/cluster/initial-state.ts';
import { bumpRevision } from '../../kv/revision-bump.ts';
import { reaches, readArchive } from '../../member/archive/read-archive.ts';
import { inspectBackup, summaries } from '../../member/backup/backup-source.ts';
import { placeAnchor } from '../../member/backup/clock-anchor.ts';
import { raisesByCount } from '../../member/backup/restore-bumps.ts';
import { restoreMemberOn } from '../../member/backup/restored-directory.ts';
import { foundRestoredMember } from '../../member/backup/restored-member.ts';
import type { Ports } from '../../ports/ports.ts';
import { hasSnapshot, laterArchives } from '../backup/archive-catalog.ts';
import { wrongKeyError } from '../backup/backup-keys.ts';
import type { ClusterRecord, RecordRepository } from '../record/record.ts';
import { withSalvageAdvice } from '../recovery/damaged-backup.ts';
import type { LocalState, ReplicaDirectory } from '../replica/directory.ts';
import { runRestore } from '../replica/notices.ts';
import { checkKind, type Kind, kindOfBackup } from './kind-check.ts';

export interface ClaimHost {
  readonly ports: Ports;
  readonly directory: ReplicaDirectory;
  readonly records: RecordRepository;
  readonly keys: readonly string[];
  readonly stop: CancelSignal;
  readonly kind: Kind;
}

/** Creates the only member of an empty cluster. Its address is registered when it opens. */
export function foundEmptyCluster(ports: Ports, name: string): Promise<void> {
  const { random } = ports;
  const clusterId = 1 + random.below(2 ** 20) * 2 ** 32 + random.uint32();
  const state = bootstrapState([{ name, address: '127.0.0.1:0' }], clusterId);
  return foundRestoredMember(ports, name, { state });
}

/** @throws QuorateError `backup-damaged` if the bucket has a backup but no record, `bucket-rejected` */
export async function prepareBootstrap(host: ClaimHost, name: string): Promise<void> {
  const { ports, directory, records, stop } = host;
  const { access } = records;
  const objects = await access.request(stop, (bucket, options) =>
    bucket.list('archive/', { ...options, keysMax: 1 }),
  );
  if (objects.length > 0) {
    // Another replica may have bootstrapped since the record was read.
    if ((await records.read(stop)) !== undefined) return;
    const text = `the bucket ${access.opened.location} has a backup but no cluster.json: put that object back, or ${runRestore(access.opened)}`;
    throw new QuorateError('backup-damaged', text);
  }
  await access.race(stop);
  await directory.discard(undefined);
  await foundEmptyCluster(ports, name);
  await directory.mark({ storeId: access.randomId(), claimsAfter: 0, lacksBackup: true });
}

/** The next member's name, and what its directory holds now. */
interface RestoreTarget {
  readonly name: string;
  readonly local: LocalState;
}

/**
 * May resolve without a prepared member if the record has moved on.
 * @throws QuorateError `backup-damaged`, `bucket-failed`, or a disk error
 */
export async function prepareRestore(
  host: ClaimHost,
  record: ClusterRecord,
  target: RestoreTarget,
): Promise<void> {
  try {
    await restoreSealed(host, record, target);
  } catch (error) {
    if (!(error instanceof QuorateError) || error.code !== 'backup-damaged')
      throw wrongKeyError(error, host.records.access.opened.location);
    // If the epoch has changed, the backup is not corrupt: another replica restored it first, and
    // deleted expired objects while this one was reading them.
    if ((await host.records.read(host.stop))?.epoch === record.epoch)
      throw withSalvageAdvice(error, host.records.access.opened);
  }
}

async function restoreSealed(
  host: ClaimHost,
  record: ClusterRecord,
  { name, local }: RestoreTarget,
): Promise<void> {
  const { ports, directory, records } = host;
  const { storeId, epoch, sealed } = record;
  const backup = await sealedBackup(host, record);
  checkKind(host.kind, kindOfBackup((backup && summaries.get(backup.source)?.groups) ?? []));
  // Verify the backup before deleting the old files, which may be the last good copy.
  if (backup !== undefined && local.hasData)
    await inspectBackup(backup.source, ports.crypto.createSha256());
  await directory.discard(storeId, record);
  if (backup === undefined) await foundEmptyCluster(ports, name);
  else {
    const restores = sealed === undefined ? record.restores - record.recovery!.restores : 0;
    const { keepTime, withoutAuth } = (sealed === undefined && record.recovery) || {};
    const clusterToken = records.access.randomId();
    const options = { from: backup.source, name, clusterToken, keepTime, withoutAuth };
    const raising = { bumper: bumpRevision, raises: raisesByCount(restores) };
    await restoreMemberOn(ports, options, restores > 0 ? raising : undefined);
  }
  // This one is exact, so it replaces what a restore has derived from the backup.
  const clockOffsetMs = sealed?.clockOffsetMs ?? (backup && record.clockOffsetMs);
  if (clockOffsetMs !== undefined) await placeAnchor(ports.disk, clockOffsetMs);
  const lacksBackup = backup === undefined;
  await directory.mark({
    storeId,
    claimsAfter: epoch,
    archive: record.archive,
    lacksBackup,
  });
}

/** The backup to restore; undefined for a new store, or one that was restored without a backup. */
async function sealedBackup(host: ClaimHost, record: ClusterRecord) {
  const { records, keys, stop: signal } = host;
  const { sealed, recovery } = record;
  if (sealed === undefined) await checkNoNewerBackup(host, record);
  const id = sealed === undefined ? recovery?.archive : record.archive;
  if (id === undefined) return undefined;
  const atMs = sealed === undefined ? recovery?.atMs : undefined;
  const archive = records.access.archive(id, keys);
  const [backup] = await Promise.all([
    readArchive(archive, { signal, ...(atMs === undefined ? {} : { atMs }) }),
    checkNotOutdated(host, record),
  ]);
  if (backup !== undefined && reaches(backup.groups, sealed?.groups ?? [])) return backup;
  const { opened } = records.access;
  const text = `the backup in ${opened.location} lacks objects that it had when it was sealed: put them back, or accept the loss, and ${runRestore(opened)}`;
  throw new QuorateError('backup-damaged', text);
}

/**
 * A record without a seal skips the current backup, and one without a source starts an empty store.
 * A flipped bit or an edit can produce either, so the bucket must show that nothing is skipped.
 */
async function checkNoNewerBackup({ records, stop }: ClaimHost, record: ClusterRecord) {
  const former = record.recovery?.archive === undefined ? record.formerArchives : [];
  for (const id of [record.archive, ...former.map((each) => each.id)]) {
    if (!(await hasSnapshot({ records, stop }, id))) continue;
    const { opened } = records.access;
    const text = `cluster.json in ${opened.location} is damaged, because it ignores the backup in archive/${id}: put its previous version back, or ${runRestore(opened, { force: true })}`;
    throw new QuorateError('backup-damaged', text);
  }
}

/** A record from before a restore names a backup that has been replaced. */
async function checkNotOutdated(host: ClaimHost, record: ClusterRecord): Promise<void> {
  const later = (await laterArchives(host, record)).at(-1);
  if (later === undefined) return;
  const { opened } = host.records.access;
  const text = `cluster.json in ${opened.location} is older than the backup in archive/${later.id}: put its latest version back, or ${runRestore(opened)}`;
  throw new QuorateError('backup-damaged', text);
}

/**
 * An operator's restore, for a cluster that has lost a majority of its disks without a clean
 * shutdown. It chooses the best remaining state, and marks the bucket's record as `sealed` (ready
 * to be restored) with it. The next replica then starts from there.
 */

import { QuorateError } from '../../base/errors.ts';
import { hasCode } from '../../base/has-code.ts';
import type { Archive, ArchivedGroup } from '../../member/archive/archive.ts';
import {
  type ArchivedState,
  deleteArchive,
  reaches,
  readArchive,
  writeSnapshot,
} from '../../member/archive/read-archive.ts';
import { inspectBackup } from '../../member/backup/backup-source.ts';
import type { StoreChanges } from '../../member/backup/restore-bumps.ts';
import { archiveIds, hasSnapshot } from '../backup/archive-catalog.ts';
import {
  type ClusterRecord,
  firstRecord,
  type Loss,
  type RecordRepository,
  type Recovery,
  recordKey,
} from '../record/record.ts';
import { type Replacement, restored } from '../record/record-changes.ts';
import type { SeenEpoch } from '../record/record-guard.ts';
import { fieldsOf, marksOf } from '../record/upgrade-marks.ts';
import {
  type BackupHost,
  type FoundBackup,
  findBackup,
  rebuiltRecord,
  uploadKeys,
  watchBackup,
  withListedBackup,
} from './bucket-backup.ts';
import {
  findSalvage,
  type Salvage,
  survivorCoversGap,
  withSalvageAdvice,
} from './damaged-backup.ts';
import { checkDirectory, type StoppedReplica } from './directory-source.ts';
import {
  bestSurvivor,
  copySurvivor,
  findSurvivors,
  type Survey,
  type SurvivorHost,
} from './survivors.ts';

export interface RestoreInit extends SurvivorHost, BackupHost, StoreChanges {
  /** Restores although the cluster may still have a quorum, the bucket is damaged, or newer data exists. */
  readonly force?: boolean | undefined;
  /** For an automatic recovery: the record in which the lease was revoked. */
  readonly revoked?: ClusterRecord | undefined;
  /** A backup that ends here has just been read in full, and need not be verified again. */
  readonly verified?: readonly ArchivedGroup[] | undefined;
  /** A stopped replica's directory to restore from. */
  readonly directory?: StoppedReplica | undefined;
}

/** What a restore starts from, and what that loses. */
export interface ClusterRestore {
  /**
   * `sealed` if the cluster shut down cleanly and needs no restore. `empty` if the store never had
   * a backup.
   */
  readonly source: 'sealed' | 'backup' | 'replica' | 'directory' | 'empty';
  /** The surviving replica's name, or the directory. */
  readonly from?: string;
  /** When the last change in the backup was made, in Unix milliseconds. */
  readonly backupTimeMs?: number;
  /** The members in the record that could not be asked, with the reason. */
  readonly unreachable: readonly string[];
  /** One or two sentences for the operator. */
  readonly loss: string;
}

/** A restore that has changed nothing yet. */
export interface RestorePlan extends ClusterRestore {
  /** @throws QuorateError `unsafe-change` if the cluster has moved on since the plan was made */
  apply(): Promise<void>;
}

/** What the bucket has in place of a usable record, if it has none. */
type Lack = 'missing' | 'damaged' | undefined;

const repeats =
  'Finished jobs and once() calls from that time run again, and counters repeat their values.';

/** @throws QuorateError `unsafe-change` if the cluster is running, or an error of the bucket or backup */
export async function planRestore(init: RestoreInit): Promise<RestorePlan> {
  const { records, force = false, revoked } = init;
  const { record, lack } = revoked
    ? { record: revoked, lack: undefined }
    : await readRecord(init, force);
  const surveying = findSurvivors(init, record).then((survey) => {
    if (!force) checkStopped(survey);
    return survey;
  });
  const checkIdle =
    force || record.state === 'sealed'
      ? async () => {}
      : await watchBackup(records, record, surveying);
  const { survivors, unreachable } = await surveying;
  const { prepare, ...outcome } = await choose(init, record, { survivors, lack });
  await checkIdle();
  const apply = async (): Promise<void> => {
    if (prepare === undefined) return;
    const recovery = withChanges(await prepare(), init);
    await checkIdle();
    await reseal(
      records,
      record,
      { recovery, loss: revoked && (await lossOf(init, recovery)), seen: init.directory?.seen },
      lack,
    );
  };
  return { ...outcome, unreachable, apply };
}

/**
 * Plans an independent store in another bucket, from the backup alone. It only reads the source.
 * @throws QuorateError `file-exists` if the target holds a store, `file-not-found` without a backup
 */
export async function planCopy(init: RestoreInit, into: RecordRepository): Promise<RestorePlan> {
  const { record } = await readRecord(init, true);
  const { state, damage, recovery } = (init.force
    ? await intactBackup(init, record, [])
    : undefined) ?? {
    ...(await requireBackup(init, record)),
    damage: undefined,
  };
  const { access } = into;
  // An interrupted copy of this backup is no store. It expires once the new one runs.
  const name = `copy-${record.archive}-`;
  const ids = await archiveIds(access);
  const leftovers = ids.filter((id) => id.startsWith(name));
  const others = ids.filter((id) => !leftovers.includes(id));
  const areBackups = await Promise.all(others.map((id) => hasSnapshot({ records: into }, id)));
  if ((await into.read()) !== undefined || areBackups.includes(true)) {
    const text = `the bucket ${access.opened.location} holds a store already: restore into an empty prefix`;
    throw new QuorateError('file-exists', text);
  }
  const keys = await uploadKeys(init, record, false);
  const apply = async (): Promise<void> => {
    await access.probe();
    await access.race();
    const archive = access.archive(name + access.randomId(), keys);
    await uploaded(archive, () => writeSnapshot(archive, state.source.read()));
    const isUpgraded = init.atMs === undefined ? record.isUpgraded : undefined;
    const first = {
      ...firstRecord(access.randomId(), 0, archive.id),
      isUpgraded,
      // The copy may replace the source, so its fencing tokens must pass those of later restores.
      restores: record.restores - recovery.restores,
      ...fieldsOf(marksOf(record)),
      clockOffsetMs: record.sealed?.clockOffsetMs ?? record.clockOffsetMs,
    };
    const formerArchives = leftovers.map((id) => ({ id, restores: 0, replacedMs: 0 }));
    await reseal(
      into,
      { ...first, formerArchives },
      { recovery: withChanges({ archive: archive.id, restores: 0 }, init) },
      'missing',
    );
  };
  const kept = isSealedWith(record, state)
    ? 'every write, because the store has shut down'
    : `the writes up to ${new Date(state.timeMs).toISOString()}`;
  const loss = `${damage ?? ''}The copy has ${kept}. Replicas that start on it run its pending jobs and schedules.`;
  return { source: 'backup', backupTimeMs: state.timeMs, unreachable: [], loss, apply };
}

/** The source of an earlier restore may still have access control, which that one has turned off. */
function withChanges(recovery: Recovery, { keepTime, withoutAuth }: StoreChanges): Recovery {
  return {
    ...recovery,
    keepTime: keepTime || undefined,
    withoutAuth: withoutAuth || recovery.withoutAuth,
  };
}

/** @param mayBeDamaged whether a record that cannot be read counts as missing */
export async function readRecord(
  host: BackupHost & Pick<RestoreInit, 'force'>,
  mayBeDamaged: boolean,
): Promise<{ readonly record: ClusterRecord; readonly lack: Lack }> {
  const found = await (mayBeDamaged ? recordOrDamage(host) : host.records.read());
  if (typeof found === 'object')
    return { record: await withListedBackup(host, found), lack: undefined };
  return { record: await rebuiltRecord(host), lack: found ?? 'missing' };
}

function recordOrDamage({ records, force }: Pick<RestoreInit, 'records' | 'force'>) {
  return records.read().catch((error: unknown) => {
    // A flipped bit can raise the format too.
    if (hasCode(error, 'backup-damaged') || (force && hasCode(error, 'format-too-new')))
      return 'damaged' as const;
    throw error;
  });
}

export async function requireBackup(host: BackupHost, record: ClusterRecord): Promise<FoundBackup> {
  const found = await findBackup(host, record);
  if (found !== undefined) return found;
  const text = `the bucket ${host.records.access.opened.location} has no backup: check its prefix`;
  throw new QuorateError('file-not-found', text);
}

function checkStopped({ survivors, rejecting }: Survey): void {
  if (rejecting.length > 0) {
    const text = `${rejecting.join(', ')} rejected the connection, so the cluster may be running: pass its secret or certificate, or force the restore`;
    throw new QuorateError('wrong-secret', text);
  }
  if (survivors.some(({ position }) => position.hasQuorum)) {
    const text =
      'the cluster is running, and a restore would discard its newest writes: stop it first, or force the restore';
    throw new QuorateError('unsafe-change', text);
  }
}

interface Choice extends Omit<ClusterRestore, 'unreachable'> {
  /** Puts the chosen state into the bucket. Absent if no restore is needed. */
  prepare?(): Promise<Recovery>;
}

async function choose(
  init: RestoreInit,
  record: ClusterRecord,
  { survivors, lack }: Pick<Survey, 'survivors'> & { readonly lack: Lack },
): Promise<Choice> {
  const { records, atMs, directory, force = false } = init;
  const upload = async (
    write: (archive: Archive) => Promise<unknown>,
    restores = record.restores,
  ) => {
    const keys = await uploadKeys(init, record, force);
    return async (): Promise<Recovery> => {
      const archive = records.access.archive(records.access.randomId(), keys);
      await uploaded(archive, () => write(archive));
      return { archive: archive.id, restores };
    };
  };
  if (directory !== undefined) {
    const newer = await checkDirectory(init, directory, {
      record,
      survivors,
      isRebuilt: lack !== undefined,
    });
    const loss = `${newer}Writes that ${directory.path} had not received are lost. ${repeats}`;
    // Fencing tokens must pass those of every restore since the directory's cluster ran.
    const { seen, clusterId } = directory;
    const isKnown = seen?.storeId === record.storeId && seen.clusterId === clusterId;
    const restores = isKnown ? seen.restores : clusterId === record.clusterId ? record.restores : 0;
    const prepare = await upload((archive) => writeSnapshot(archive, directory.backup()), restores);
    return { source: 'directory', from: directory.path, loss, prepare };
  }
  const usable = atMs === undefined ? survivors : [];
  const found = await intactBackup(init, record, usable);
  const time = found && { backupTimeMs: found.state.timeMs };
  const best = bestSurvivor(usable, found?.state);
  if (best !== undefined) {
    const loss = `Writes that ${best.name} had not received when it lost the others are lost. ${repeats}`;
    const prepare = await upload((archive) => copySurvivor(init, best, archive));
    return { source: 'replica', from: best.name, ...time, loss, prepare };
  }
  if (found === undefined) {
    const loss = 'There is no backup, so the store starts empty, and fencing tokens may repeat.';
    return { source: 'empty', loss, prepare: async () => ({ restores: record.restores }) };
  }
  const { state, damage, recovery } = found;
  if (damage === undefined && isSealedWith(record, state) && atMs === undefined) {
    if (init.keepTime || init.withoutAuth) {
      const loss = 'The backup is sealed and complete, so nothing is lost.';
      return { source: 'backup', ...time, loss, prepare: async () => recovery };
    }
    const loss = 'The backup is sealed and complete. Nothing is lost: just start a replica.';
    return { source: 'sealed', ...time, loss };
  }
  const unasked = lack === undefined ? '' : `${recordKey} is ${lack}, so no replica was asked. `;
  const loss = `${unasked}${damage ?? ''}Writes after ${new Date(state.timeMs).toISOString()} are lost. ${repeats}`;
  // Replicas read no damaged archive, so its intact part becomes a new one.
  const prepare =
    damage === undefined
      ? async () => recovery
      : await upload((archive) => writeSnapshot(archive, state.source.read()), recovery.restores);
  return { source: 'backup', ...time, loss, prepare };
}

/** The backup, or its intact part if the restore is forced or a survivor has all of that. */
async function intactBackup(
  init: RestoreInit,
  record: ClusterRecord,
  survivors: Survey['survivors'],
): Promise<(FoundBackup & Partial<Salvage>) | undefined> {
  const isCovered = (backup?: FoundBackup) => bestSurvivor(survivors, backup?.state) !== undefined;
  try {
    const backup = await findBackup(init, record);
    // Verify the whole backup first: a restore stops the survivors, which may have the last good
    // copy.
    if (
      backup !== undefined &&
      !isCovered(backup) &&
      !reaches(init.verified ?? [], backup.state.groups)
    )
      await inspectBackup(backup.state.source, init.ports.crypto.createSha256());
    return backup;
  } catch (error) {
    if (init.revoked !== undefined) {
      if (hasCode(error, 'backup-damaged') && (await survivorCoversGap(init, record, survivors)))
        return undefined;
      throw error;
    }
    if (init.force && hasCode(error, 'wrong-secret') && isCovered()) return undefined;
    if (!hasCode(error, 'backup-damaged')) throw error;
    const salvage = init.force || isCovered() ? await findSalvage(init, record, error) : undefined;
    if (isCovered(salvage) || (init.force && salvage !== undefined)) return salvage;
    if (!init.force) throw withSalvageAdvice(error, init.records.access.opened);
    const text = `${error.message}, and no snapshot is intact: put that object back, or restore from a replica's directory with --data`;
    throw new QuorateError('backup-damaged', text, { details: error.details });
  }
}

/** No record names the new archive yet, so nothing else would delete it after a failure. */
async function uploaded(archive: Archive, write: () => Promise<unknown>): Promise<void> {
  try {
    await write();
  } catch (error) {
    // If the bucket fails here too, the first error says more.
    await Promise.allSettled([deleteArchive(archive)]);
    throw error;
  }
}

/** Whether the cluster has shut down cleanly, and the backup has all that it had then. */
export function isSealedWith({ sealed }: ClusterRecord, { groups }: ArchivedState): boolean {
  return sealed !== undefined && reaches(groups, sealed.groups);
}

/** @throws QuorateError `backup-damaged` instead of starting an empty store automatically */
async function lossOf({ records, keys }: RestoreInit, { archive, atMs }: Recovery): Promise<Loss> {
  const at = atMs === undefined ? {} : { atMs };
  const state = archive && (await readArchive(records.access.archive(archive, keys), at));
  if (!state) throw new QuorateError('backup-damaged', 'the bucket has no backup');
  return { atMs: Math.floor(records.access.ports.clock.wallMs()), keptUntilMs: state.timeMs };
}

async function reseal(
  records: RecordRepository,
  planned: ClusterRecord,
  {
    seen,
    ...chosen
  }: Pick<Replacement, 'recovery' | 'loss'> & { readonly seen?: SeenEpoch | undefined },
  lack: Lack,
): Promise<void> {
  const archive = records.access.randomId();
  const nowMs = Math.floor(records.access.ports.clock.wallMs());
  // Replicas start no empty store beside a backup, so the record may be absent for a moment.
  if (lack === 'damaged' && (await recordOrDamage({ records, force: true })) === 'damaged')
    await records.access.request(undefined, (bucket, options) => bucket.delete(recordKey, options));
  const record = await records.update((found) => {
    // The plan and the directory may know of backups and epochs that an older record lacks.
    const known = seen?.storeId === planned.storeId ? seen : planned;
    const restores = Math.max(planned.restores, known.restores);
    const base = found ?? (lack && planned);
    const amended = base && {
      ...base,
      restores,
      archive: planned.archive,
      formerArchives: planned.formerArchives,
    };
    const next = restored(amended, planned, { ...chosen, archive, nowMs });
    return next && { ...next, epoch: Math.max(next.epoch, known.epoch + 1) };
  });
  if (record?.archive === archive) return;
  const text = 'the cluster has sealed, restarted or taken over meanwhile, so nothing was restored';
  throw new QuorateError('unsafe-change', text);
}

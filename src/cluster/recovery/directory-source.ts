/** Checks that a stopped replica's directory is the newest data that a restore could start from. */

import { QuorateError } from '../../base/errors.ts';
import type { LogEnd } from '../../member/archive/stopped-log.ts';
import { type ArchiveSummary, summarize } from '../backup/archive-catalog.ts';
import { type ClusterRecord, recordKey } from '../record/record.ts';
import type { SeenEpoch } from '../record/record-guard.ts';
import type { BackupHost } from './bucket-backup.ts';
import type { Survivor } from './survivors.ts';

export interface StoppedReplica {
  readonly path: string;
  readonly clusterId: number;
  /** The latest epoch that it has known, if it says so. */
  readonly seen?: SeenEpoch | undefined;
  backup(): AsyncIterable<Uint8Array>;
  reaches(ends: readonly LogEnd[]): Promise<boolean>;
}

interface Rivals {
  readonly record: ClusterRecord;
  /** Whether the record only stands in for a lost one. */
  readonly isRebuilt: boolean;
  readonly survivors: readonly Survivor[];
}

/**
 * Resolves to a sentence about the newer data that a forced restore discards, or to empty text.
 * @throws QuorateError `wrong-cluster`, `unsafe-change`
 */
export async function checkDirectory(
  host: BackupHost & { readonly force?: boolean | undefined },
  directory: StoppedReplica,
  { record, isRebuilt, survivors }: Rivals,
): Promise<string> {
  const { path, clusterId, seen } = directory;
  const { location } = host.records.access.opened;
  const isOfStore = seen?.storeId === record.storeId;
  const isLater = isOfStore && seen.clusterId === clusterId && seen.epoch > record.epoch;
  if (clusterId !== record.clusterId && !isLater && !(host.force && (isRebuilt || isOfStore))) {
    const text = isRebuilt
      ? `${location} has no ${recordKey} to show that ${path} belongs to it: force the restore if it does`
      : `${path} does not belong to the latest cluster of ${location}${isOfStore ? ": force the restore to discard that cluster's writes" : ''}`;
    throw new QuorateError('wrong-cluster', text);
  }
  const backup = await latestBackup(host, record);
  // A restore since that record has dropped the end of its backup on purpose.
  if (isLater && seen.restores > record.restores && seen.archive !== backup?.id) return '';
  const newer = await newerCopy(directory, survivors, backup);
  if (!newer) return '';
  if (host.force) return `This discards the newer data of ${newer}. `;
  const text = `${path} is older than ${newer}, whose newer writes would be lost: restore without that directory, or force the restore`;
  throw new QuorateError('unsafe-change', text);
}

/** Until a restored cluster starts, its data is in the restore's source. A time drops the end of that. */
async function latestBackup(host: BackupHost, { archive, state, recovery }: ClusterRecord) {
  const source = state === 'sealed' && recovery?.atMs === undefined && recovery?.archive;
  return (await summarize(host, archive)) ?? (source ? summarize(host, source) : undefined);
}

async function newerCopy(
  directory: StoppedReplica,
  survivors: readonly Survivor[],
  backup: ArchiveSummary | undefined,
): Promise<string | undefined> {
  for (const { name, position } of survivors) {
    if (position.isComplete && !(await directory.reaches(position.groups)))
      return `the replica ${name}`;
  }
  return backup === undefined || (await directory.reaches(backup.ends)) ? undefined : 'the backup';
}

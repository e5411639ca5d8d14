/** Checks that a stopped replica's directory is the newest data that a restore could start from. */
import { QuorateError } from '../../base/errors.ts';
import { entryFields } from '../../engine/backup/contents.ts';
import { backupFrames } from '../../member/backup/backup-source.ts';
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
  // A restore since that record has dropped the end of its backup on purpose.
  if (isLater && seen.restores > record.restores) return '';
  const backup = await summarize(host, record.archive);
  const has = await logOf(host, directory);
  const ahead = survivors.find(
    ({ position }) => position.isComplete && !position.groups.every(has),
  );
  const newer = ahead
    ? `the replica ${ahead.name}`
    : backup?.ends.every(has) === false && 'the backup';
  if (!newer) return '';
  if (host.force) return `This discards the newer data of ${newer}. `;
  const text = `${path} is older than ${newer}, whose newer writes would be lost: restore without that directory, or force the restore`;
  throw new QuorateError('unsafe-change', text);
}

type End = Omit<ArchiveSummary['ends'][number], 'term'> & { readonly term?: number | undefined };

/** Reads the directory, and resolves to a test of whether it has an entry. */
async function logOf({ records }: BackupHost, { backup }: StoppedReplica) {
  const groups = new Map<
    string,
    { readonly stateIndex: number; readonly termEnds: Map<number, number> }
  >();
  let [entries, termEnds] = [entryFields(0), new Map<number, number>()];
  for await (const frame of backupFrames(
    { read: backup },
    records.access.ports.crypto.createSha256(),
  )) {
    if (frame.kind === 'group') {
      const stateIndex = (frame.head.base ?? frame.head).index;
      [entries, termEnds] = [entryFields(stateIndex), new Map()];
      groups.set(frame.head.name, { stateIndex, termEnds });
    } else if (frame.kind === 'entries')
      for (const { term, index } of entries.push(frame.content)) termEnds.set(term, index);
  }
  return ({ name, index, term }: End): boolean => {
    const group = groups.get(name);
    if (group === undefined || index <= group.stateIndex) return group !== undefined;
    const own = [...group.termEnds].find(([, last]) => last >= index)?.[0];
    return own !== undefined && own === (term ?? own);
  };
}

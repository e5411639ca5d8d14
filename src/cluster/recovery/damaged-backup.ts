/** What a restore can still get from a backup that has lost objects, and what that costs. */
import { QuorateError } from '../../base/errors.ts';
import { Objects } from '../../member/archive/objects.ts';
import { salvageArchive } from '../../member/archive/read-archive.ts';
import { readHead } from '../../member/archive/stream-import.ts';
import type { OpenedBucket } from '../../ports/bucket.ts';
import { summarize } from '../backup/archive-catalog.ts';
import type { ClusterRecord } from '../record/record.ts';
import { runRestore } from '../replica/notices.ts';
import { type BackupHost, type FoundBackup, findBackup } from './bucket-backup.ts';
import { bestSurvivor, type Survivor } from './survivors.ts';

export interface Salvage extends FoundBackup {
  /** Sentences for the operator. */
  readonly damage: string;
}

/** Undefined if no snapshot is intact. */
export async function findSalvage(
  host: BackupHost,
  record: ClusterRecord,
  error: QuorateError,
): Promise<Salvage | undefined> {
  const found = await findBackup(host, record, salvageArchive);
  if (found === undefined) return undefined;
  const whole = host.atMs === undefined ? await summarize(host, record.archive) : undefined;
  const lost = (whole?.ends ?? []).reduce((sum, { name, index }) => {
    const kept = found.state.groups.find((group) => group.name === name)?.index ?? 0;
    return sum + Math.max(0, index - kept);
  }, 0);
  const cost =
    lost === 0
      ? ''
      : `, which drops ${lost} log entries that were uploaded by ${new Date(whole!.lastMs).toISOString()}`;
  return { ...found, damage: `Only what precedes a gap is restored${cost} (${error.message}). ` };
}

/**
 * Whether the best survivor has every flushed write of a damaged backup. The newest segment shows that,
 * because it says where each log ends, and no snapshot is ahead of it.
 * @throws QuorateError `backup-damaged` if that segment is damaged itself
 */
export async function survivorCoversGap(
  { records, keys }: BackupHost,
  record: ClusterRecord,
  survivors: readonly Survivor[],
): Promise<boolean> {
  const best = bestSurvivor(survivors, undefined);
  if (best === undefined) return false;
  const { tracks } = await readHead(new Objects(records.access.archive(record.archive, keys)));
  return tracks.length > 0 && bestSurvivor([best], { ends: tracks }) !== undefined;
}

/** Adds the way out to an error about a damaged object. */
export function withSalvageAdvice(cause: QuorateError, opened: OpenedBucket): QuorateError {
  const { code, message, details } = cause;
  if (details.key === undefined) return cause;
  const text = `${message}. Put that object back, or, to see what can be restored without it, ${runRestore(opened, { force: true })}`;
  return new QuorateError(code, text, { details });
}

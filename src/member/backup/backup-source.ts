/** Reads a backup, several times if necessary, and checks everything in it. */
import { QuorateError } from '../../base/errors.ts';
import { wrongValue } from '../../base/known-options.ts';
import type {
  BackupEnd,
  BackupGroupHead,
  BackupGroupTotals,
  BackupHead,
} from '../../engine/backup/backup-format.ts';
import { type BackupFrame, BackupReader } from '../../engine/backup/backup-reader.ts';
import type { Sha256 } from '../../ports/crypto.ts';

/** A stored backup, in a file or in storage that the application provides. */
export interface BackupSource {
  /** Streams the backup from the start, in chunks of any size. May be called more than once. */
  read(): AsyncIterable<Uint8Array>;
}

/** What a restore must know before it writes. */
interface BackupSummary {
  readonly groups: readonly BackupGroupHead[];
  /** Identifies the content. */
  readonly sha256: string;
  /** The content of `read()`, without the cost of encoding and parsing it. */
  frames(): AsyncIterable<RestoredFrame>;
}

/** The kinds of backup frame that a restore uses. */
export type RestoredFrame =
  Exclude<BackupFrame, { readonly kind: 'group-end' }> | { readonly kind: 'group-end' };

/**
 * The summaries of sources that are costly to read and verify their own content. A restore reads
 * those only once, so it may find damage after it has written some data.
 */
export const summaries = new WeakMap<BackupSource, BackupSummary>();

/** A group in a backup, with its size. */
export interface BackupGroupInfo extends BackupGroupHead {
  readonly totals: BackupGroupTotals;
}

/** A summary of a backup's contents. */
export interface BackupInfo extends BackupHead {
  readonly groups: readonly BackupGroupInfo[];
  /** The checksum, which identifies the backup. */
  readonly sha256: string;
  readonly sizeBytes: number;
}

function chunksOf(source: BackupSource): AsyncIterable<Uint8Array> {
  if (typeof Object(source).read === 'function') return source.read();
  throw wrongValue(
    'the backup',
    source,
    'the result of `backupFile()`, or an object with a compatible `read()`',
  );
}

/**
 * Yields the frames of a backup.
 * @throws QuorateError `backup-damaged`, `format-too-new`
 */
export async function* backupFrames(
  source: BackupSource,
  sum: Sha256,
): AsyncGenerator<BackupFrame, BackupEnd> {
  const reader = new BackupReader(sum);
  for await (const bytes of chunksOf(source)) yield* reader.push(bytes);
  return reader.finish();
}

/**
 * Reads an entire backup and summarizes its contents.
 * @throws QuorateError `backup-damaged`, `format-too-new`, or the source's read error
 */
export async function inspectBackup(source: BackupSource, sum: Sha256): Promise<BackupInfo> {
  const reader = new BackupReader(sum);
  let head: BackupHead | undefined;
  let group: BackupGroupHead | undefined;
  let sizeBytes = 0;
  const groups: BackupGroupInfo[] = [];
  for await (const bytes of chunksOf(source)) {
    sizeBytes += bytes.length;
    for (const frame of reader.push(bytes)) {
      if (frame.kind === 'backup') head = frame.head;
      if (frame.kind === 'group') group = frame.head;
      if (frame.kind === 'group-end') groups.push({ ...group!, totals: frame.totals });
    }
  }
  const { sha256 } = reader.finish();
  return { ...head!, groups, sha256, sizeBytes };
}

/** The group of that name, or the only one. @throws QuorateError `unknown-group` */
export function groupOf({ groups }: BackupInfo, name: string | undefined): BackupGroupInfo {
  const [only] = groups;
  if (name === undefined && groups.length === 1) return only!;
  const found = groups.find((each) => each.name === name);
  if (found !== undefined) return found;
  const names = groups.map((each) => each.name).join(', ') || 'none';
  const text =
    name === undefined ? 'the backup has several groups' : `the backup has no group ${name}`;
  throw new QuorateError('unknown-group', `${text}; it has ${names}`);
}

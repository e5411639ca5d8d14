/** Reads a backup, several times if necessary, and checks everything in it. */
import { QuorateError } from '../../base/errors.ts';
import { wrongValue } from '../../base/known-options.ts';
import type {
  BackupEnd,
  BackupGroupHead,
  BackupGroupTotals,
  BackupHead,
} from '../../engine/backup/backup-format.ts';
import { type BackupPiece, BackupReader } from '../../engine/backup/backup-reader.ts';
import type { Sha256 } from '../../ports/crypto.ts';

/** A stored backup, in a file or in storage that the application provides. */
export interface BackupSource {
  /** Streams the backup from the start, in chunks of any size. May be called more than once. */
  read(): AsyncIterable<Uint8Array>;
}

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

/** The pieces of a backup. @throws QuorateError `backup-damaged`, `format-too-new` */
export async function* backupPieces(
  source: BackupSource,
  sum: Sha256,
): AsyncGenerator<BackupPiece, BackupEnd> {
  const reader = new BackupReader(sum);
  for await (const bytes of chunksOf(source)) yield* reader.push(bytes);
  return reader.finish();
}

/**
 * Reads all of a backup, and says what it holds.
 * @throws QuorateError `backup-damaged`, `format-too-new`, and what reading it failed with
 */
export async function inspectBackup(source: BackupSource, sum: Sha256): Promise<BackupInfo> {
  const reader = new BackupReader(sum);
  let head: BackupHead | undefined;
  let group: BackupGroupHead | undefined;
  let sizeBytes = 0;
  const groups: BackupGroupInfo[] = [];
  for await (const bytes of chunksOf(source)) {
    sizeBytes += bytes.length;
    for (const piece of reader.push(bytes)) {
      if (piece.kind === 'backup') head = piece.head;
      if (piece.kind === 'group') group = piece.head;
      if (piece.kind === 'group-end') groups.push({ ...group!, totals: piece.totals });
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

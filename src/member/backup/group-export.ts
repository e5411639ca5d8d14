/** Exports a typed group's state as JSON Lines, from a running member or a backup. */
import { QuorateError } from '../../base/errors.ts';
import type { BackupGroupHead } from '../../engine/backup/backup-format.ts';
import { ExportLines } from '../../machine/export-lines.ts';
import type { Sha256 } from '../../ports/crypto.ts';
import type { BackupIterator } from './backup-iterator.ts';
import { type BackupSource, backupFrames, groupOf, inspectBackup } from './backup-source.ts';
import type { Backups } from './backups.ts';

/** An export stream, which can be consumed once. It yields lines without line terminators. */
export class GroupExport implements AsyncIterable<string> {
  /** The index of the last log entry included. */
  readonly index: number;
  readonly term: number;
  readonly #backups: Backups;
  readonly #walk: BackupIterator;

  /** Use `TypedGroup.export`. */
  constructor(backups: Backups, iterator: BackupIterator) {
    this.#backups = backups;
    this.#walk = iterator;
    this.index = iterator.head.index;
    this.term = iterator.head.term;
  }

  /** @throws QuorateError `group-deleted`, `closing`, or `timeout` if the consumer stalls */
  async *[Symbol.asyncIterator](): AsyncGenerator<string, void> {
    const { name: group } = this.#walk.head;
    const lines = new ExportLines({ group, index: this.index, term: this.term });
    for await (const { kind, bytes } of this.#backups.parts(this.#walk)) {
      if (kind === 'chunk') yield* lines.chunk(bytes);
    }
    lines.finish();
  }

  /** Cancels the stream and releases its resources. */
  close(): void {
    this.#backups.release(this.#walk);
  }
}

/**
 * Exports a group from a backup. A re-readable source is fully verified first; a one-shot stream is
 * verified while lines are yielded.
 * @param name the group to export; by default the backup's only group
 * @throws QuorateError `unknown-group`, `wrong-machine` if it is not a typed machine's state,
 * `backup-damaged`, `format-too-new`
 */
export async function* exportFrom(
  source: BackupSource | AsyncIterable<Uint8Array>,
  createSha256: () => Sha256,
  name?: string,
): AsyncGenerator<string, void> {
  const isStream = Symbol.asyncIterator in Object(source);
  const again = (isStream ? { read: () => source } : source) as BackupSource;
  let wanted = name;
  if (!isStream) wanted = groupOf(await inspectBackup(again, createSha256()), name).name;
  let found: string | undefined;
  let lines: ExportLines | undefined;
  for await (const piece of backupFrames(again, createSha256())) {
    if (piece.kind === 'group') {
      if (wanted !== undefined && piece.head.name !== wanted) continue;
      if (found !== undefined) {
        throw new QuorateError('unknown-group', 'the backup has several groups: specify one');
      }
      found = piece.head.name;
      lines = linesOf(piece.head);
    } else if (piece.kind === 'chunk' && lines !== undefined) {
      yield* lines.chunk(piece.content);
    } else if (piece.kind === 'group-end') {
      lines?.finish();
      lines = undefined;
    }
  }
  if (found !== undefined) return;
  throw new QuorateError('unknown-group', `the backup has no group ${name ?? 'at all'}`);
}

function linesOf({ name: group, index, term, source, machine }: BackupGroupHead): ExportLines {
  if (source === 'machine' && machine?.kind === 'typed')
    return new ExportLines({ group, index, term });
  const text = `cannot export ${group}: only typed machines backed up from a running member can be exported`;
  throw new QuorateError('wrong-machine', text);
}

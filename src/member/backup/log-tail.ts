/**
 * The entries that a member has stored but not applied. A follower learns of a commit later than
 * the caller does, so after a lost quorum they may include acknowledged writes.
 */
import { ByteWriter } from '../../base/binary.ts';
import { QuorateError } from '../../base/errors.ts';
import type { BackupGroupHead } from '../../engine/backup/backup-format.ts';
import { gatherBytes, writeEntry } from '../../engine/backup/contents.ts';
import { isBeginning } from '../../engine/group/origin.ts';
import type { GroupLog } from '../../engine/log/group-log.ts';
import type { Position } from '../../raft/entry.ts';

/** The last entry of each term among the entries after `index`, oldest first. */
export function termEnds(log: GroupLog, index: number): readonly Position[] {
  const ends: Position[] = [];
  for (let at = log.lastIndex(); at > Math.max(index, log.base.index); at--) {
    const term = log.term(at);
    if (term !== ends[0]?.term) ends.unshift({ index: at, term });
  }
  return ends;
}

/**
 * Whether the state is of a machine that has applied nothing. An ordinary restore would start such
 * a state at a later log index, leaving the entries after it out of sequence.
 */
export function isInitial(head: BackupGroupHead): boolean {
  return head.source === 'machine' && isBeginning(head);
}

/** The header of a state that is followed by entries, as in a stopped member's backup. */
export function extendedHead(head: BackupGroupHead, { index, term }: Position): BackupGroupHead {
  if (index === head.index && !isInitial(head)) return head;
  const { hash: _, ...kept } = head;
  const base = head.base ?? { index: head.index, term: head.term };
  return { ...kept, source: 'directory', base, index, term, commit: index };
}

/**
 * Yields the encoded entries between the header's base and its end.
 * @param diskRead resolves once the log may have read more entries from disk
 * @throws QuorateError `changes-compacted` if a leader replaces them meanwhile
 */
export async function* tailEntries(
  log: GroupLog,
  { name, base, index: last, term }: BackupGroupHead,
  diskRead: () => Promise<void>,
): AsyncGenerator<Uint8Array, void> {
  for (let index = base?.index ?? last; index < last;) {
    if (log.base.index > index || log.lastIndex() < last || log.term(last) !== term) {
      const text = `the log of group ${name} changed while it was copied: try again`;
      throw new QuorateError('changes-compacted', text);
    }
    const entries = log.entries(index + 1, last + 1, gatherBytes);
    if (entries === undefined) {
      await diskRead();
      continue;
    }
    const batch = new ByteWriter(gatherBytes);
    for (const entry of entries) writeEntry(batch, entry);
    index += entries.length;
    yield batch.finish();
  }
}

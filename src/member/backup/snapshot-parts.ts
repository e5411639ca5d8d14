/** Reads a snapshot file as the contents of a backup. */
import { type SnapshotMetadata, snapshotPath } from '../../engine/snapshots/snapshot-format.ts';
import { type ReadFrame, SnapshotReader } from '../../engine/snapshots/snapshot-reader.ts';
import type { DiskSession } from '../drivers/disk-session.ts';
import type { BackupChunk } from './backup-iterator.ts';

export async function* snapshotParts(
  session: DiskSession,
  { group, index }: Pick<SnapshotMetadata, 'group' | 'index'>,
): AsyncGenerator<BackupChunk, void> {
  const reader = new SnapshotReader(session.requests, snapshotPath(group, index));
  while (!reader.ended) {
    const { kind, content } = await session.run<ReadFrame>((then) => reader.next(then));
    if (kind === 'engine' || kind === 'chunk') yield { kind, bytes: content };
  }
  reader.close();
}

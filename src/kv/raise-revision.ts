/** Raises the revision of a restored key-value state, and drops its history. */
import { type Raise, raised } from '../member/backup/restore-bumps.ts';
import { Metadata } from '../mvcc/metadata.ts';
import type { LayeredStore } from '../storage/layered-store.ts';

export function raiseRevision(storage: LayeredStore, raise: Raise): void {
  const metadata = new Metadata(storage);
  metadata.revision = raised(metadata.revision, raise);
  metadata.compactRevision = metadata.revision;
  metadata.save();
  storage.commit();
}

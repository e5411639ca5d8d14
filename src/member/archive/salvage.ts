/** Plans the restore of a damaged archive: its newest intact snapshot, and the log up to the first gap. */
import { hasCode } from '../../base/has-code.ts';
import { inspectBackup } from '../backup/backup-source.ts';
import { archiveSource } from './archive-source.ts';
import { missingPart } from './archive-view.ts';
import { findLogEnd } from './listing.ts';
import { readManifest } from './manifest.ts';
import type { Objects } from './objects.ts';
import { type RestorePlan, SnapshotLog, scan } from './restore-plan.ts';
import { lastSnapshot, newestSnapshot } from './snapshot-search.ts';

export async function planSalvage(
  objects: Objects,
  atMs: number,
): Promise<RestorePlan | undefined> {
  const { last } = await findLogEnd(objects, await newestSnapshot(objects));
  const before = (end: string) =>
    lastSnapshot(objects, ({ key, timeMs }) => key < end && timeMs <= atMs);
  for (let name = await before('~'); name !== undefined; name = await before(name.key)) {
    try {
      const snapshot = await readManifest(objects, name);
      if ((await missingPart(objects, snapshot)) !== undefined) continue;
      const log = new SnapshotLog(objects, name.from, last);
      const plan = await scan(objects, { snapshot, log, endsAtGap: true }, atMs);
      await inspectBackup(
        archiveSource(objects, plan),
        objects.archive.ports.crypto.createSha256(),
      );
      return plan;
    } catch (error) {
      if (!hasCode(error, 'backup-damaged')) throw error;
    }
  }
  return undefined;
}

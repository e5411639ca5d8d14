/**
 * Presents an archived snapshot and the log after it as one backup stream. A group that has later
 * entries is encoded as in a stopped member's backup: a state, then entries to apply after the
 * restore.
 */
import { ByteWriter } from '../../base/binary.ts';
import { encodeJson } from '../../base/json-bytes.ts';
import type { BackupGroupHead } from '../../engine/backup/backup-format.ts';
import { BackupWriter } from '../../engine/backup/backup-writer.ts';
import { gatherBytes, writeEntry } from '../../engine/backup/contents.ts';
import {
  type BackupSource,
  backupFrames,
  type RestoredFrame,
  summaries,
} from '../backup/backup-source.ts';
import { extendedHead, isInitial } from '../backup/log-tail.ts';
import { partKey } from './archive.ts';
import type { SnapshotGroup } from './manifest.ts';
import { type Objects, prefetched } from './objects.ts';
import type { GroupEnd, RestorePlan } from './restore-plan.ts';

export function archiveSource(objects: Objects, plan: RestorePlan): BackupSource {
  const { snapshot, ends, sequence } = plan;
  const groups = snapshot.groups.map(({ head }, at) => extendedHead(head, ends[at]!));
  // The restored cluster's id is derived from this value. It includes the newest segment's number,
  // which every cluster that writes to the archive raises, so a former cluster's id is never
  // reused.
  const identity = encodeJson([snapshot.key, snapshot.sha256, sequence, ends]);
  const sha256 = objects.archive.ports.crypto.sha256(identity).toHex();
  const frames = () => extendedFrames(objects, plan, groups);
  const source = { read: () => encoded(objects, frames()) };
  summaries.set(source, { groups, sha256, frames });
  return source;
}

async function* encoded(
  { archive }: Objects,
  frames: AsyncIterable<RestoredFrame>,
): AsyncGenerator<Uint8Array, void> {
  const writer = new BackupWriter(archive.ports.crypto.createSha256());
  for await (const frame of frames) {
    if (frame.kind === 'backup') yield writer.begin(frame.head);
    else if (frame.kind === 'group') yield writer.group(frame.head);
    else if (frame.kind === 'group-end') yield writer.groupEnd();
    else if (frame.kind !== 'end') yield* writer.content(frame.kind, frame.content);
  }
  yield writer.end();
}

async function* extendedFrames(
  objects: Objects,
  plan: RestorePlan,
  heads: readonly BackupGroupHead[],
): AsyncGenerator<RestoredFrame, void> {
  const { snapshot, ends } = plan;
  const parts = { read: () => snapshotBytes(objects, plan) };
  const mismatch = () => objects.corruptError(snapshot.key, 'does not match its parts');
  let at = -1;
  let areEntriesDue = false;
  for await (const frame of backupFrames(parts, objects.archive.ports.crypto.createSha256())) {
    if (areEntriesDue && (frame.kind === 'pairs' || frame.kind === 'group-end')) {
      areEntriesDue = false;
      for await (const content of laterEntries(objects, plan, snapshot.groups[at]!, ends[at]!))
        yield { kind: 'entries', content };
    }
    if (frame.kind === 'group') {
      const head = heads[++at];
      if (head?.name !== frame.head.name) throw mismatch();
      areEntriesDue = head.index > frame.head.index;
      yield { kind: 'group', head };
    } else if (frame.kind === 'end') {
      if (frame.end.sha256 !== snapshot.sha256) throw mismatch();
    } else if (frame.kind === 'engine' || frame.kind === 'chunk') {
      if (!isInitial(snapshot.groups[at]!.head)) yield frame;
    } else yield frame;
  }
}

async function* snapshotBytes(
  parent: Objects,
  { snapshot }: RestorePlan,
): AsyncGenerator<Uint8Array, void> {
  const keys = Array.from({ length: snapshot.parts }, (_, part) => partKey(snapshot.upload, part));
  const parts = prefetched(parent, keys, (objects, key) =>
    objects.read(key, ({ content }) => ({ content, sizeBytes: content.length })),
  );
  for await (const { content } of parts) yield content;
}

/** Yields a group's encoded entries in large batches, because a restore syncs after each. */
async function* laterEntries(
  objects: Objects,
  { log, snapshot }: RestorePlan,
  group: SnapshotGroup,
  end: GroupEnd,
): AsyncGenerator<Uint8Array, void> {
  const { name } = group.head;
  let { index } = group.head;
  let batch = new ByteWriter(gatherBytes);
  for await (const segment of log.segments(name)) {
    for (const entry of log.entries(segment, group, index)) {
      writeEntry(batch, entry);
      index = entry.index;
      if (index < end.index && batch.length < gatherBytes) continue;
      yield batch.finish();
      if (index === end.index) return;
      batch = new ByteWriter(gatherBytes);
    }
  }
  const what = `is followed by a log of group ${name} that ends at entry ${index} instead of ${end.index}`;
  throw objects.corruptError(snapshot.key, what);
}

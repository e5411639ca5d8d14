/** Decides when the archive needs a snapshot, and uploads its parts concurrently with the log. */
import { QuorateError } from '../../base/errors.ts';
import type { Member } from '../member.ts';
import { manifestKey } from './archive.ts';
import { type LocalGroup, notOpenError } from './local-log.ts';
import {
  covers,
  type Manifest,
  newUpload,
  type Snapshot,
  type SnapshotGroup,
  uploadParts,
} from './manifest.ts';
import type { Objects } from './objects.ts';
import type { SegmentHead } from './segment.ts';

/** The minimum log growth between snapshots, so that a small state is not uploaded all the time. */
const logCostMin = 16 * 2 ** 20;

/** Deleted data stays in the bucket for up to this share of the retention period longer. */
const refreshShare = 1 / 5;
/** Keeps a short retention from uploading a large state all the time. */
const refreshMsPerPart = 1_000;

/** Each group's `deletionMark`, by name. */
export type Marks = ReadonlyMap<string, string>;

/** A snapshot whose parts are stored, but whose manifest is not. */
export interface UploadedSnapshot {
  readonly key: string;
  readonly manifest: Manifest;
}

/** The log since the snapshot, as a multiple of the amount that makes the next one due. */
function logGrowth(snapshot: Snapshot, head: SegmentHead): number {
  return (head.totalCost - snapshot.totalCost) / Math.max(logCostMin, snapshot.sizeBytes / 2);
}

/** Whether earlier runs have ended before their snapshots, without which no log can expire. */
export function isSnapshotOverdue(snapshot: Snapshot | undefined, head: SegmentHead): boolean {
  return snapshot !== undefined && logGrowth(snapshot, head) > 2;
}

export function isSnapshotDue(
  snapshot: Snapshot | undefined,
  head: SegmentHead,
  groups: ReadonlyMap<string, LocalGroup>,
): boolean {
  if (snapshot === undefined || !covers(snapshot, head)) return true;
  if (logGrowth(snapshot, head) > 1) return true;
  // Take a snapshot after a machine's version rises: a later program may no longer be able to
  // replay the commands of the earlier version.
  return snapshot.groups.some(({ head: { name, machine } }) => {
    const version = groups.get(name)?.replica.machine.facts?.().version ?? 0;
    return version > Math.max(1, machine?.version ?? 0);
  });
}

/**
 * Whether the snapshot or its log may hold data that has been deleted since. Only a newer snapshot lets
 * that expire, and a quiet log would never make one due.
 */
export function isSnapshotStale(
  { groups, timeMs, parts }: Snapshot,
  marks: Marks,
  { nowMs, retentionMs }: { readonly nowMs: number; readonly retentionMs: number },
): boolean {
  // A time far ahead is from a wrong clock, and would never expire.
  const ageMs = Math.abs(nowMs - timeMs);
  if (ageMs < Math.max(refreshShare * retentionMs, parts * refreshMsPerPart)) return false;
  return groups.some(({ head, mark }) => mark !== marks.get(head.name));
}

/**
 * @param head the newest segment; it must list every group, none further than this member has
 * applied
 */
export async function uploadSnapshot(
  member: Member,
  objects: Objects,
  head: SegmentHead,
  marks: Marks,
): Promise<UploadedSnapshot> {
  const upload = newUpload(objects, head);
  const { signal } = objects;
  const backup = member.backup({ consistency: 'local', ...(signal && { signal }) });
  if (backup.missing[0] !== undefined) throw notOpenError(backup.missing[0]);
  backup.reusesMemory = true;
  const tracks = new Map(head.tracks.map((track) => [track.name, track]));
  const groups: SnapshotGroup[] = [];
  let capturedMs = member.wallMs();
  async function* stream(): AsyncGenerator<Uint8Array, void> {
    for await (const bytes of backup) {
      // The backup stream yields a group's header in the same event loop turn as it captures its
      // state.
      const captured = backup.groups[groups.length];
      if (captured !== undefined) {
        const track = tracks.get(captured.name);
        if (track?.groupId !== captured.id || track.index > captured.index) {
          const text = `group ${captured.name} was replaced while a snapshot was uploaded`;
          throw new QuorateError('group-deleted', text);
        }
        const changedMs = member.engine.replica(captured.id)?.state.timeMs ?? 0;
        groups.push({
          head: captured,
          since: track.since,
          changedMs,
          mark: marks.get(captured.name),
        });
        capturedMs = member.wallMs();
      }
      yield bytes;
    }
  }
  const stored = await uploadParts(objects, upload, stream());
  const manifest = { ...stored, sha256: backup.sha256!, totalCost: head.totalCost, groups };
  return { key: manifestKey(upload, capturedMs), manifest };
}

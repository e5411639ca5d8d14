/** Snapshots: uploading their parts, and the JSON manifest that completes them. */
import { parseJson } from '../../base/json.ts';
import { encodeJson } from '../../base/json-bytes.ts';
import type { BackupGroupHead } from '../../engine/backup/backup-format.ts';
import { partKey, type SnapshotName, uploadName } from './archive.ts';
import type { Objects } from './objects.ts';
import type { SegmentHead, Track } from './segment.ts';

export interface SnapshotGroup {
  readonly head: BackupGroupHead;
  /**
   * Identifies the track (gapless log range) that follows this state, by the segment in which it
   * began.
   */
  readonly since: number;
  /** The latest timestamp of a command applied to this state, or 0. */
  readonly changedMs: number;
  /** The group's `deletionMark` shortly before the capture. Absent before release 0.7, and in imports. */
  readonly mark?: string | undefined;
}

export interface Manifest {
  readonly parts: number;
  readonly sizeBytes: number;
  /** The checksum of the backup stream. */
  readonly sha256: string;
  /** The log's `totalCost` (estimated restore effort) before the snapshot's first segment. */
  readonly totalCost: number;
  readonly groups: readonly SnapshotGroup[];
}

/** A complete snapshot. */
export interface Snapshot extends SnapshotName, Manifest {
  readonly keyId: string;
}

const partBytes = 4 * 2 ** 20;
const uploadsAtOnce = 3;

/** Names the upload of a new snapshot, whose state is captured after segment `head` was written. */
export function newUpload({ archive }: Objects, head: SegmentHead): string {
  const { clock, crypto } = archive.ports;
  return uploadName(head.sequence + 1, clock.wallMs(), crypto.randomBytes(6).toHex());
}

/** Stores a stream in parts, with a few requests in flight. Each chunk is copied before the next is read. */
export async function uploadParts(
  parent: Objects,
  upload: string,
  stream: AsyncIterable<Uint8Array>,
): Promise<Pick<Manifest, 'parts' | 'sizeBytes'>> {
  const { objects, end } = parent.scope();
  const pending: Promise<void>[] = [];
  let buffer = objects.buffer(partBytes);
  let length = 0;
  let parts = 0;
  let sizeBytes = 0;
  const send = (): void => {
    const sending = objects.put(partKey(upload, parts++), buffer.subarray(0, length), buffer);
    // Suppress an unhandled rejection: the promise is awaited later, unless an earlier part fails.
    sending.catch(() => {});
    pending.push(sending);
  };
  try {
    for await (const bytes of stream) {
      objects.checkSignal();
      sizeBytes += bytes.length;
      for (let at = 0; at < bytes.length;) {
        if (length === partBytes) {
          send();
          if (pending.length >= uploadsAtOnce) await pending.shift();
          buffer = objects.buffer(partBytes);
          length = 0;
        }
        const piece = bytes.subarray(at, at + partBytes - length);
        buffer.set(piece, length);
        length += piece.length;
        at += piece.length;
      }
    }
    send();
    await Promise.all(pending);
    return { parts, sizeBytes };
  } finally {
    end();
  }
}

export function writeManifest(objects: Objects, key: string, manifest: Manifest): Promise<void> {
  return objects.put(key, encodeJson(manifest));
}

/** @throws QuorateError `backup-damaged` if it is missing or corrupt, or as `decodeObject` */
export function readManifest(objects: Objects, name: SnapshotName): Promise<Snapshot> {
  return objects.read(name.key, ({ content, keyId }) => {
    return { ...(parseJson(new TextDecoder().decode(content)) as Manifest), ...name, keyId };
  });
}

/**
 * For each group of the snapshot, the track (gapless log range) in this segment that continues it,
 * or undefined if the group's log has been interrupted since.
 */
export function tracksOf(
  { groups }: Pick<Manifest, 'groups'>,
  { tracks }: SegmentHead,
): readonly (Track | undefined)[] {
  const byName = new Map(tracks.map((track) => [track.name, track]));
  return groups.map(({ head, since }) => {
    const track = byName.get(head.name);
    return track?.since === since ? track : undefined;
  });
}

/**
 * Whether the snapshot and the segment have the same groups and each group's archived log continues
 * from the snapshot, so that all groups are restorable.
 */
export function covers(snapshot: Pick<Manifest, 'groups'>, head: SegmentHead): boolean {
  const isSameSize = snapshot.groups.length === head.tracks.length;
  return isSameSize && !tracksOf(snapshot, head).includes(undefined);
}

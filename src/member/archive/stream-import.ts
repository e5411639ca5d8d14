/**
 * Adds a snapshot from an ordinary backup stream to an archive, and starts a new track (gapless log
 * range) for each group.
 */

import { ByteReader } from '../../base/binary.ts';
import type { BackupGroupHead } from '../../engine/backup/backup-format.ts';
import { type BackupFrame, BackupReader } from '../../engine/backup/backup-reader.ts';
import { entryFields } from '../../engine/backup/contents.ts';
import { type ArchivedGroup, manifestKey } from './archive.ts';
import { findLogEnd } from './listing.ts';
import { newUpload, uploadParts, writeManifest } from './manifest.ts';
import type { Objects } from './objects.ts';
import {
  advanced,
  createSegment,
  emptyHead,
  readSegment,
  type SegmentHead,
  successor,
  type Track,
} from './segment.ts';
import { newestSnapshot } from './snapshot-search.ts';

/** Validates a backup as it streams through, and collects the metadata that the archive records. */
class Inspection {
  readonly heads: BackupGroupHead[] = [];
  readonly tracks: Track[] = [];
  clusterId = 0;
  sha256 = '';
  readonly #since: number;
  #entries = entryFields(0);
  #hasEngineState = false;

  constructor(since: number) {
    this.#since = since;
  }

  async *pass(reader: BackupReader, backup: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    for await (const bytes of backup) {
      for (const piece of reader.push(bytes)) this.#take(piece);
      yield bytes;
    }
    this.sha256 = reader.finish().sha256;
  }

  #take(piece: BackupFrame): void {
    const { tracks, clusterId } = this;
    if (piece.kind === 'backup') this.clusterId = piece.head.clusterId;
    else if (piece.kind === 'group') {
      const { name, id: groupId } = piece.head;
      const { index, term } = piece.head.base ?? piece.head;
      const start = { index, term, commandIndex: index, commandSum: 0, changedMs: 0 };
      tracks.push({ name, since: this.#since, clusterId, groupId, ...start });
      this.heads.push(piece.head);
      this.#entries = entryFields(index);
      this.#hasEngineState = false;
    } else if (piece.kind === 'engine' && !this.#hasEngineState) {
      this.#hasEngineState = true;
      // The engine's state starts with its format and the group's time.
      const reader = new ByteReader(piece.content);
      reader.number();
      tracks.push({ ...tracks.pop()!, changedMs: reader.number() });
    } else if (piece.kind === 'entries') {
      tracks.push(advanced(tracks.pop()!, [...this.#entries.push(piece.content)]));
    }
  }
}

export async function importSnapshot(
  objects: Objects,
  backup: AsyncIterable<Uint8Array>,
): Promise<readonly ArchivedGroup[]> {
  const { clock, crypto } = objects.archive.ports;
  // Write an empty log segment first. Its number sorts this snapshot after all others, and
  // identifies the log ranges (tracks) that start from the snapshot.
  let head = await append(objects, await readHead(objects), (last) =>
    successor(last, last.clusterId),
  );
  const { sequence: since, totalCost } = head;
  const upload = newUpload(objects, head);
  const found = new Inspection(since);
  const reader = new BackupReader(crypto.createSha256());
  const stored = await uploadParts(objects, upload, found.pass(reader, backup));
  const { heads, tracks, clusterId, sha256 } = found;
  head = await append(objects, head, (last) => {
    const isFormer = last.formerClusters.includes(clusterId);
    return { ...successor(last, isFormer ? last.clusterId : clusterId), tracks };
  });
  const groups = heads.map((each, at) => ({ head: each, since, changedMs: tracks[at]!.changedMs }));
  const key = manifestKey(upload, clock.wallMs());
  await writeManifest(objects, key, { ...stored, sha256, totalCost, groups });
  await append(objects, head, (last) => {
    return {
      ...successor(last, last.clusterId),
      // biome-ignore lint/complexity/useMathMinMax: the keys are strings
      snapshot: key > last.snapshot ? key : last.snapshot,
    };
  });
  return heads.map(({ name, index }) => ({ name, index }));
}

/** Appends a segment that makes every later upload of this cluster fail. */
export async function fenceCluster(objects: Objects, clusterId: number): Promise<void> {
  await append(objects, await readHead(objects), (last) => successor({ ...last, clusterId }, 0));
}

/** The newest segment. */
export async function readHead(objects: Objects): Promise<SegmentHead> {
  const { last } = await findLogEnd(objects, await newestSnapshot(objects));
  return last === 0 ? emptyHead : readSegment(objects, last);
}

/** Appends a segment without entries, after whichever segment is the last by then. */
async function append(
  objects: Objects,
  head: SegmentHead,
  next: (last: SegmentHead) => SegmentHead,
): Promise<SegmentHead> {
  for (let last = head; ; last = await readHead(objects)) {
    const written = next(last);
    if (await createSegment(objects, written)) return written;
  }
}

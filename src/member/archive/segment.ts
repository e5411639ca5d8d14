/** The content of a log segment: the state of the whole archive, and then the new entries. */
import { ByteReader, ByteWriter } from '../../base/binary.ts';
import { xxhash32Of } from '../../base/xxhash32.ts';
import { unwrap } from '../../engine/group/envelope.ts';
import type { Entry } from '../../raft/entry.ts';
import { segmentKey } from './archive.ts';
import type { Objects } from './objects.ts';

/** A segment's buffer is new memory, whose first write can take milliseconds per MiB. */
const sliceBytes = 2 ** 19;

/** A track is a gapless range of one group's log in the archive. This describes its current end. */
export interface Track {
  readonly name: string;
  /** The segment in which the track began. */
  readonly since: number;
  /** The ids of the cluster and group whose log was last verified to match this track. */
  readonly clusterId: number;
  readonly groupId: number;
  readonly index: number;
  readonly term: number;
  /**
   * The index of the last command, whose checksum distinguishes two histories with equal terms. If
   * the track has no command, this is the index at which it began, and `commandSum` is 0.
   */
  readonly commandIndex: number;
  readonly commandSum: number;
  /** The latest timestamp of a command in this range of the log. */
  readonly changedMs: number;
}

export interface SegmentHead {
  readonly sequence: number;
  /** The id of the cluster that uploaded this segment. */
  readonly clusterId: number;
  /** Clusters that wrote earlier segments and must not write again, newest last. */
  readonly formerClusters: readonly number[];
  /**
   * Grows whenever the cluster adds or deletes a group, so an uploader with an old list can be
   * detected.
   */
  readonly groupsVersion: number;
  /**
   * The bucket key of the newest snapshot manifest, so that its loss is detected, or an empty
   * string.
   */
  readonly snapshot: string;
  /**
   * The estimated effort of restoring all segments so far: their bytes, plus a charge per request.
   */
  readonly totalCost: number;
  /** Everything that the uploader had applied by this wall time is in the log. */
  readonly completeMs: number;
  readonly tracks: readonly Track[];
}

/** Consecutive log entries of one group, as `writeEntry` encodes them. */
export interface Run {
  readonly name: string;
  readonly firstIndex: number;
  readonly entries: Uint8Array;
}

export interface Segment extends SegmentHead {
  /** By group name. `since` identifies the track that a run extends. */
  readonly runs: ReadonlyMap<string, Run & { readonly since: number | undefined }>;
  readonly sizeBytes: number;
  readonly keyId: string;
}

/** Stands in for the newest segment's metadata in an archive that has no segments. */
export const emptyHead: SegmentHead = {
  sequence: 0,
  clusterId: 0,
  formerClusters: [],
  groupsVersion: 0,
  snapshot: '',
  totalCost: 0,
  completeMs: 0,
  tracks: [],
};

const formerClustersMax = 32;
/** The cost of one more bucket request during a restore, as an equivalent number of bytes. */
const segmentCost = 32 * 2 ** 10;
/** The approximate encoded size of a track, without its name. Every segment holds all tracks. */
const trackBytes = 32;

/** The initial metadata of the segment that cluster `clusterId` writes after segment `head`. */
export function successor(head: SegmentHead, clusterId: number, entryBytes = 0): SegmentHead {
  const isSame = head.clusterId === clusterId;
  const former = isSame ? head.formerClusters : [...head.formerClusters, head.clusterId];
  const headBytes = head.tracks.reduce((sum, { name }) => sum + name.length + trackBytes, 0);
  return {
    sequence: head.sequence + 1,
    clusterId,
    formerClusters: former.slice(-formerClustersMax),
    groupsVersion: isSame ? head.groupsVersion : 0,
    snapshot: head.snapshot,
    totalCost: head.totalCost + segmentCost + headBytes + entryBytes,
    completeMs: head.completeMs,
    tracks: head.tracks,
  };
}

/** The time of an entry's command, or undefined if it holds none. */
export function commandTimeMs({ type, data }: Entry): number | undefined {
  if (type !== 'normal' || data.length === 0) return undefined;
  const { kind, timeMs } = unwrap(data);
  return kind === 'command' ? timeMs : undefined;
}

export function commandSum({ data }: Entry): number {
  return 1 + xxhash32Of(data);
}

/** Returns the track (a group's archived log range), extended by these entries. */
export function advanced(track: Track, entries: readonly Entry[]): Track {
  let { changedMs } = track;
  let command: Entry | undefined;
  for (const entry of entries) {
    const timeMs = commandTimeMs(entry);
    if (timeMs === undefined) continue;
    command = entry;
    changedMs = Math.max(changedMs, timeMs);
  }
  const { index, term } = entries.at(-1) ?? track;
  const last = command && { commandIndex: command.index, commandSum: commandSum(command) };
  return { ...track, index, term, changedMs, ...last };
}

/** Reads what `writeEntry` wrote. The data is a view. */
export function readEntry(reader: ByteReader, index: number): Entry {
  const type = reader.flag() ? 'configuration' : 'normal';
  return { type, term: reader.number(), index, data: reader.bytes() };
}

/**
 * Returns false if another segment has this sequence number.
 *
 * @param runs their entries must not change until it has settled
 */
export async function createSegment(
  objects: Objects,
  head: SegmentHead,
  runs: readonly Run[] = [],
): Promise<boolean> {
  const writer = new ByteWriter();
  writer.number(head.clusterId).number(head.formerClusters.length);
  for (const clusterId of head.formerClusters) writer.number(clusterId);
  writer.number(head.groupsVersion).text(head.snapshot);
  writer.number(head.totalCost).number(head.completeMs).number(head.tracks.length);
  for (const track of head.tracks) {
    writer.text(track.name).number(track.since).number(track.clusterId).number(track.groupId);
    writer.number(track.index).number(track.term);
    writer.number(track.commandIndex).number(track.commandSum).number(track.changedMs);
  }
  writer.number(runs.length);
  const pieces = [writer.finish()];
  for (const { name, firstIndex, entries } of runs) {
    const start = new ByteWriter().text(name).number(firstIndex).number(entries.length);
    pieces.push(start.finish(), entries);
  }
  const length = pieces.reduce((sum, piece) => sum + piece.length, 0);
  const buffer = objects.buffer(length);
  await copyInSlices(objects, pieces, buffer);
  return objects.create(segmentKey(head.sequence), buffer.subarray(0, length), buffer);
}

async function copyInSlices(
  objects: Objects,
  pieces: readonly Uint8Array[],
  to: Uint8Array,
): Promise<void> {
  let end = 0;
  for (const piece of pieces) {
    for (let at = 0; at < piece.length;) {
      const slice = piece.subarray(at, at + sliceBytes - (end % sliceBytes));
      to.set(slice, end);
      at += slice.length;
      end += slice.length;
      if (end % sliceBytes === 0) await objects.nextSlice();
    }
  }
}

/** @throws QuorateError `backup-damaged` if it is missing or corrupt, or as `decodeObject` */
export function readSegment(objects: Objects, sequence: number): Promise<Segment> {
  return objects.read(segmentKey(sequence), ({ content, keyId }) => {
    const reader = new ByteReader(content);
    const head: SegmentHead = {
      sequence,
      clusterId: reader.number(),
      formerClusters: reader.list(1, () => reader.number()),
      groupsVersion: reader.number(),
      snapshot: reader.text(),
      totalCost: reader.number(),
      completeMs: reader.number(),
      tracks: reader.list(9, () => ({
        name: reader.text(),
        since: reader.number(),
        clusterId: reader.number(),
        groupId: reader.number(),
        index: reader.number(),
        term: reader.number(),
        commandIndex: reader.number(),
        commandSum: reader.number(),
        changedMs: reader.number(),
      })),
    };
    const starts = new Map(head.tracks.map(({ name, since }) => [name, since]));
    const runs = reader.list(3, () => {
      const name = reader.text();
      const run = { name, firstIndex: reader.number(), entries: reader.bytes() };
      return [name, { ...run, since: starts.get(name) }] as const;
    });
    reader.end();
    return { ...head, runs: new Map(runs), sizeBytes: content.length, keyId };
  });
}

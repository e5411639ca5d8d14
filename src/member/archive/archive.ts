/**
 * A continuous backup in a bucket. All objects are immutable and live under `archive/<id>/`:
 *
 *     log/<sequence>             a segment: every group's position, and the entries that lead to it
 *     parts/<upload>/<number>    4 MiB of a snapshot, which is an ordinary backup stream
 *     snapshots/<upload>-<time>  the snapshot's manifest, written last; the time is its capture
 *
 *     <upload> = <first segment to read after the snapshot>-<start time>-<random>
 *
 * Numbers have a fixed width, so keys sort by age. A sequence number is written as `000005/678/000`,
 * so that one folder, a block, holds a thousand numbers and a listing of it stays small.
 * object-format.ts has the envelope of every object, and segment.ts and manifest.ts the contents.
 *
 * Segments form one chain. Each is created conditionally by an uploader that has seen its
 * predecessor, so overlapping uploaders and late writes cannot fork it. The newest segment is the
 * head.
 *
 * A track is a gapless range of one group's log, identified by the group's name and the segment in
 * which it began. A group gets a new track if its log does not continue the old one. A snapshot names
 * the track of each group, and a restore applies the entries of exactly those tracks. The log is
 * therefore uploaded while a snapshot is, and an unfinished snapshot affects no restore.
 */
import type { Bucket } from '../../ports/bucket.ts';
import type { Ports } from '../../ports/ports.ts';

/** Where an archive is, and how to read it. */
export interface Archive {
  readonly bucket: Bucket;
  /** Objects live under `archive/<id>/`. ASCII letters, digits, `-`, `_` and `.`. */
  readonly id: string;
  /** Encryption keys. The first encrypts and any decrypts. Empty for no encryption. */
  readonly keys: readonly string[];
  readonly ports: Pick<Ports, 'clock' | 'crypto' | 'random'>;
  /** Whether to retry for longer, because the caller is a command that would have to start over. */
  readonly isPatient?: boolean;
}

/** A group and the last log index that the archive can restore. */
export interface ArchivedGroup {
  readonly name: string;
  readonly index: number;
}

export const logPrefix = 'log/';
export const partsPrefix = 'parts/';
export const snapshotsPrefix = 'snapshots/';

const sequenceDigits = 12;
const timeDigits = 15;
const blockDigits = 3;
export const blockSize = 10 ** blockDigits;

function padded(value: number, digits: number): string {
  return String(Math.max(0, Math.floor(value))).padStart(digits, '0');
}

function sequencePath(sequence: number): string {
  return padded(sequence, sequenceDigits).replace(/(\d{3})(\d{3})$/, '/$1/$2');
}

/** The folder of a sequence number, below `log/`, `parts/` or `snapshots/`. */
export function blockOf(sequence: number): string {
  return sequencePath(sequence).slice(0, -blockDigits);
}

/** The blocks that hold the sequence numbers from `first` to `last`. */
export function blocksBetween(first: number, last: number): readonly string[] {
  const blocks: string[] = [];
  for (let start = first - (first % blockSize); start <= last; start += blockSize)
    blocks.push(blockOf(start));
  return blocks;
}

export function segmentKey(sequence: number): string {
  return logPrefix + sequencePath(sequence);
}

export function uploadName(from: number, startMs: number, random: string): string {
  return `${sequencePath(from)}-${padded(startMs, timeDigits)}-${random}`;
}

export function partKey(upload: string, part: number): string {
  return `${partsPrefix}${upload}/${padded(part, 6)}`;
}

export function manifestKey(upload: string, timeMs: number): string {
  return `${snapshotsPrefix}${upload}-${padded(timeMs, timeDigits)}`;
}

/** The information that the bucket key of a snapshot's manifest encodes. */
export interface SnapshotName {
  readonly key: string;
  readonly upload: string;
  /** The number of the first log segment that can hold entries after the snapshot. */
  readonly from: number;
  /** When the state of the snapshot's last group was captured. */
  readonly timeMs: number;
}

/** Parses the bucket key of a snapshot's manifest. Undefined for any other key. */
export function snapshotName(key: string): SnapshotName | undefined {
  const match = /^snapshots\/((\d{6}\/\d{3}\/\d{3})-\d{15}-[0-9a-f]+)-(\d{15})$/.exec(key);
  if (match === null) return undefined;
  return { key, upload: match[1]!, from: sequenceOf(match[2]!), timeMs: Number(match[3]) };
}

/** Parses the sequence number from a log segment's bucket key. Undefined for any other key. */
export function segmentSequence(key: string): number | undefined {
  const match = /^log\/(\d{6}\/\d{3}\/\d{3})$/.exec(key);
  return match === null ? undefined : sequenceOf(match[1]!);
}

function sequenceOf(path: string): number {
  return Number(path.replaceAll('/', ''));
}

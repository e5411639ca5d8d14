/**
 * Segments are the log's files, `log/<16 hex digits>.log`, numbered consecutively. Each is
 * preallocated at a fixed size, so writing a batch changes no metadata.
 *
 *     0     magic, 8 bytes · format · checksum · cluster id · member id · incarnation ·
 *           sequence · file size · number of the first batch, if known
 *     4096  consecutive batches (see batch-format.ts)
 *
 * The header has its own page, so later writes cannot tear it. A file is named `.new` until its
 * header is durable, so a `.log` file that is shorter than its header states has been truncated.
 *
 * Segments are recycled, because zeroing 64 MiB for each would double disk writes. Stale batches
 * may therefore follow the last valid one. Checksums start from {@link segmentSeed}, which depends
 * on the directory and segment, so a batch written anywhere else fails verification.
 */
import { crc32c } from '../../base/crc32c.ts';
import { QuorateError } from '../../base/errors.ts';
import { readUint32, readWide, writeUint32, writeWide } from '../../base/fixed-numbers.ts';
import { checkFormat } from './format.ts';
import type { Identity } from './identity.ts';

export const logDirectory = 'log';

/** Where a segment's first batch begins. */
export const segmentHeaderBytes = 4096;

/** The alignment of batches, which ensures that a header never spans two disk sectors. */
export const blockBytes = 64;

/** The maximum size of a batch, excluding its table and data. */
export const batchOverheadBytes = 3 * blockBytes;

/** The format version that this release writes. It also reads all earlier ones. */
export const segmentFormat = 1;

const magic = [0x51, 0x75, 0x6f, 0x72, 0x4c, 0x6f, 0x67, 0x0a]; // "QuorLog\n"
const usedBytes = 64;

/** The contents of a segment's header. */
export interface SegmentHeader {
  readonly sequence: number;
  readonly sizeBytes: number;
  /** The number of its first batch; 0 for a segment prepared ahead of its use. */
  readonly firstNumber: number;
}

export function segmentPath(sequence: number): string {
  return `${logDirectory}/${sequence.toString(16).padStart(16, '0')}.log`;
}

/** The temporary path of a segment while it is being prepared. */
export function newSegmentPath(sequence: number): string {
  return `${logDirectory}/${sequence.toString(16).padStart(16, '0')}.new`;
}

/** The path of an obsolete segment that is retained for reuse. */
export function sparePath(number: number): string {
  return `${logDirectory}/${number.toString(16).padStart(16, '0')}.spare`;
}

/** Whether the log creates files of this name. The folder may hold the application's files too. */
export function isSegmentFile(name: string): boolean {
  return /^[0-9a-f]{16}\.(log|new|spare)$/.test(name);
}

/** Parses the sequence number from a file name, if it has the given extension. */
export function sequenceOf(name: string, ending: 'log' | 'spare'): number | undefined {
  const match = /^([0-9a-f]{16})\.([a-z]+)$/.exec(name);
  if (match === null || match[2] !== ending) return undefined;
  const sequence = Number.parseInt(match[1]!, 16);
  return Number.isSafeInteger(sequence) ? sequence : undefined;
}

/** The seed of the batch and seal header checksums in a segment. */
export function segmentSeed(identity: Identity, sequence: number): number {
  const bytes = new Uint8Array(32);
  writeWide(bytes, 0, identity.clusterId);
  writeWide(bytes, 8, identity.memberId);
  writeWide(bytes, 16, identity.incarnation);
  writeWide(bytes, 24, sequence);
  return crc32c(bytes);
}

/** Encodes the entire first page of a segment. */
export function encodeSegmentHeader(identity: Identity, header: SegmentHeader): Uint8Array {
  const page = new Uint8Array(segmentHeaderBytes);
  page.set(magic);
  writeUint32(page, 8, segmentFormat);
  writeWide(page, 16, identity.clusterId);
  writeWide(page, 24, identity.memberId);
  writeWide(page, 32, identity.incarnation);
  writeWide(page, 40, header.sequence);
  writeWide(page, 48, header.sizeBytes);
  writeWide(page, 56, header.firstNumber);
  writeUint32(page, 12, checksum(page));
  return page;
}

/**
 * Decodes the first page of a segment. Returns undefined if it is corrupt.
 *
 * @throws QuorateError `format-too-new` or `wrong-directory`, only for an intact header.
 */
export function decodeSegmentHeader(
  page: Uint8Array,
  identity: Identity,
  path: string,
): SegmentHeader | undefined {
  if (page.length < usedBytes || magic.some((byte, at) => page[at] !== byte)) return undefined;
  if (readUint32(page, 12) !== checksum(page)) return undefined;
  checkFormat(path, readUint32(page, 8), segmentFormat);
  const theirs = [readWide(page, 16), readWide(page, 24), readWide(page, 32)];
  const ours = [identity.clusterId, identity.memberId, identity.incarnation];
  if (theirs.some((part, at) => part !== ours[at])) {
    throw new QuorateError(
      'wrong-directory',
      `${path} belongs to cluster ${theirs[0]}, member ${theirs[1]}, incarnation ` +
        `${theirs[2]}, but this directory belongs to ${ours.join(', ')}`,
      { details: { path, offset: 16 } },
    );
  }
  return {
    sequence: readWide(page, 40),
    sizeBytes: readWide(page, 48),
    firstNumber: readWide(page, 56),
  };
}

/** Covers the used bytes except the checksum itself. The rest of the page is for later formats. */
function checksum(page: Uint8Array): number {
  return crc32c(page, 16, usedBytes, crc32c(page, 0, 12));
}

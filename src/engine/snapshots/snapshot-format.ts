/**
 * The format of `snapshots/<group>-<index>`: a sequence of frames, each small enough to buffer,
 * send and verify separately.
 *
 *     frame: magic · kind · length · previous checksum · checksum · payload
 *
 *     header  format · cluster · group · index · term · configuration
 *     engine  the engine's state, in chunks
 *     chunks  the machine's state, in order
 *     end     the number of frames and of state bytes
 *
 * Each checksum is chained to the previous one, which the frame also stores. So a frame can be
 * verified alone, missing or reordered frames are detected, and the last checksum covers the file.
 * A file without an end frame is incomplete. Snapshots are transferred in this same format.
 */

import { ByteReader, ByteWriter } from '../../base/binary.ts';
import { crc32c } from '../../base/crc32c.ts';
import { QuorateError } from '../../base/errors.ts';
import { readUint32, writeUint32 } from '../../base/fixed-numbers.ts';
import type { ConfigurationState } from '../../raft/configuration.ts';
import type { GroupId } from '../ids.ts';
import { checkFormat, snapshotDirectory } from '../log/format.ts';

/** Version 2 added frames for engine state. */
export const snapshotFormat = 2;

/** The size of a frame's header. */
export const frameHeaderBytes = 20;

/** The maximum payload of one frame, which bounds a reader's memory. */
export const frameBytesMax = 256 * 2 ** 10;

const magic = 0x70616e53;
const kinds = ['header', 'chunk', 'end', 'engine'] as const;

export type FrameKind = (typeof kinds)[number];

/** A snapshot's metadata. */
export interface SnapshotMetadata {
  readonly clusterId: number;
  readonly group: GroupId;
  readonly index: number;
  readonly term: number;
  readonly configuration: ConfigurationState;
}

/** A verified frame. */
export interface SnapshotFrame {
  readonly kind: FrameKind;
  /** A view, not a copy. */
  readonly content: Uint8Array;
  readonly checksumBefore: number;
  readonly checksum: number;
  /** The frame's size including its header, which is the distance to the next frame. */
  readonly totalBytes: number;
}

export function snapshotPath(group: GroupId, index: number): string {
  return `${snapshotDirectory}/${group}-${index}`;
}

/** Whether this names a snapshot, complete or not. The folder may hold the application's files too. */
export function isSnapshotFile(name: string): boolean {
  return snapshotOfName(name.replace(/\.(tmp|part)$/, '')) !== undefined;
}

/** Parses the group and index from the file name of a complete snapshot. */
export function snapshotOfName(name: string): { group: GroupId; index: number } | undefined {
  const match = /^(\d{1,16})-(\d{1,16})$/.exec(name);
  if (match === null) return undefined;
  const [group, index] = [Number(match[1]), Number(match[2])];
  return Number.isSafeInteger(group) && Number.isSafeInteger(index) ? { group, index } : undefined;
}

/** @param frame where to write it; must have exactly its size */
export function encodeFrame(
  kind: FrameKind,
  content: Uint8Array,
  before: number,
  frame: Uint8Array = new Uint8Array(frameHeaderBytes + content.length),
): Uint8Array {
  writeUint32(frame, 0, magic);
  writeUint32(frame, 4, kinds.indexOf(kind));
  writeUint32(frame, 8, content.length);
  writeUint32(frame, 12, before);
  frame.set(content, frameHeaderBytes);
  writeUint32(frame, 16, checksumOf(frame, frame.length));
  return frame;
}

/** The checksum stored in a frame's header. */
export function frameChecksum(frame: Uint8Array): number {
  return readUint32(frame, 16);
}

/** The size that the frame at `offset` declares, unverified, or the largest if its header is missing. */
export function declaredFrameBytes(bytes: Uint8Array, offset: number): number {
  const hasHeader = offset + frameHeaderBytes <= bytes.length;
  const length = hasHeader ? readUint32(bytes, offset + 8) : frameBytesMax;
  return frameHeaderBytes + Math.min(length, frameBytesMax);
}

/** Decodes the frame at the start of `bytes`. Returns undefined if it is truncated or corrupt. */
export function decodeFrame(bytes: Uint8Array): SnapshotFrame | undefined {
  if (bytes.length < frameHeaderBytes || readUint32(bytes, 0) !== magic) return undefined;
  const kind = kinds[readUint32(bytes, 4)];
  const length = readUint32(bytes, 8);
  const totalBytes = frameHeaderBytes + length;
  if (kind === undefined || length > frameBytesMax || totalBytes > bytes.length) return undefined;
  const checksum = readUint32(bytes, 16);
  if (checksum !== checksumOf(bytes, totalBytes)) return undefined;
  const content = bytes.subarray(frameHeaderBytes, totalBytes);
  return { kind, content, checksumBefore: readUint32(bytes, 12), checksum, totalBytes };
}

/** @throws QuorateError `invalid-config` if the configuration is too large for a frame. */
export function encodeMetadata(metadata: SnapshotMetadata): Uint8Array {
  const { configuration } = metadata;
  const writer = new ByteWriter();
  writer.number(snapshotFormat).number(metadata.clusterId).number(metadata.group);
  writer
    .number(metadata.index)
    .number(metadata.term)
    .byte(configuration.autoLeave ? 1 : 0);
  for (const members of memberLists(configuration)) {
    writer.number(members.length);
    for (const member of members) writer.number(member);
  }
  const content = writer.finish();
  if (content.length > frameBytesMax) {
    throw new QuorateError('invalid-config', 'a configuration is too large for a snapshot');
  }
  return encodeFrame('header', content, 0);
}

/** @throws QuorateError `format-too-new`, `malformed-message` */
export function decodeMetadata(header: SnapshotFrame, path: string): SnapshotMetadata {
  const reader = new ByteReader(header.content);
  checkFormat(path, reader.number(), snapshotFormat);
  const [clusterId, group] = [reader.number(), reader.number()];
  const [index, term] = [reader.number(), reader.number()];
  const autoLeave = reader.byte() === 1;
  const list = (): number[] => reader.list(1, () => reader.number());
  const [voters, votersOutgoing, learners, learnersNext] = [list(), list(), list(), list()];
  reader.end();
  const configuration = { voters, votersOutgoing, learners, learnersNext, autoLeave };
  return { clusterId, group, index, term, configuration };
}

/** The totals in the end frame, which cover all preceding frames. */
export interface SnapshotTotals {
  readonly frames: number;
  /** The size of the machine's state, excluding all headers. */
  readonly stateBytes: number;
}

export function encodeEnd({ frames, stateBytes }: SnapshotTotals, before: number): Uint8Array {
  // A fixed length lets a reader locate it from the end of the file.
  const content = new Uint8Array(endBytes - frameHeaderBytes);
  content.set(new ByteWriter().number(frames).number(stateBytes).finish());
  return encodeFrame('end', content, before);
}

export const endBytes = frameHeaderBytes + 16;

/** @throws QuorateError `malformed-message` */
export function decodeEnd(end: SnapshotFrame): SnapshotTotals {
  const reader = new ByteReader(end.content);
  return { frames: reader.number(), stateBytes: reader.number() };
}

export function corruptSnapshotError(path: string, offset: number, what: string): QuorateError {
  return new QuorateError('snapshot-damaged', `${path} is corrupt at byte ${offset}: ${what}`, {
    details: { path, offset },
  });
}

function memberLists(state: ConfigurationState): readonly (readonly number[])[] {
  return [state.voters, state.votersOutgoing, state.learners, state.learnersNext];
}

/** Covers the frame except its magic and this checksum, seeded with the previous checksum. */
function checksumOf(frame: Uint8Array, end: number): number {
  return crc32c(frame, frameHeaderBytes, end, crc32c(frame, 4, 16, readUint32(frame, 12)));
}

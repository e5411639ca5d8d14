/**
 * The backup format: a portable byte stream with each group's state at one applied index. It is a
 * sequence of checksummed frames:
 *
 *     frame: kind (1 byte) · length (4) · checksum (4) · payload
 *
 *     backup     JSON: format, cluster, member, time
 *     group      JSON: name, id, index, term, machine and its version, hash; then its contents:
 *       engine   the engine's state: time, sessions
 *       chunk    the machine's state, in order
 *       entries  from a stopped member: the log entries after that state
 *       pairs    from a stopped member: the contents of its store
 *     group-end  JSON: totals for each kind
 *     end        JSON: the number of groups, and the SHA-256 of all preceding bytes
 *
 * Each CRC32C is chained to the previous one, which detects missing, duplicated, reordered and
 * corrupt frames. Headers are JSON so that basic tools can identify a file. `format` versions the
 * rest.
 */
import { crc32c } from '../../base/crc32c.ts';
import { QuorateError } from '../../base/errors.ts';
import { writeUint32 } from '../../base/fixed-numbers.ts';
import type { Position } from '../../raft/entry.ts';
import type { MachineFacts } from '../group/machine.ts';

/** The newest format version that this release writes and reads. */
export const backupFormat = 1;

export const backupKinds = [
  'backup',
  'group',
  'engine',
  'chunk',
  'entries',
  'pairs',
  'group-end',
  'end',
] as const;

export type BackupKind = (typeof backupKinds)[number];

/** The kinds of a group's content frames, in stream order. */
export type ContentKind = 'engine' | 'chunk' | 'entries' | 'pairs';

export const backupFrameHeaderBytes = 9;

/** The maximum payload size of a frame. A larger length indicates corruption. */
export const backupFrameBytesMax = 64 * 2 ** 20;

/** Content is split into frames of this size. */
export const backupCutBytes = 256 * 2 ** 10;

/** The backup's header, which identifies its origin. */
export interface BackupHead {
  readonly clusterId: number;
  /** The member that created the backup. */
  readonly member: string;
  readonly memberId: number;
  /** When the backup started, in Unix milliseconds on that member's clock. */
  readonly timeMs: number;
  /** For a store, if known: how far that clock was ahead of cluster time. @internal */
  readonly clockOffsetMs?: number | undefined;
}

/** The header that precedes a group's data in a backup. */
export interface BackupGroupHead {
  readonly name: string;
  readonly id: number;
  /** The index of the last log entry included. */
  readonly index: number;
  readonly term: number;
  /**
   * `machine` if taken from a running state machine, `directory` if from a stopped member's files.
   */
  readonly source: 'machine' | 'directory';
  /** The state machine's metadata, if `source` is `machine`. */
  readonly machine?: MachineFacts;
  /** The hash of the state, if the state machine provides one. */
  readonly hash?: number;
  /** For a directory backup: the log position of the state. Later entries follow the state. */
  readonly base?: Position;
  /**
   * For a directory backup: the store that the key-value pairs belong to. Absent for chunked state.
   */
  readonly store?: 'machine' | 'kv';
  /** For a directory backup: the highest index known to be committed. */
  readonly commit?: number;
}

/** A group's size in bytes, by content kind. */
export type BackupGroupTotals = Readonly<Record<ContentKind, number>>;

/** The payload of the final frame. */
export interface BackupEnd {
  readonly groups: number;
  /** The hex digest of all bytes before the final frame. It identifies the backup. */
  readonly sha256: string;
}

/** Computes a frame's checksum, chained to that of the previous frame. */
export function backupChecksum(head: Uint8Array, content: Uint8Array, before: number): number {
  return crc32c(content, 0, content.length, crc32c(head, 0, 5, before));
}

/** Encodes a frame and returns it with its checksum. @param into memory that is large enough for it */
export function encodeBackupFrame(
  kind: BackupKind,
  content: Uint8Array,
  before: number,
  into?: Uint8Array,
): { readonly bytes: Uint8Array; readonly checksum: number } {
  const length = backupFrameHeaderBytes + content.length;
  const bytes = into?.subarray(0, length) ?? new Uint8Array(length);
  bytes[0] = backupKinds.indexOf(kind);
  writeUint32(bytes, 1, content.length);
  const checksum = backupChecksum(bytes, content, before);
  writeUint32(bytes, 5, checksum);
  bytes.set(content, backupFrameHeaderBytes);
  return { bytes, checksum };
}

export function corruptBackupError(offset: number, what: string): QuorateError {
  return new QuorateError('backup-damaged', `the backup is corrupt at byte ${offset}: ${what}`, {
    details: { offset },
  });
}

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

/** The newest form that this program writes and reads. */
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

/** Kinds of a group's contents, in the order in which they come. */
export type ContentKind = 'engine' | 'chunk' | 'entries' | 'pairs';

export const backupPieceHeadBytes = 9;

/** Nothing that is written is larger; a longer length is damage. */
export const backupPieceBytesMax = 64 * 2 ** 20;

/** Contents are cut into pieces of this size. */
export const backupCutBytes = 256 * 2 ** 10;

/** The backup's header, which identifies its origin. */
export interface BackupHead {
  readonly clusterId: number;
  /** The member that made it. */
  readonly member: string;
  readonly memberId: number;
  /** When the backup started, in Unix milliseconds on that member's clock. */
  readonly timeMs: number;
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

/** What the last piece says. */
export interface BackupEnd {
  readonly groups: number;
  /** Of all bytes before that piece, in hex: it names the backup. */
  readonly sha256: string;
}

/** The checksum of a piece, going on from the one before. */
export function backupChecksum(head: Uint8Array, content: Uint8Array, before: number): number {
  return crc32c(content, 0, content.length, crc32c(head, 0, 5, before));
}

/** A piece, and its checksum. */
export function encodeBackupPiece(
  kind: BackupKind,
  content: Uint8Array,
  before: number,
): { readonly bytes: Uint8Array; readonly checksum: number } {
  const bytes = new Uint8Array(backupPieceHeadBytes + content.length);
  bytes[0] = backupKinds.indexOf(kind);
  writeUint32(bytes, 1, content.length);
  const checksum = backupChecksum(bytes, content, before);
  writeUint32(bytes, 5, checksum);
  bytes.set(content, backupPieceHeadBytes);
  return { bytes, checksum };
}

export function backupDamaged(offset: number, what: string): QuorateError {
  return new QuorateError('backup-damaged', `the backup is corrupt at byte ${offset}: ${what}`, {
    details: { offset },
  });
}

/**
 * Messages of the shared-values protocol. Each tolerates loss, duplication and reordering.
 *
 * - `delta`: new or requested entries.
 * - `summary`: the hash of the entire store; starts a comparison.
 * - `same`: the reply if the hashes match.
 * - `buckets`: the reply if they differ, with the hash of every bucket.
 * - `keys`: all keys of the differing buckets, with timestamps.
 * - `exchange`: the responder's newer entries, and the keys that it wants in a `delta`.
 *
 * A `round` from {@link reportRoundMin} asks the peer to append a {@link Report} to each
 * of its replies. Releases up to 0.7 neither ask for one nor send one.
 *
 * The initiator chooses `round` and the peer echoes it. Every message names its sender, because
 * Serf packets do not. Replies go to that member's known address, never to the packet's source, so
 * a spoofed source receives nothing.
 */

import { ByteReader, ByteWriter } from '../../base/binary.ts';
import { QuorateError } from '../../base/errors.ts';
import {
  type Entry,
  type EntryKey,
  encodeEntry,
  readEntry,
  readKey,
  readTimestamp,
  writeKey,
  writeTimestamp,
} from './entry.ts';
import type { Timestamp } from './timestamp.ts';
import { bucketCount } from './value-table.ts';

/** A key with the version that the sender holds. */
export interface VersionedKey extends EntryKey {
  readonly timestamp: Timestamp;
  /** Half of the entry's hash, to distinguish entries with equal timestamps. */
  readonly hash: number;
}

/** Release 0.7 uses only smaller rounds, and echoes any. */
export const reportRoundMin = 2 ** 32;

/** A member is `synced` once it has compared with a synced member, or with all members. */
const standings = ['starting', 'synced', 'leaving'] as const;
export type Standing = (typeof standings)[number];

/** What a member says about itself in a comparison. */
export interface Report {
  readonly standing: Standing;
  /** Whether it is still joining, and how many peers it has. It may know members that we do not. */
  readonly isJoining: boolean;
  readonly peerCount: number;
  /** It rejects entries with a later timestamp. */
  readonly acceptsUntilMs: number;
  /** It rejects new entries that are larger. */
  readonly freeBytes: number;
}

/** A message with its sender's name. */
export interface Signed {
  readonly from: string;
  readonly message: ValuesMessage;
}

/** The messages, by type. */
export type ValuesMessage =
  | { readonly type: 'delta'; readonly entries: readonly Entry[] }
  | { readonly type: 'summary'; readonly round: number; readonly hash: number }
  | { readonly type: 'same'; readonly round: number; readonly report?: Report | undefined }
  | {
      readonly type: 'buckets';
      readonly round: number;
      readonly hashes: Uint32Array;
      readonly report?: Report | undefined;
    }
  | {
      readonly type: 'keys';
      readonly round: number;
      readonly buckets: readonly number[];
      readonly keys: readonly VersionedKey[];
    }
  | {
      readonly type: 'exchange';
      readonly round: number;
      readonly entries: readonly Entry[];
      readonly wanted: readonly EntryKey[];
      readonly report?: Report | undefined;
    };

/** The wire format version. Messages in other versions are dropped unread. */
const formVersion = 1;

const typeCodes = { delta: 0, summary: 1, same: 2, buckets: 3, keys: 4, exchange: 5 } as const;

/** The size of a `delta` of fewer than 128 entries, excluding the entries and the sender's name. */
export const deltaOverheadBytes = 4;

/** Encodes a message. */
export function encodeMessage({ from, message }: Signed): Uint8Array {
  const writer = new ByteWriter().byte(formVersion).byte(typeCodes[message.type]).text(from);
  switch (message.type) {
    case 'delta':
      writeEntries(writer, message.entries);
      break;
    case 'summary':
      writer.number(message.round).number(message.hash);
      break;
    case 'same':
      writer.number(message.round);
      writeReport(writer, message.report);
      break;
    case 'buckets':
      writer.number(message.round);
      for (const half of message.hashes) writer.number(half);
      writeReport(writer, message.report);
      break;
    case 'keys':
      writer.number(message.round).bytes(Uint8Array.from(message.buckets));
      writer.number(message.keys.length);
      for (const key of message.keys) {
        writeKey(writer, key);
        writeTimestamp(writer, key.timestamp);
        writer.number(key.hash);
      }
      break;
    case 'exchange':
      writer.number(message.round);
      writeEntries(writer, message.entries);
      writer.number(message.wanted.length);
      for (const key of message.wanted) writeKey(writer, key);
      writeReport(writer, message.report);
      break;
  }
  return writer.finish();
}

/** Decodes a message. Throws `malformed-message` unless `bytes` is exactly one valid message. */
export function decodeMessage(bytes: Uint8Array): Signed {
  const reader = new ByteReader(bytes);
  const form = reader.byte();
  if (form !== formVersion) {
    throw new QuorateError('malformed-message', `unknown shared value message format ${form}`);
  }
  const code = reader.byte();
  const from = reader.text();
  const message = readBody(reader, code);
  reader.end();
  return { from, message };
}

function readBody(reader: ByteReader, code: number): ValuesMessage {
  switch (code) {
    case typeCodes.delta:
      return { type: 'delta', entries: readEntries(reader) };
    case typeCodes.summary:
      return { type: 'summary', round: reader.number(), hash: reader.number() };
    case typeCodes.same:
      return { type: 'same', round: reader.number(), report: readReport(reader) };
    case typeCodes.buckets: {
      const round = reader.number();
      const hashes = new Uint32Array(bucketCount * 2);
      for (let index = 0; index < hashes.length; index++) hashes[index] = reader.number();
      return { type: 'buckets', round, hashes, report: readReport(reader) };
    }
    case typeCodes.keys: {
      const round = reader.number();
      const buckets = [...reader.bytes()];
      const keys = readList(reader, 7, () => ({
        ...readKey(reader),
        timestamp: readTimestamp(reader),
        hash: reader.number(),
      }));
      return { type: 'keys', round, buckets, keys };
    }
    case typeCodes.exchange: {
      const round = reader.number();
      const entries = readEntries(reader);
      const wanted = readList(reader, 2, readKey);
      return { type: 'exchange', round, entries, wanted, report: readReport(reader) };
    }
    default:
      throw new QuorateError('malformed-message', `unknown shared value message type ${code}`);
  }
}

function writeReport(writer: ByteWriter, report: Report | undefined): void {
  if (report === undefined) return;
  writer
    .byte(standings.indexOf(report.standing))
    .byte(Number(report.isJoining))
    .number(report.peerCount);
  writer.number(report.acceptsUntilMs).number(report.freeBytes);
}

function readReport(reader: ByteReader): Report | undefined {
  if (reader.remaining === 0) return undefined;
  const standing = standings[reader.byte()] ?? 'starting';
  return {
    standing,
    isJoining: reader.byte() === 1,
    peerCount: reader.number(),
    acceptsUntilMs: reader.number(),
    freeBytes: reader.number(),
  };
}

function writeEntries(writer: ByteWriter, entries: readonly Entry[]): void {
  writer.number(entries.length);
  for (const entry of entries) writer.raw(encodeEntry(entry));
}

function readEntries(reader: ByteReader): Entry[] {
  return readList(reader, 6, readEntry);
}

function readList<T>(
  reader: ByteReader,
  itemBytesMin: number,
  read: (reader: ByteReader) => T,
): T[] {
  return reader.list(itemBytesMin, () => read(reader));
}

/**
 * The envelope around a command in a log entry.
 *
 *     kind · origin member · origin sequence · time · [guards] · command
 *
 * The origin lets the proposing member respond when it applies the entry, whichever leader appended
 * it. Sequences start at a random value in each process, so entries from before a restart match no
 * request. The time is the origin's wall clock.
 *
 * Every replica checks the guards before the machine sees the command: the required term, and the
 * session for deduplication. Most commands have no guards and spend no bytes on them.
 */

import { ByteReader, ByteWriter, numberBytes, writeNumber } from '../../base/binary.ts';
import type { ByteSlab } from '../../base/byte-slab.ts';
import { QuorateError } from '../../base/errors.ts';
import { readUint32, writeUint32 } from '../../base/fixed-numbers.ts';
import { emptyBytes, type MemberId } from '../../raft/entry.ts';

/** A `command` goes to the machine. The engine handles the other kinds. */
export type EntryKind = 'command' | 'hash-check' | 'features';

// Wire identifiers. Only append to this list. An empty entry has no kind. 0 is unused: an
// unreleased version gave it to commands without a time.
const HASH_CHECK = 1;
const COMMAND = 2;
const GUARDED_COMMAND = 3;
const FEATURES = 4;

const numbers = { command: COMMAND, 'hash-check': HASH_CHECK, features: FEATURES } as const;

/** Identifies a command within a client session, for deduplication. */
export interface SessionMark {
  /** 1 … 256 bytes of UTF-8. */
  readonly client: string;
  /** 1 … 2^53 − 1. */
  readonly sequence: number;
}

/** The conditions that are checked when a command is applied. */
export interface Guards {
  /** If not 0, the command takes effect only if its entry has this term. */
  readonly requiredTerm: number;
  readonly session: SessionMark | undefined;
}

export const noGuards: Guards = { requiredTerm: 0, session: undefined };

export interface Envelope {
  readonly kind: EntryKind;
  readonly origin: MemberId;
  readonly sequence: number;
  /** Unix time in whole milliseconds, 0 … 2^48 − 1. */
  readonly timeMs: number;
  readonly guards: Guards;
  /** A view of the entry's data, not a copy. */
  readonly body: Uint8Array;
}

/** Sequences are integers below this. They start below half of it, so that they can grow. */
export const SEQUENCE_LIMIT = 2 ** 48;

const FIXED_BYTES = 6;
const FENCE = 1;
const SESSION = 2;

/** Encodes the entry in memory from `slab`. The command is copied, so the caller may reuse it. */
export function wrap(envelope: Envelope, slab: ByteSlab): Uint8Array {
  const { kind, origin, sequence, timeMs, guards, body } = envelope;
  const guardBytes = guards === noGuards ? emptyBytes : encodeGuards(guards);
  const headBytes = 1 + numberBytes(origin) + 2 * FIXED_BYTES + guardBytes.length;
  const data = slab.take(headBytes + body.length);
  data[0] = guardBytes.length === 0 ? numbers[kind] : GUARDED_COMMAND;
  let offset = writeNumber(data, 1, origin);
  // Write the sequence and time as six bytes each, little-endian. Both are always large, so a
  // varint would save nothing.
  offset = writeFixed(data, offset, sequence);
  offset = writeFixed(data, offset, timeMs);
  if (guardBytes.length > 0) data.set(guardBytes, offset);
  data.set(body, headBytes);
  return data;
}

function writeFixed(data: Uint8Array, at: number, value: number): number {
  const high = Math.floor(value / 2 ** 32);
  writeUint32(data, at, value >>> 0);
  data[at + 4] = high & 255;
  data[at + 5] = high >>> 8;
  return at + FIXED_BYTES;
}

function readFixed(data: Uint8Array, at: number): number {
  return readUint32(data, at) + (data[at + 4]! | (data[at + 5]! << 8)) * 2 ** 32;
}

/**
 * Decodes in place, without a reader, because every member runs this for every entry.
 * @throws QuorateError `malformed-message`
 */
export function unwrap(data: Uint8Array): Envelope {
  const kind = data[0] ?? 0;
  if (kind < HASH_CHECK || kind > FEATURES) {
    throw new QuorateError('malformed-message', `unknown log entry kind ${kind}`);
  }
  let origin = data[1]!;
  let at = 2;
  // The origin's member id is a varint, which usually takes one byte.
  if (origin >= 128) {
    const reader = new ByteReader(data.subarray(1));
    origin = reader.number();
    at = 1 + reader.offset;
  }
  const fixedEnd = at + 2 * FIXED_BYTES;
  if (data.length < fixedEnd)
    throw new QuorateError('malformed-message', 'a log entry is truncated');
  const sequence = readFixed(data, at);
  const timeMs = readFixed(data, at + FIXED_BYTES);
  const entryKind = kind === HASH_CHECK ? 'hash-check' : kind === FEATURES ? 'features' : 'command';
  const rest = data.subarray(fixedEnd);
  if (kind !== GUARDED_COMMAND) {
    return { kind: entryKind, origin, sequence, timeMs, guards: noGuards, body: rest };
  }
  const reader = new ByteReader(rest);
  const guards = decodeGuards(reader);
  const body = reader.raw(reader.remaining);
  return { kind: entryKind, origin, sequence, timeMs, guards, body };
}

function encodeGuards({ requiredTerm, session }: Guards): Uint8Array {
  const flags = (requiredTerm === 0 ? 0 : FENCE) | (session === undefined ? 0 : SESSION);
  if (flags === 0) return emptyBytes;
  const writer = new ByteWriter(64).byte(flags);
  if (requiredTerm !== 0) writer.number(requiredTerm);
  if (session !== undefined) {
    writer.bytes(new TextEncoder().encode(session.client)).number(session.sequence);
  }
  return writer.finish();
}

function decodeGuards(reader: ByteReader): Guards {
  const flags = reader.byte();
  const requiredTerm = (flags & FENCE) === 0 ? 0 : reader.number();
  if ((flags & SESSION) === 0) return { requiredTerm, session: undefined };
  const client = new TextDecoder().decode(reader.bytes());
  return { requiredTerm, session: { client, sequence: reader.number() } };
}

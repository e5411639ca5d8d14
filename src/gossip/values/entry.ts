/**
 * Entries: one shared value, or the tombstone of one, with the timestamp of its last write.
 *
 * Of two entries with the same key, the greater by {@link compareEntries} wins. That is a total
 * order, so merging is commutative, associative and idempotent, and all members converge despite
 * reordered, repeated or lost messages. Timestamps are compared first, then content. Timestamps are
 * equal only if two writers share a name, or one writer lost its clock state.
 */

import { type ByteReader, ByteWriter } from '../../base/binary.ts';
import { compareBytes } from '../../base/compare-bytes.ts';
import { QuorateError } from '../../base/errors.ts';
import { compareTimestamps, counterMax, type Timestamp, wallMsMax } from './timestamp.ts';

/** The longest key, in bytes of UTF-8. */
export const keyBytesMax = 256;

/** The longest name of a collection or of a writer, in bytes of UTF-8. */
export const nameBytesMax = 128;

/** Identifies a value by its collection and its key. */
export interface EntryKey {
  /** `v:NAME` for a single value, `m:NAME` for a map. */
  readonly collection: string;
  readonly key: string;
}

/** Returns a text that identifies the key. A collection's name has no NUL. */
export function idOf(key: EntryKey): string {
  return `${key.collection}\u0000${key.key}`;
}

/** Shortens a member's name to the length that peers accept for a writer. */
export function writerOf(name: string): string {
  return name.slice(0, new TextEncoder().encodeInto(name, new Uint8Array(nameBytesMax)).read);
}

/** One shared value. */
export interface Entry extends EntryKey {
  readonly timestamp: Timestamp;
  /** The encoded value, or undefined for a tombstone. */
  readonly value: Uint8Array | undefined;
}

/**
 * Returns a negative number if `b` wins, a positive one if `a` wins, and 0 only if they are equal.
 */
export function compareEntries(a: Entry, b: Entry): number {
  const byTimestamp = compareTimestamps(a.timestamp, b.timestamp);
  if (byTimestamp !== 0) return byTimestamp;
  if (a.value === undefined || b.value === undefined) {
    return Number(a.value !== undefined) - Number(b.value !== undefined);
  }
  return compareBytes(a.value, b.value);
}

/**
 * Encodes an entry for the wire. These bytes are also hashed and counted against the size limit.
 */
export function encodeEntry(entry: Entry): Uint8Array {
  const writer = new ByteWriter();
  writeKey(writer, entry);
  writeTimestamp(writer, entry.timestamp);
  if (entry.value === undefined) return writer.byte(0).finish();
  return writer.byte(1).bytes(entry.value).finish();
}

/** Reads what {@link encodeEntry} wrote. Throws `malformed-message`. */
export function readEntry(reader: ByteReader): Entry {
  const { collection, key } = readKey(reader);
  const timestamp = readTimestamp(reader);
  const flag = reader.byte();
  if (flag > 1)
    throw new QuorateError('malformed-message', `unknown flag ${flag} in a shared value entry`);
  // Copy, because a view would retain the whole packet for the value's lifetime.
  return { collection, key, timestamp, value: flag === 0 ? undefined : reader.bytes().slice() };
}

export function writeKey(writer: ByteWriter, key: EntryKey): void {
  writer.text(key.collection).text(key.key);
}

export function readKey(reader: ByteReader): EntryKey {
  const collection = readText(reader, nameBytesMax, 'collection');
  return { collection, key: readText(reader, keyBytesMax, 'key') };
}

export function writeTimestamp(writer: ByteWriter, timestamp: Timestamp): void {
  writer.number(timestamp.wallMs).number(timestamp.counter).text(timestamp.writer);
}

export function readTimestamp(reader: ByteReader): Timestamp {
  const wallMs = reader.number();
  const counter = reader.number();
  if (wallMs > wallMsMax || counter > counterMax) {
    throw new QuorateError('malformed-message', 'a timestamp is out of range');
  }
  return { wallMs, counter, writer: readText(reader, nameBytesMax, 'writer') };
}

function readText(reader: ByteReader, bytesMax: number, what: string): string {
  const before = reader.remaining;
  const text = reader.text();
  // The bytes read include the length prefix, which takes at most two bytes for a valid string.
  if (before - reader.remaining > bytesMax + 2) {
    throw new QuorateError('malformed-message', `a ${what} is longer than ${bytesMax} bytes`);
  }
  return text;
}

/** A 64-bit hash in two halves. It is well distributed but not cryptographic. */
export interface Hash {
  readonly high: number;
  readonly low: number;
}

/** FNV-1a with two offset bases, each followed by MurmurHash3's finalizer. */
export function hashBytes(bytes: Uint8Array): Hash {
  let high = 0x811c9dc5;
  let low = 0x9747b28c;
  for (const byte of bytes) {
    high = Math.imul(high ^ byte, 0x01000193);
    low = Math.imul(low ^ byte, 0x01000193) ^ (low >>> 15);
  }
  return { high: finish(high), low: finish(low) };
}

function finish(hash: number): number {
  let mixed = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35);
  return (mixed ^ (mixed >>> 16)) >>> 0;
}

/**
 * Pre-encodes key-value pairs as `mvccpb.KeyValue` elements of `RangeResponse` field 2, so building
 * a response only copies bytes.
 *
 * Each protobuf field here is a one-byte tag followed by a varint or length-prefixed bytes. Zero
 * values are omitted. A pair starts with its key, which is never empty.
 */
import { assert } from '../base/assert.ts';
import { ByteReader, ByteWriter, int64Bytes, numberBytes } from '../base/binary.ts';
import type { KeyValue } from './request.ts';

/** The protobuf tag of field 2, length-delimited: one element of `kvs`. */
const pairTag = 0x12;
const tags = { key: 0x0a, create: 0x10, mod: 0x18, version: 0x20, value: 0x2a, lease: 0x30 };

/** Contiguous encoded pairs, with the offset of each. */
export interface Pairs {
  readonly bytes: Uint8Array;
  /** The offset of each pair, followed by the end of the last one. */
  readonly starts: readonly number[];
}

/** Collects pairs in one buffer that grows by doubling. */
export class PairWriter {
  readonly #writer = new ByteWriter(0);
  #starts: number[] = [0];

  get length(): number {
    return this.#writer.length;
  }

  add(pair: KeyValue): void {
    writePair(this.#writer.byte(pairTag).number(pairBytes(pair)), pair);
    this.#starts.push(this.length);
  }

  /** Copies the already encoded pairs with indexes in [low, high). */
  copy({ bytes, starts }: Pairs, low: number, high: number): void {
    if (low === high) return;
    const shift = this.length - starts[low]!;
    this.#writer.raw(bytes.subarray(starts[low], starts[high]));
    for (let at = low + 1; at <= high; at++) this.#starts.push(starts[at]! + shift);
  }

  /** Returns the pairs in a new buffer, and resets the writer. */
  finish(): Pairs {
    const pairs = { bytes: this.#writer.finish().slice(), starts: this.#starts };
    this.#writer.clear();
    this.#starts = [0];
    return pairs;
  }
}

/** Writes the fields of an `mvccpb.KeyValue`. */
export function writePair(writer: ByteWriter, pair: KeyValue): ByteWriter {
  writer.byte(tags.key).bytes(pair.key);
  if (pair.createRevision !== 0) writer.byte(tags.create).number(pair.createRevision);
  if (pair.modRevision !== 0) writer.byte(tags.mod).number(pair.modRevision);
  if (pair.version !== 0) writer.byte(tags.version).number(pair.version);
  if (pair.value.length > 0) writer.byte(tags.value).bytes(pair.value);
  if (pair.lease !== 0n) writer.byte(tags.lease).int64(pair.lease);
  return writer;
}

/** Compares the key of the pair at offset `from` with `key`, like `compareBytes`. */
export function comparePairKey(bytes: Uint8Array, from: number, key: Uint8Array): number {
  let at = from + 1;
  while (bytes[at++]! >= 128);
  at++;
  let length = bytes[at++]!;
  if (length >= 128) {
    length -= 128;
    for (let scale = 128; ; scale *= 128) {
      const byte = bytes[at++]!;
      length += (byte & 127) * scale;
      if (byte < 128) break;
    }
  }
  const shared = Math.min(length, key.length);
  for (let i = 0; i < shared; i++) {
    const difference = bytes[at + i]! - key[i]!;
    if (difference !== 0) return difference;
  }
  return length - key.length;
}

/** Decodes the pairs in `bytes[from … end − 1]`. Keys and values are views of that buffer. */
export function readPairs(bytes: Uint8Array, from: number, end: number): KeyValue[] {
  return [...eachPair(bytes, from, end)];
}

/** Like {@link readPairs}, but lazy. */
export function* eachPair(bytes: Uint8Array, from: number, end: number): Generator<KeyValue, void> {
  const reader = new ByteReader(bytes.subarray(from, end));
  while (reader.remaining > 0) yield readPair(reader);
}

const nothing = new Uint8Array(0);

function readPair(reader: ByteReader): KeyValue {
  assert(reader.byte() === pairTag, 'an encoded key-value pair has an invalid header');
  const size = reader.number();
  const end = reader.offset + size;
  let key: Uint8Array = nothing;
  let value: Uint8Array = nothing;
  let createRevision = 0;
  let modRevision = 0;
  let version = 0;
  let lease = 0n;
  while (reader.offset < end) {
    const tag = reader.byte();
    if (tag === tags.key) key = reader.bytes();
    else if (tag === tags.value) value = reader.bytes();
    else if (tag === tags.create) createRevision = reader.number();
    else if (tag === tags.mod) modRevision = reader.number();
    else if (tag === tags.version) version = reader.number();
    else lease = readLease(reader);
  }
  return { key, value, createRevision, modRevision, version, lease };
}

function readLease(reader: ByteReader): bigint {
  let value = 0n;
  for (let shift = 0n; ; shift += 7n) {
    const byte = reader.byte();
    value |= BigInt(byte & 127) << shift;
    if (byte < 128) return BigInt.asIntN(64, value);
  }
}

function pairBytes({ key, value, createRevision, modRevision, version, lease }: KeyValue): number {
  return (
    1 +
    numberBytes(key.length) +
    key.length +
    numberField(createRevision) +
    numberField(modRevision) +
    numberField(version) +
    (value.length === 0 ? 0 : 1 + numberBytes(value.length) + value.length) +
    (lease === 0n ? 0 : 1 + int64Bytes(lease))
  );
}

function numberField(value: number): number {
  return value === 0 ? 0 : 1 + numberBytes(value);
}

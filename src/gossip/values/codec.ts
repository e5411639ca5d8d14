/**
 * The binary codec of shared values.
 *
 * A type byte precedes the content. Unlike JSON, it preserves bigints, bytes, dates, maps, sets,
 * `undefined`, −0 and NaN. Only the writer encodes a value, so the encoding need not be canonical.
 *
 * It throws `malformed-message` for functions, symbols, instances of other classes (which would not
 * round-trip), cycles and nesting beyond {@link depthMax}. Lone surrogates become U+FFFD, as usual
 * in UTF-8.
 */

import { ByteReader, ByteWriter } from '../../base/binary.ts';
import { QuorateError } from '../../base/errors.ts';
import { addProperty } from '../../base/prototypes.ts';
import { isDate, isMap, isPlainObject, isSet } from '../../base/type-checks.ts';

/** The maximum nesting depth of a value. */
export const depthMax = 64;

/** A value that can be shared. */
export type Shareable =
  | undefined
  | null
  | boolean
  | number
  | bigint
  | string
  | Uint8Array
  | Date
  | readonly Shareable[]
  | ReadonlyMap<Shareable, Shareable>
  | ReadonlySet<Shareable>
  | { readonly [key: string]: Shareable };

const kinds = {
  undefined: 0,
  null: 1,
  false: 2,
  true: 3,
  wholeNumber: 4,
  negativeNumber: 5,
  float: 6,
  bigint: 7,
  negativeBigint: 8,
  text: 9,
  bytes: 10,
  date: 11,
  array: 12,
  map: 13,
  set: 14,
  object: 15,
} as const;

/** Encodes `value`. Throws `malformed-message` if it cannot be shared. */
export function encodeValue(value: unknown): Uint8Array {
  const writer = new ByteWriter();
  write(writer, value, 0);
  return writer.finish();
}

/** Decodes a value. Throws `malformed-message` if `bytes` is not a valid encoding. */
export function decodeValue(bytes: Uint8Array): unknown {
  const reader = new ByteReader(bytes);
  const value = read(reader, 0);
  reader.end();
  return value;
}

function write(writer: ByteWriter, value: unknown, depth: number): void {
  if (depth > depthMax) {
    throw new QuorateError('malformed-message', `a value is nested deeper than ${depthMax}`);
  }
  switch (typeof value) {
    case 'undefined':
      writer.byte(kinds.undefined);
      return;
    case 'boolean':
      writer.byte(value ? kinds.true : kinds.false);
      return;
    case 'number':
      writeNumber(writer, value);
      return;
    case 'bigint':
      writer.byte(value < 0n ? kinds.negativeBigint : kinds.bigint).bytes(bigintBytes(value));
      return;
    case 'string':
      writer.byte(kinds.text).text(value);
      return;
    case 'object':
      writeObject(writer, value, depth);
      return;
    default:
      throw new QuorateError('malformed-message', `a ${typeof value} cannot be shared`);
  }
}

function writeNumber(writer: ByteWriter, value: number): void {
  if (Number.isSafeInteger(value) && !Object.is(value, -0)) {
    writer.byte(value < 0 ? kinds.negativeNumber : kinds.wholeNumber).number(Math.abs(value));
  } else {
    writer.byte(kinds.float).float(value);
  }
}

function writeObject(writer: ByteWriter, value: object | null, depth: number): void {
  if (value === null) {
    writer.byte(kinds.null);
  } else if (value instanceof Uint8Array) {
    writer.byte(kinds.bytes).bytes(value);
  } else if (isDate(value)) {
    writer.byte(kinds.date).float(value.getTime());
  } else if (Array.isArray(value)) {
    writer.byte(kinds.array).number(value.length);
    for (const item of value) write(writer, item, depth + 1);
  } else if (isMap(value)) {
    writer.byte(kinds.map).number(value.size);
    for (const [key, item] of value) {
      write(writer, key, depth + 1);
      write(writer, item, depth + 1);
    }
  } else if (isSet(value)) {
    writer.byte(kinds.set).number(value.size);
    for (const item of value) write(writer, item, depth + 1);
  } else {
    if (!isPlainObject(value)) {
      const name = value.constructor?.name ?? 'object';
      throw new QuorateError('malformed-message', `an instance of ${name} cannot be shared`);
    }
    const pairs = Object.entries(value);
    writer.byte(kinds.object).number(pairs.length);
    for (const [key, item] of pairs) {
      writer.text(key);
      write(writer, item, depth + 1);
    }
  }
}

function read(reader: ByteReader, depth: number): unknown {
  if (depth > depthMax) {
    throw new QuorateError('malformed-message', `a value is nested deeper than ${depthMax}`);
  }
  const kind = reader.byte();
  switch (kind) {
    case kinds.undefined:
      return undefined;
    case kinds.null:
      return null;
    case kinds.false:
      return false;
    case kinds.true:
      return true;
    case kinds.wholeNumber:
      return reader.number();
    case kinds.negativeNumber:
      return -reader.number();
    case kinds.float:
      return reader.float();
    case kinds.bigint:
      return bigintOf(reader.bytes());
    case kinds.negativeBigint:
      return -bigintOf(reader.bytes());
    case kinds.text:
      return reader.text();
    case kinds.bytes:
      // Copy, because a view would retain the whole packet.
      return reader.bytes().slice();
    case kinds.date:
      return new Date(reader.float());
    case kinds.array:
      return reader.list(1, () => read(reader, depth + 1));
    case kinds.map:
      return readMap(reader, depth);
    case kinds.set:
      return new Set(reader.list(1, () => read(reader, depth + 1)));
    case kinds.object:
      return readObject(reader, depth);
    default:
      throw new QuorateError('malformed-message', `unknown value type ${kind}`);
  }
}

function readMap(reader: ByteReader, depth: number): Map<unknown, unknown> {
  const map = new Map<unknown, unknown>();
  for (let left = reader.count(2); left > 0; left--) {
    const key = read(reader, depth + 1);
    map.set(key, read(reader, depth + 1));
  }
  return map;
}

function readObject(reader: ByteReader, depth: number): object {
  const object = {};
  for (let left = reader.count(2); left > 0; left--) {
    addProperty(object, reader.text(), read(reader, depth + 1));
  }
  return object;
}

/** Returns the magnitude of `value` in big-endian bytes, empty for 0. */
function bigintBytes(value: bigint): Uint8Array {
  const magnitude = value < 0n ? -value : value;
  if (magnitude === 0n) return new Uint8Array(0);
  const digits = magnitude.toString(16);
  return Uint8Array.fromHex(digits.length % 2 === 0 ? digits : `0${digits}`);
}

function bigintOf(bytes: Uint8Array): bigint {
  const digits = bytes.toHex();
  return digits === '' ? 0n : BigInt(`0x${digits}`);
}

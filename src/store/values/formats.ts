/** Value formats: text, JSON, bytes and schema-validated JSON. */

import { withoutByteOrderMark } from '../../base/byte-order-mark.ts';
import { ByteSlab } from '../../base/byte-slab.ts';
import { QuorateError } from '../../base/errors.ts';
import { stringifyJson } from '../../base/json.ts';
import { has } from '../../base/prototypes.ts';
import { parseQuietly, quotable, shortened } from '../../base/quoting.ts';
import { checked, type StandardSchema } from '../../machine/standard-schema.ts';
import { type ByteString, toText } from '../../primitives/byte-string.ts';
import { strictText } from '../backends/key-layout.ts';
import type { Hold } from '../runtime/held-bytes.ts';
import { findLoss } from './json-losses.ts';
import type { Json, Jsonified } from './jsonified.ts';
import { ownBytes } from './own-bytes.ts';

/** Encodes and decodes values. Both methods may throw or return a promise. */
export interface Format<Value, Given = Value> {
  /** A synchronous result is copied, so its buffer may be reused. An asynchronous one is not. */
  encode(value: Given): Uint8Array | Promise<Uint8Array>;
  /** Gets its own copy of the bytes, which it may keep or change. */
  decode(bytes: Uint8Array): Value | Promise<Value>;
}

/** A format, or a schema that validates values stored as JSON. */
export type FormatLike<Value, Given = Value> = Format<Value, Given> | StandardSchema<Given, Value>;

export type { Json } from './jsonified.ts';

const encoder = new TextEncoder();
const slab = new ByteSlab();

/** Stores values as UTF-8 text, compatible with etcd's tools. */
export const text: Format<string> = { encode: textBytes, decode: strictText };

function textBytes(value: unknown): Uint8Array {
  return encoder.encode(checkedText(value));
}

function checkedText(value: unknown): string {
  if (typeof value === 'string' && value.isWellFormed()) return value;
  const given =
    typeof value === 'string'
      ? 'one with a lone surrogate'
      : `${typeof value}: use keyspace(prefix, json()) to store other types`;
  throw new QuorateError('unsupported-value', `expected a string, got ${given}`);
}

/** Stores values as raw bytes. */
export const bytes: Format<Uint8Array> = {
  encode(value) {
    if (value instanceof Uint8Array) return value;
    const given = typeof value;
    throw new QuorateError('unsupported-value', `expected a Uint8Array, got ${given}`);
  },
  // Copy, because the value is a view of a buffer that holds other values of the response.
  decode: (value) => new Uint8Array(value),
};

/**
 * Stores values as JSON. Use a schema instead to check their type at run time. A `Date` is read as a
 * string. A value that JSON would empty, such as a `Map`, a `Buffer` or `NaN`, throws `unsupported-value`.
 *
 * @example
 * ```ts
 * import { json, memoryStore } from 'quorate/store';
 *
 * const users = memoryStore().keyspace('users/', json<{ name: string }>());
 * await users.put('1', { name: 'Ada' });
 * ```
 */
export function json<Value = Json>(): Format<Jsonified<Value>, Value> {
  return { encode: checkedJsonBytes, decode: parseJson as (bytes: Uint8Array) => Jsonified<Value> };
}

/** For adapters, whose libraries promise what `JSON.stringify` does. */
export function uncheckedJson<Value>(): Format<Value> {
  return { encode: jsonBytes, decode: parseJson as (bytes: Uint8Array) => Value };
}

/** Returns a format as is, or wraps a schema so that it validates on every write and read. */
export function formatOf<Value, Given>(like: FormatLike<Value, Given>): Format<Value, Given> {
  const isObject = (typeof like === 'object' || typeof like === 'function') && like !== null;
  if (!isObject || !(has(like, '~standard') || (has(like, 'encode') && has(like, 'decode')))) {
    const given = isObject ? `{ ${Object.keys(like).join(', ')} }` : String(like);
    const text = `the format must be json(), text, bytes or a schema, not ${quotable(given)}`;
    throw new QuorateError('invalid-config', text);
  }
  if (!has(like, '~standard')) return like;
  const schema = like as StandardSchema<unknown, Value>;
  return {
    encode(given) {
      const result = checked(schema, given);
      // Store the input, not the schema's output, because the schema transforms it again on read.
      if (!(result instanceof Promise)) return readableJson(schema, checkedJsonText(given));
      // Throw at once: a handler's `writes` would otherwise fail only after its work is done.
      result.catch(() => {});
      const json = checkedJsonText(given);
      return result.then(() => readableJson(schema, json));
    },
    decode: (value) => checked(schema, parseJson(value)),
  };
}

/** Editors on Windows start files with a byte order mark, and `etcdctl put` passes it on. */
function parseJson(bytes: Uint8Array): unknown {
  return parseQuietly(withoutByteOrderMark(strictText(bytes)));
}

/** Rejects a value that the schema would not accept when it is read back, such as a Date. */
function readableJson(
  schema: StandardSchema<unknown, unknown>,
  json: string,
): Uint8Array | Promise<Uint8Array> {
  const reject = (cause: unknown): never => {
    const message = `the value no longer matches its schema after conversion to JSON, so it could not be read back: use strings for dates, or a schema that coerces them (${Object(cause).message})`;
    throw new QuorateError('unsupported-value', message, { cause });
  };
  try {
    const result = checked(schema, JSON.parse(json));
    return result instanceof Promise
      ? result.then(() => encoder.encode(json), reject)
      : encoder.encode(json);
  } catch (cause) {
    return reject(cause);
  }
}

/** Encodes a value into bytes that the caller cannot change while the write waits for its batch. */
export function encodeValue<Given>(
  format: Format<unknown, Given>,
  value: Given,
): Uint8Array | Promise<Uint8Array> {
  const result = format.encode(value);
  if (
    format.encode === textBytes ||
    format.encode === checkedJsonBytes ||
    format.encode === jsonBytes
  )
    return result;
  const isAsync = !ArrayBuffer.isView(result) && has(Object(result), 'then');
  return isAsync ? Promise.resolve(result).then(asBytes) : ownBytes(result);
}

/** Copying would come too late for an asynchronous result: other calls have run since. */
function asBytes(result: Uint8Array): Uint8Array {
  return result instanceof Uint8Array ? result : ownBytes(result);
}

/** Like {@link encodeValue}, for an operation that waits before it sends the value. */
export function encodeCounted<Given>(
  format: Format<unknown, Given>,
  value: Given,
  hold: Hold,
): Uint8Array | Promise<Uint8Array> {
  const result = encodeValue(format, value);
  const count = (encoded: Uint8Array): Uint8Array => {
    hold.add(encoded.length);
    hold.throwIfRejected();
    return encoded;
  };
  return ArrayBuffer.isView(result) ? count(result) : result.then(count);
}

/**
 * Encodes the value of a call that is sent at once. A native request copies it, so small values share
 * a buffer: allocating one costs more than encoding them.
 */
export function encodeForCall<Given>(
  format: Format<unknown, Given>,
  value: Given,
  cluster: { readonly mode: string | undefined },
): Uint8Array | Promise<Uint8Array> {
  if (cluster.mode !== 'native') return encodeValue(format, value);
  if (format.encode === textBytes) return slab.text(checkedText(value));
  if (format.encode === checkedJsonBytes) return slab.text(checkedJsonText(value));
  return format.encode === jsonBytes ? slab.text(jsonText(value)) : encodeValue(format, value);
}

/**
 * Sends synchronously unless the format is asynchronous, so that the caller's writes stay in order.
 */
export function whenEncoded<Result>(
  encoded: Uint8Array | Promise<Uint8Array>,
  send: (bytes: Uint8Array) => Promise<Result>,
): Promise<Result> {
  return ArrayBuffer.isView(encoded) ? send(encoded) : Promise.resolve(encoded).then(send);
}

/** Decodes a stored value. If it is invalid, the error names the key. */
export async function decoded<Value>(
  format: Format<Value, never>,
  key: string,
  value: Uint8Array,
  fields: { readonly revision?: number; readonly offset?: number } = {},
): Promise<Value> {
  try {
    const { decode } = format;
    const isBuiltIn = decode === strictText || decode === parseJson || decode === bytes.decode;
    // The value may be a view of the member's state, or shared by subscribers.
    return await format.decode(isBuiltIn ? value : ownBytes(value));
  } catch (cause) {
    throw invalidValue(key, cause, fields);
  }
}

/** Like {@link decoded}, but a built-in format, which is synchronous, costs no promise. */
export function decodeKeyValue<Value>(
  format: Format<Value, never>,
  key: ByteString,
  value: Uint8Array,
  revision?: number,
): Value | Promise<Value> {
  const fields = revision === undefined ? {} : { revision };
  if (format.decode !== strictText && format.decode !== parseJson)
    return decoded(format, toText(key), value, fields);
  try {
    return format.decode(value);
  } catch (cause) {
    throw invalidValue(toText(key), cause, fields);
  }
}

const quotedMax = 1_024;

/** The error for a stored value that its format rejected. */
function invalidValue(key: string, cause: unknown, fields: object): QuorateError {
  const reason = cause instanceof Error ? cause.message : String(cause);
  const message = `the value of "${shortened(key, quotedMax)}" is invalid: ${shortened(reason, quotedMax)}`;
  const details = { key, ...fields, ...(cause instanceof QuorateError ? cause.details : {}) };
  return new QuorateError('invalid-input', message, { cause, details });
}

/** Like {@link jsonBytes}, but rejects a value that JSON would empty. */
export function checkedJsonBytes(value: unknown): Uint8Array {
  return encoder.encode(checkedJsonText(value));
}

/** Like {@link jsonText}, but rejects a value that JSON would empty. */
export function checkedJsonText(value: unknown): string {
  const written = jsonText(value);
  const loss = findLoss(value);
  if (loss === undefined) return written;
  const path = `value${loss.path}`;
  const message = `${shortened(path, quotedMax)} is ${loss.what}, which JSON cannot hold: pass ${loss.remedy}`;
  throw new QuorateError('unsupported-value', message, { details: { path } });
}

/** @throws QuorateError `unsupported-value` */
export function jsonBytes(value: unknown): Uint8Array {
  return encoder.encode(jsonText(value));
}

/** @throws QuorateError `unsupported-value` */
export function jsonText(value: unknown): string {
  let written: string | undefined;
  let cause: unknown;
  try {
    written = stringifyJson(value);
  } catch (error) {
    cause = error;
  }
  if (written !== undefined) return written;
  throw new QuorateError(
    'unsupported-value',
    `cannot store this ${typeof value} as JSON${cause instanceof Error ? `: ${cause.message}` : ''}`,
    { cause },
  );
}

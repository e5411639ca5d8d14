/** A record's bytes: a line of JSON, optionally followed by a newline and a binary body. */

import { ByteSlab } from '../../base/byte-slab.ts';
import { stringifyJson } from '../../base/json.ts';
import { isolate } from '../../base/prototypes.ts';
import { packedBytesMax } from '../../storage/byte-blocks.ts';

const newline = 10;
const encoder = new TextEncoder();
const decoder = new TextDecoder();
const slab = new ByteSlab();
/** Saves allocating a buffer for each small record. */
const scratch = new Uint8Array(4 * packedBytesMax);

type Body = Uint8Array | readonly (Uint8Array | undefined)[];

/** @param body the bytes, or their parts */
export function encodeRecord(value: unknown, body?: Body): Uint8Array {
  const bytes = encodeBorrowed(value, body);
  return bytes.length > packedBytesMax ? bytes : slab.copy(bytes);
}

/** Like {@link encodeRecord}, but a result of up to `packedBytesMax` is valid only until the next call. */
export function encodeBorrowed(value: unknown, body?: Body): Uint8Array {
  const json = stringifyJson(value);
  const line =
    3 * json.length <= scratch.length
      ? scratch.subarray(0, encoder.encodeInto(json, scratch).written)
      : encoder.encode(json);
  if (body === undefined) return line.length > packedBytesMax ? line.slice() : line;
  const parts = ArrayBuffer.isView(body) ? [body] : body;
  let offset = line.length + 1;
  const length = parts.reduce((sum, part) => sum + (part?.length ?? 0), offset);
  const bytes = length > packedBytesMax ? new Uint8Array(length) : scratch.subarray(0, length);
  if (length > packedBytesMax) bytes.set(line);
  bytes[line.length] = newline;
  for (const part of parts) {
    if (part === undefined) continue;
    bytes.set(part, offset);
    offset += part.length;
  }
  return bytes;
}

/** Operators can write anything with etcd's tools: a line that is not JSON is returned as a string. */
export function decodeRecord(bytes: Uint8Array): { value: unknown; body: Uint8Array | undefined } {
  const end = bytes.indexOf(newline);
  const line = decoder.decode(end < 0 ? bytes : bytes.subarray(0, end));
  const body = end < 0 ? undefined : bytes.subarray(end + 1);
  try {
    return { value: isolate(JSON.parse(line)), body };
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    return { value: line, body };
  }
}

/**
 * The checksum of a stored record: XXH32 of the value, combined with FNV-1a of the key. It detects any
 * corruption within one word, and misses other corruption with probability 2^-32.
 */
import { xxhash32 } from './xxhash32.ts';

/** The size of the checksum that follows each value. */
export const sumBytes = 4;

const fnvOffset = 0x811c9dc5 | 0;
const fnvPrime = 0x01000193;

/** A byte range in a buffer. */
export interface Span {
  readonly bytes: Uint8Array;
  readonly from: number;
  readonly end: number;
}

/** The checksum of a record whose value is `view[from … end − 1]`. */
export function recordSum(key: Span, view: DataView, from: number, end: number): number {
  return (keyHash(key.bytes, key.from, key.end) ^ xxhash32(view, from, end)) >>> 0;
}

function keyHash(bytes: Uint8Array, from: number, end: number): number {
  let hash = fnvOffset;
  for (let at = from; at < end; at++) hash = Math.imul(hash ^ bytes[at]!, fnvPrime);
  return hash;
}

/**
 * A key that stays in memory. A short `Uint8Array` is three objects and over 200 bytes of the host's
 * heap, so short keys are kept as Latin-1 strings. The bytes of longer arrays are outside the heap.
 */
import { compareBytes } from '../base/compare-bytes.ts';
import { latin1Bytes } from '../base/latin1.ts';

export type CompactKey = string | Uint8Array;

export const textBytesMax = 128;

/** Keeps no reference to `key`. */
export function compactKey(key: Uint8Array): CompactKey {
  return key.length <= textBytesMax ? String.fromCharCode(...key) : new Uint8Array(key);
}

/** Do not modify the result. */
export function bytesOf(key: CompactKey): Uint8Array {
  return typeof key === 'string' ? latin1Bytes(key) : key;
}

/** Like `compareBytes`. */
export function compareCompact(a: CompactKey, b: Uint8Array): number {
  if (typeof a !== 'string') return compareBytes(a, b);
  const shared = Math.min(a.length, b.length);
  for (let at = 0; at < shared; at++) {
    const difference = a.charCodeAt(at) - b[at]!;
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
}

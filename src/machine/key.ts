/**
 * The total order of collection keys: booleans, numbers, bigints, strings (by code unit), bytes,
 * then lists, where a prefix sorts first. Collections iterate in this order in memory and on disk,
 * so all replicas agree.
 *
 * `key-bytes.ts` has the order-preserving encoding for disk.
 */
import { QuorateError } from '../base/errors.ts';

/** A collection key. Keys are compared by value, not by identity. */
export type Key = string | number | bigint | boolean | Uint8Array | readonly Key[];

/** The maximum nesting depth of array keys. */
export const keyDepthMax = 8;

/** Returns a negative number if `a` sorts first, a positive one if `b` does, or 0. */
export function compareKeys(a: Key, b: Key): number {
  // NaN cannot be stored, but a lookup may pass it. It must equal no key.
  if (typeof a === typeof b && typeof a !== 'object') return a === b ? 0 : a < b ? -1 : 1;
  const rank = rankOf(a) - rankOf(b);
  if (rank !== 0) return rank;
  const [left, right] = [a as readonly Key[] | Uint8Array, b as readonly Key[] | Uint8Array];
  const length = Math.min(left.length, right.length);
  for (let i = 0; i < length; i++) {
    const order = compareKeys(left[i]!, right[i]!);
    if (order !== 0) return order;
  }
  return left.length - right.length;
}

function rankOf(key: Key): number {
  switch (typeof key) {
    case 'boolean':
      return 0;
    case 'number':
      return 1;
    case 'bigint':
      return 2;
    case 'string':
      return 3;
    default:
      return key instanceof Uint8Array ? 4 : 5;
  }
}

/**
 * Prepares a key for storage in a collection, copying anything mutable.
 * @throws QuorateError `unsupported-value` for an invalid key
 */
export function freezeKey(key: Key, depth = 0): Key {
  switch (typeof key) {
    case 'string':
    case 'bigint':
    case 'boolean':
      return key;
    case 'number':
      if (Number.isNaN(key)) throw new QuorateError('unsupported-value', 'NaN is no key');
      // −0 and 0 are the same key.
      return key === 0 ? 0 : key;
    case 'object':
      if (key instanceof Uint8Array) return new Uint8Array(key);
      if (Array.isArray(key) && depth < keyDepthMax) {
        return Object.freeze(key.map((part: Key) => freezeKey(part, depth + 1)));
      }
  }
  throw new QuorateError(
    'unsupported-value',
    'a key is a string, number, bigint, boolean, bytes, or a list of these',
  );
}

/** Prepares a frozen key for a reader. */
export function thawKey(key: Key): Key {
  if (typeof key !== 'object') return key;
  return key instanceof Uint8Array ? new Uint8Array(key) : Object.freeze(key.map(thawKey));
}

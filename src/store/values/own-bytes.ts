/** Copies the bytes that pass between the store and an application's format. */
import { QuorateError } from '../../base/errors.ts';

/**
 * Also accepts the other containers of bytes that `encode` may return in plain JavaScript.
 * @throws QuorateError `unsupported-value`
 */
export function ownBytes(given: unknown): Uint8Array {
  // A `Buffer` stays one, because `decode` may get it back. Unlike its own `slice`, this one copies.
  if (Buffer.isBuffer(given)) return Uint8Array.prototype.slice.call(given);
  if (given instanceof Uint8Array) return new Uint8Array(given);
  // Use the tag, because `instanceof` fails for objects of another realm, as in Jest.
  const type = Object.prototype.toString.call(given).slice('[object '.length, -1);
  if (type === 'ArrayBuffer' || type === 'SharedArrayBuffer')
    return new Uint8Array(given as ArrayBuffer).slice();
  if (type === 'DataView') {
    const { buffer, byteOffset, byteLength } = given as DataView;
    return new Uint8Array(buffer, byteOffset, byteLength).slice();
  }
  if (type === 'Uint8Array') return new Uint8Array(given as Uint8Array);
  throw new QuorateError(
    'unsupported-value',
    `the format's encode() returned a value of type ${type} instead of a Uint8Array: convert text with TextEncoder, or use json()`,
  );
}

/** Returns other subclasses than `Buffer` as they are, because a copy would not equal them. */
export function sameKindCopy(given: Uint8Array): Uint8Array {
  return Buffer.isBuffer(given) || given.constructor === Uint8Array ? ownBytes(given) : given;
}

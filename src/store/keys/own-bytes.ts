/** Copies the bytes that pass between the store and an application's format. */
import { QuorateError } from '../../base/errors.ts';
import { has } from '../../base/prototypes.ts';

/**
 * Also accepts the other containers of bytes that `encode` may return in plain JavaScript.
 * @throws QuorateError `unsupported-value`
 */
export function ownBytes(given: unknown): Uint8Array {
  // A `Buffer` stays one, because `decode` may get it back. Unlike its own `slice`, this one copies.
  if (Buffer.isBuffer(given)) return Uint8Array.prototype.slice.call(given);
  if (given instanceof Uint8Array) return new Uint8Array(given);
  if (given === '') return new Uint8Array(0);
  // Use the tag, because `instanceof` fails for objects of another realm, as in Jest.
  const type = Object.prototype.toString.call(given).slice('[object '.length, -1);
  if (type === 'ArrayBuffer' || type === 'SharedArrayBuffer')
    return new Uint8Array(given as ArrayBuffer).slice();
  if (typeof given === 'object' && given !== null && has(given, 'length'))
    return new Uint8Array(given as ArrayLike<number>);
  if (ArrayBuffer.isView(given))
    return new Uint8Array(given.buffer, given.byteOffset, given.byteLength).slice();
  throw new QuorateError(
    'unsupported-value',
    `the format's encode() returned ${given === null ? 'null' : typeof given} instead of a Uint8Array: convert text with TextEncoder, or use json()`,
  );
}

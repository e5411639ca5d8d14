/** Prepares values for structured cloning, which drops the class and the properties of an error. */

import { type ErrorCode, QuorateError } from '../../../base/errors.ts';
import { has } from '../../../base/prototypes.ts';

/** Contains a space, so that no forwarded HTTP header has this name. */
const errorTag = 'packed error';

const movableBytes = new WeakSet<object>();

/** Marks bytes that the sender no longer needs. As a message's `bytes`, they cross without a copy. */
export function movable(bytes: Uint8Array<ArrayBuffer>): Uint8Array {
  movableBytes.add(bytes);
  return bytes;
}

/** The buffers to move with a value, if any. */
export function movedWith(value: unknown): ArrayBuffer[] | undefined {
  const bytes = (value as { bytes?: Uint8Array<ArrayBuffer> } | undefined)?.bytes;
  return bytes !== undefined && movableBytes.has(bytes) ? [bytes.buffer] : undefined;
}

/** Copies a value. Functions and circular references become text. */
export function pack(value: unknown, parents: unknown[] = []): unknown {
  if (typeof value === 'function' || typeof value === 'symbol') return String(value);
  if (typeof value !== 'object' || value === null) return value;
  // Cloning a view would copy the whole buffer behind it.
  if (value instanceof Uint8Array) {
    return value.byteLength === value.buffer.byteLength ? value : new Uint8Array(value);
  }
  if (ArrayBuffer.isView(value) || value instanceof Date) return value;
  if (parents.includes(value)) return '[Circular]';
  parents.push(value);
  const copy = shallowCopy(value);
  replaceValues(copy, (each) => pack(each, parents));
  parents.pop();
  return copy;
}

/** Restores the errors in a packed value. It changes the value, which must be the receiver's own. */
export function unpack(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (ArrayBuffer.isView(value) || value instanceof Date) return value;
  replaceValues(value, unpack);
  if (!has(value, errorTag)) return value;
  const { [errorTag]: isOurs, message, cause, ...fields } = value as Record<string, unknown>;
  const options = cause === undefined ? {} : { cause };
  const { code } = fields;
  const error = isOurs
    ? new QuorateError(code as ErrorCode, String(message), options)
    : new Error(String(message), options);
  return Object.assign(error, fields);
}

function fieldsOf(error: Error): object {
  const { name, message, stack, cause } = error;
  return { ...error, [errorTag]: error instanceof QuorateError, name, message, stack, cause };
}

function shallowCopy(value: object): object {
  if (Array.isArray(value)) return value.slice();
  return value instanceof Error ? fieldsOf(value) : { ...value };
}

function replaceValues(value: object, replace: (each: unknown) => unknown): void {
  const fields = value as Record<string, unknown>;
  if (Array.isArray(value))
    for (let at = 0; at < value.length; at++) value[at] = replace(value[at]);
  else for (const name of Object.keys(fields)) fields[name] = replace(fields[name]);
}

/** Prepares values for structured cloning, which drops the class and the properties of an error. */

import { type ErrorCode, QuorateError } from '../../base/errors.ts';
import { has } from '../../base/prototypes.ts';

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
  const copy = mapValues(value instanceof Error ? fieldsOf(value) : value, (each) =>
    pack(each, parents),
  );
  parents.pop();
  return copy;
}

/** Restores the errors in a packed value. */
export function unpack(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (ArrayBuffer.isView(value) || value instanceof Date) return value;
  const copy = mapValues(value, unpack);
  if (!has(copy, errorTag)) return copy;
  const { [errorTag]: isOurs, message, cause, ...fields } = copy as Record<string, unknown>;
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

function mapValues(value: object, map: (each: unknown) => unknown): object {
  if (Array.isArray(value)) return value.map((each) => map(each));
  return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, map(each)]));
}

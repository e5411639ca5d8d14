/** Converts the results and errors of commands for their callers. */

import { QuorateError } from '../base/errors.ts';
import { has } from '../base/prototypes.ts';
import { Refusal } from './refusal.ts';
import { decodeValue } from './value-reader.ts';
import { encodeValue } from './value-writer.ts';

/** Returns a serializable copy of a result that shares nothing with the state. */
export function ownValue(value: unknown): unknown {
  if (typeof value === 'object') return value === null ? null : decodeValue(encodeValue(value));
  if (typeof value === 'function' || typeof value === 'symbol') encodeValue(value);
  return value;
}

/**
 * Converts what a command threw into the error that its caller receives. Applications send a `Refusal` to
 * their clients, so a bug must not become one.
 */
export function refusalFrom(error: unknown, isStrict = true): Refusal | QuorateError {
  if (error instanceof Refusal || error instanceof QuorateError) return error;
  // The stack limit differs between hosts, so continuing could make replicas diverge.
  if (error instanceof RangeError && /call stack/i.test(error.message)) throw error;
  if (!(error instanceof Error)) return new QuorateError('command-failed', String(error));
  const code = has(error, 'code') ? error.code : undefined;
  const isDeliberate = typeof code === 'string' && !(isStrict && code.startsWith('ERR_'));
  // The cause's stack shows the line that threw.
  return isDeliberate
    ? new Refusal(code, error.message, { cause: error })
    : new QuorateError('command-failed', error.message, { cause: error });
}

/** Detects an asynchronous result, which commands must not return. */
export function isThenable(value: unknown): value is PromiseLike<unknown> {
  if (typeof value !== 'object' || value === null) return false;
  return typeof (value as { then?: unknown }).then === 'function';
}

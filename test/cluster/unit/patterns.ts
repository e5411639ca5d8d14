/** Compares errors and log lines as text, and times within a range. */
import { expect } from 'vitest';
import { type ErrorCode, QuorateError } from '../../../src/base/errors.ts';

/** Matches text that starts with the pattern, in which `…` stands for anything. */
export function like(pattern: string): unknown {
  const escaped = pattern.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&');
  return expect.stringMatching(`^${escaped.replaceAll('…', '.*')}`);
}

/** Matches a number in this range, for whatever depends on a polling interval. */
export function between(min: number, max: number): unknown {
  return expect.toSatisfy((value) => value >= min && value <= max, `between ${min} and ${max}`);
}

/** Matches a time that a poll may have delayed. What is due at once waits for none. */
export function soonAfter(dueMs: number, lateMsMax = 200): unknown {
  return dueMs === 0 ? 0 : between(dueMs, dueMs + lateMsMax);
}

export function withFields(text: string, fields: object): string {
  const shown = Object.entries(fields)
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => ` ${name}=${value instanceof Error ? value.message : value}`);
  return text + shown.join('');
}

/** An error as `code: message detail=value cause=message`. */
export function textOf(error: unknown): string {
  if (error instanceof QuorateError)
    return withFields(`${error.code}: ${error.message}`, { ...error.details, cause: error.cause });
  return error instanceof Error ? error.message : String(error);
}

/** Checks the {@link textOf} a rejection or an exception. */
export async function fails(
  work: Promise<unknown> | (() => unknown),
  pattern: string,
): Promise<void> {
  const promise = typeof work === 'function' ? Promise.resolve().then(work) : work;
  expect(await promise.then(() => 'no error', textOf)).toEqual(like(pattern));
}

/** A response that rejects with this code, and the message `no`. */
export function rejecting(code: ErrorCode, cause?: unknown): () => Promise<never> {
  return () => Promise.reject(new QuorateError(code, 'no', { cause }));
}

/**
 * Distinguishes a command's rejection, which every replica computes identically, from a failure of
 * this member. Recording a local failure as the command's outcome would skip a write that the other
 * members applied.
 */
import { AssertionError } from '../../base/assert.ts';
import { clipText } from '../../base/clip-text.ts';
import { type ErrorCode, QuorateError } from '../../base/errors.ts';
import type { WireError } from './protocol.ts';

const localCodes: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'closing',
  'disk-failed',
  'disk-full',
  'disk-sync-failed',
  'file-not-found',
  'file-too-large',
  'format-too-new',
  'machine-failed',
  'member-failed',
  'permission-denied',
  'short-write',
  'store-damaged',
  'too-many-files',
  'unsupported-platform',
  'version-mismatch',
]);

/**
 * Error messages are clipped to this length, because they quote keys, which can be megabytes long.
 */
export const messageLengthMax = 1_000;

export function isRejection(error: unknown): error is QuorateError {
  return error instanceof QuorateError && !localCodes.has(error.code);
}

/**
 * Whether an exception indicates a bug in a store operation, which every replica hits alike.
 * Release 0.3 turned every exception into an outcome, so its logs may hold such entries. A
 * `RangeError` (out of memory or stack) does not count, because it can differ between replicas.
 */
export function isRuleBug(error: unknown): boolean {
  return error instanceof TypeError || error instanceof AssertionError;
}

export function wireError(
  { code, message, details }: Pick<QuorateError, 'code' | 'message' | 'details'>,
  lengthMax = messageLengthMax,
): WireError {
  return { code, message: clipText(message, lengthMax), details };
}

export const unexpectedFailure: WireError = {
  code: 'peer-failed',
  message: "a store operation failed unexpectedly: see the member's log",
};

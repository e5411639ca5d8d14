/** Recognizes Quorate's errors among anything that was thrown. */
import { type ErrorCode, QuorateError } from './errors.ts';

/** A handler can throw anything, and `instanceof` itself throws for a revoked Proxy. */
export function isQuorateError(error: unknown): error is QuorateError {
  try {
    return error instanceof QuorateError;
  } catch {
    return false;
  }
}

export function hasCode(error: unknown, code: ErrorCode): error is QuorateError {
  return isQuorateError(error) && error.code === code;
}

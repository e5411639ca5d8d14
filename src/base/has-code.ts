/** Recognizes Quorate's errors among anything that was thrown. */
import { type ErrorCode, errorMark, type QuorateError } from './errors.ts';

/** A handler can throw anything, and `in` itself throws for a revoked Proxy. */
export function isQuorateError(error: unknown): error is QuorateError {
  try {
    return errorMark in Object(error);
  } catch {
    return false;
  }
}

export function hasCode(error: unknown, code: ErrorCode): error is QuorateError {
  return isQuorateError(error) && error.code === code;
}

/** Stands in for a result that could not be stored. Code that only awaits or returns it goes on, and code that uses it fails. */
import { type ErrorCode, QuorateError } from '../../base/errors.ts';

let isStoring = false;

/** @param onRead called with the error that a use is about to throw */
export function unreadable(
  code: ErrorCode,
  message: string,
  onRead?: (error: Error) => void,
): object {
  const fail = (): never => {
    const error = new QuorateError(code, message);
    if (!isStoring) onRead?.(error);
    throw error;
  };
  // Resolving a promise looks for `then`.
  const get = (_: object, name: string | symbol) => (name === 'then' ? undefined : fail());
  return new Proxy({}, { get, has: fail, ownKeys: fail, getOwnPropertyDescriptor: fail });
}

/** Encodes what a handler has returned. Meeting an unreadable value there is no use of it, although it throws. */
export function whileStoring<Result>(encode: () => Result): Result {
  isStoring = true;
  try {
    return encode();
  } finally {
    isStoring = false;
  }
}

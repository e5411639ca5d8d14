/** Recognizes the error of a call whose signal has fired. */
import { hasCode } from '../base/has-code.ts';

/** True for the store's calls, and for those of Node and `fetch`. */
export function isAbort(error: unknown): boolean {
  return hasCode(error, 'aborted') || Object(error).name === 'AbortError';
}

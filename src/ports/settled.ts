/** Turns a port's callback into a promise. */
import { hasCode } from '../base/has-code.ts';
import { isError } from '../base/type-checks.ts';
import type { Answer } from './callbacks.ts';

export function settled<T>(start: (answer: Answer<T>) => void): Promise<T> {
  return new Promise((resolve, reject) => {
    start((answer) => (isError(answer) ? reject(answer) : resolve(answer)));
  });
}

/** Like {@link settled}, for a disk operation. Resolves with undefined if the file does not exist. */
export function unlessMissing<T>(start: (answer: Answer<T>) => void): Promise<T | undefined> {
  return settled(start).catch((error: unknown) => {
    if (hasCode(error, 'file-not-found')) return undefined;
    throw error;
  });
}

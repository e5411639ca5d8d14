/** Turns a port's callback into a promise. */
import { QuorateError } from '../base/errors.ts';
import type { Answer } from './callbacks.ts';

export function settled<T>(start: (answer: Answer<T>) => void): Promise<T> {
  return new Promise((resolve, reject) => {
    start((answer) => (answer instanceof QuorateError ? reject(answer) : resolve(answer)));
  });
}

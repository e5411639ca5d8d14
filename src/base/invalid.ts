/** Creates the error for invalid settings. */
import { QuorateError } from './errors.ts';

export function invalid(message: string): QuorateError {
  return new QuorateError('invalid-config', message);
}

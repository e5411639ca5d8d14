/** What settings are refused with. */
import { QuorateError } from '../base/errors.ts';

export function invalid(message: string): QuorateError {
  return new QuorateError('invalid-config', message);
}

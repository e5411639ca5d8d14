/** The options that all adapters share. */
import { checkNumber } from '../check-number.ts';
import type { CallOptions } from '../runtime/options.ts';

/** @throws QuorateError `invalid-config` */
export function callOptionsOf({ timeoutMs }: Pick<CallOptions, 'timeoutMs'>): CallOptions {
  checkNumber('timeoutMs', timeoutMs, { min: 1 });
  return { timeoutMs };
}

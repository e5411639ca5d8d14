/** The options that all adapters share. */

import { checkNumber } from '../base/check-number.ts';
import { type OptionTable, readOptions } from '../base/known-options.ts';
import type { CallOptions } from '../store/runtime/options.ts';

/** @throws QuorateError `invalid-config` */
export function callOptionsOf({ timeoutMs }: Pick<CallOptions, 'timeoutMs'>): CallOptions {
  checkNumber('timeoutMs', timeoutMs, { min: 1 });
  return { timeoutMs };
}

/** For options that are passed on to a library. Those that we do not know are left to it. */
export function readOwnOptions<Options>(given: Options, own: OptionTable): Options {
  const others = Object.fromEntries(Object.keys(given ?? {}).map((name) => [name, true]));
  return readOptions(given, { ...others, ...own });
}

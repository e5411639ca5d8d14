/** The options that all adapters share. */

import { checkNumber } from '../base/check-number.ts';
import { wrongValue } from '../base/known-options.ts';
import { warnOnce } from '../base/warnings.ts';
import type { CallOptions } from '../store/runtime/options.ts';
import type { Store } from '../store/store.ts';

/** Earlier releases ignored the option, so a value such as `'false'` only warns, unless the store is strict. */
export function checkFlag(name: string, value: unknown, store: Store): void {
  if (typeof (value ?? false) === 'boolean') return;
  const error = wrongValue(name, value, 'true or false');
  if (store?.core?.isStrict) throw error;
  warnOnce(`an option is ignored, because ${error.message}`);
}

/** @throws QuorateError `invalid-config` */
export function callOptionsOf({ timeoutMs }: Pick<CallOptions, 'timeoutMs'>): CallOptions {
  checkNumber('timeoutMs', timeoutMs, { min: 1 });
  return { timeoutMs };
}

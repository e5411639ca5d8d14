/** The options that the local calls share. */

import { durationMsMax } from '../../base/check-number.ts';
import { wrongValue } from '../../base/known-options.ts';

export const bytesMaxDefault = 32 * 2 ** 20;

/** @throws QuorateError `invalid-config` if one of these numbers is missing */
export function checkGiven(required: Readonly<Record<string, number>>): void {
  for (const [name, value] of Object.entries(required))
    if (value === undefined) throw wrongValue(name, value, 'a number');
}

/** @throws QuorateError `invalid-config` */
export function checkStaleMs(staleMs: number): void {
  if (typeof staleMs === 'number' && staleMs >= 0 && staleMs <= durationMsMax) return;
  const wanted =
    'the longest that a change may stay unseen: a finite number of milliseconds, or 0 for no local copy';
  throw wrongValue('staleMs', staleMs, wanted);
}

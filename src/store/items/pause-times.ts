/** Reads how long a sleep or wait lasts. Each function throws `invalid-config`. */

import { checkNumber, durationMsMax, wireDuration } from '../../base/check-number.ts';
import { readOptions, wrongValue } from '../../base/known-options.ts';

export function sleepMsOf(durationMs: number): number {
  if (typeof durationMs !== 'number' || Number.isNaN(durationMs))
    throw wrongValue('durationMs', durationMs, 'a number');
  // A duration computed from a date is negative when the handler is replayed after that date.
  return wireDuration(Math.max(0, durationMs));
}

/** Accepts strings too, because a date that a step returned comes back from JSON as a string. */
export function timeMsOf(date: Date | string | number): number {
  const isDate = /^\[object (Date|String|Number)]$/.test(Object.prototype.toString.call(date));
  const timeMs = isDate ? new Date(date).getTime() : Number.NaN;
  if (Number.isNaN(timeMs)) throw wrongValue('date', date, 'a valid Date, ISO string or timestamp');
  return timeMs;
}

export function waitMsOf(options: { readonly timeoutMs?: number }): number | undefined {
  options = readOptions(options, { timeoutMs: 'number' });
  const { timeoutMs } = options;
  checkNumber('timeoutMs', timeoutMs, { min: Number.NEGATIVE_INFINITY });
  return timeoutMs === undefined ? undefined : sleepMsOf(timeoutMs);
}

export function postponeMsOf(delayMs: number): number {
  checkNumber('delayMs', delayMs ?? Number.NaN, { max: durationMsMax });
  return Math.max(1, wireDuration(delayMs));
}

/** Validates numeric options early. An invalid one could otherwise surface as a call that hangs. */

import { wrongValue } from './known-options.ts';

/** The longest duration: 100 years. It stands for Infinity, which JSON lacks. */
export const durationMsMax = 100 * 365 * 86_400_000;

/**
 * Accepts undefined, for which the caller uses a default.
 * @throws QuorateError `invalid-config`, naming the invalid option
 */
export function checkNumber(
  name: string,
  value: number | undefined,
  {
    min = 0,
    max = Number.POSITIVE_INFINITY,
  }: { readonly min?: number; readonly max?: number } = {},
): void {
  if (value === undefined) return;
  if (typeof value === 'number' && value >= min && value <= max) return;
  const bounds = [
    ...(min === Number.NEGATIVE_INFINITY ? [] : [`${min} or more`]),
    ...(max === Number.POSITIVE_INFINITY ? [] : [`${max} at most`]),
  ];
  throw wrongValue(name, value, ['a number', ...bounds].join(', '));
}

/** Undefined is accepted. @throws QuorateError `invalid-config` */
export function checkInteger(
  name: string,
  value: number | undefined,
  min: number,
  max = Number.MAX_SAFE_INTEGER,
): void {
  if (value === undefined || (Number.isInteger(value) && value >= min && value <= max)) return;
  throw wrongValue(
    name,
    value,
    `an integer from ${min}${max === Number.MAX_SAFE_INTEGER ? '' : ` to ${max}`}`,
  );
}

/** Rounds a duration up and caps it, because commands carry integers and JSON has no Infinity. */
export const wireDuration = (ms: number): number => Math.min(Math.ceil(ms), durationMsMax);
export const wireCount = (count: number): number =>
  Math.min(Math.ceil(count), Number.MAX_SAFE_INTEGER);

/**
 * Rounds a TTL up to whole seconds, as etcd's leases need, so that it is the same on every backend.
 */
export function wholeSeconds(ms: number | undefined): number | undefined {
  return ms === undefined ? undefined : Math.max(1, Math.ceil(ms / 1000)) * 1000;
}

/** Undoes {@link wireCount}. */
export function countOfWire(count: number): number {
  return count === Number.MAX_SAFE_INTEGER ? Number.POSITIVE_INFINITY : count;
}

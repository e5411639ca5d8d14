/** Numbers that users give: a wrong one would show much later, as a call that never ends. */
import { wrongValue } from '../base/known-options.ts';

/**
 * Undefined is right: a default takes its place.
 * @throws QuorateError `invalid-config`, with the name of what is wrong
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

/** Longer than anything that is meant to end: a hundred years. */
export const durationMsMax = 100 * 365 * 86_400_000;

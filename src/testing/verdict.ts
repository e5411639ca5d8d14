/** Tells a failure from a pass, in what `check` returns and in what `workload` throws. */
import { hasCode } from '../base/has-code.ts';
import { brief } from '../platform/virtual/source-line.ts';

/** The engine's own messages. An application may throw other `TypeError`s on purpose, as `fetch()` does. */
const slips =
  /^Cannot (read|set|destructure|convert|mix|use 'in')|is not (a function|a constructor|(async )?iterable)|^Assignment to constant/;

/** Whether a workload's error is a mistake in the program, and not the rejection of a request. */
export function isBug(error: unknown): boolean {
  if (!Error.isError(error)) return false;
  if (error.name === 'TypeError') return slips.test(error.message);
  return /^(Reference|Assertion)Error$/.test(error.name) || hasCode(error, 'invalid-config');
}

/** Describes the failure, if any. Only `true` passes, so that a forgotten `return` cannot hide a bug. */
export function complaintOf(verdict: unknown): string | undefined {
  if (verdict === true) return undefined;
  if (typeof verdict === 'string' && verdict !== '') return verdict;
  if (verdict === undefined)
    return 'check() returned nothing: if it only asserts, end it with `return true`';
  const advice = verdict === false || Error.isError(verdict) ? '' : ', and only true passes';
  return `check() returned ${brief(verdict)}${advice}`;
}

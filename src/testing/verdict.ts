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

/** Describes the failure, if any. A check that only asserts returns undefined, so that is a pass. */
export async function complaintOf(returned: unknown): Promise<string | undefined> {
  const verdict = await returned;
  if (typeof verdict === 'string') return verdict || undefined;
  // It may be `map()` instead of `every()`.
  if (Array.isArray(verdict)) return (await Promise.all(verdict.map(complaintOf))).find(Boolean);
  const hasFailed = Error.isError(verdict) || (verdict != null && !verdict);
  return hasFailed ? `check() returned ${brief(verdict)}` : undefined;
}

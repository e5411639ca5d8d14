/**
 * The calls that a handler may leave open when it returns, because another call has failed:
 *
 *     try {
 *       await Promise.all(items.map(async (item) => { await reserve(item); await label(item); }));
 *     } catch {                          // tea has failed, while coffee is being reserved
 *       await run.step('apologize', …);  // coffee goes on to its label
 *       return 'declined';               // which may stay open
 *     }
 *
 * Nothing shows which async function has made a later call. So until only one call is open again, any awaited
 * call may be a continuation, except one that the handler has made on its way from its last outcome to its return.
 */
import type { Call } from './branch.ts';

/** Call it when a call returns, while it is still open. */
export function noteReturn({ branch, returnedAt }: Call, hasFailed: boolean): void {
  if (branch.open.size <= 1) branch.failedAt = undefined;
  else if (hasFailed) branch.failedAt = returnedAt;
}

/** @param returned how many of the run's calls have returned */
export function mayBeLeft(
  call: Call,
  returned: number,
  isAwaited: (call: Call) => boolean,
): boolean {
  const { beganAt, branch } = call;
  const { failedAt = -1, group } = branch;
  const mayContinue = failedAt >= 0 && (beganAt === failedAt || beganAt < returned);
  if (beganAt < failedAt || (mayContinue && isAwaited(call))) return true;
  return group !== undefined && mayBeLeft(group, returned, isAwaited);
}

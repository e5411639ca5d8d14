/**
 * Recognizes a retry that cuts both a step and what may have undone it, such as a charge and its refund.
 * With the same key, the provider would ignore the new charge. Only the operator knows what was undone.
 */
import type { Journal } from './journal.ts';
import { groupsOf, hasSucceeded, isRewound, keyOf, type Step } from './step-record.ts';

/** A step as the handler, or a branch around it, sees it. */
interface Place {
  /** The branch, or empty for the handler. */
  readonly scope: string;
  /** The call of that scope which is, or contains, the step. */
  readonly call: string;
}

function placesOf(step: Step): Place[] {
  const groups = groupsOf(step).map(({ path, parent }) => ({ scope: parent, call: path }));
  return [...groups, { scope: step.branch ?? '', call: keyOf(step) }];
}

/** Whether `cut` has both a step that succeeded before a caught failure, and one that ran after it. */
export function cutsCompensation(
  steps: readonly Step[],
  cut: readonly Step[],
  { caught = 0, reruns = [] }: Journal,
): boolean {
  const succeeded = cut.filter(hasSucceeded);
  const lastCalls = lastCallsByScope(cut);
  const uncaught = new Set(reruns);
  const failedCalls = new Set<string>();
  // The handler can also have caught what a branch threw by itself, which has no record.
  let latestCatch = caught > 0 && (lastCalls.get('')?.order ?? 0) > caught ? caught : 0;
  for (const step of steps) {
    const { failure, order, stoppedBy, branch } = step;
    if (failure === undefined || order === undefined || stoppedBy !== undefined) continue;
    if (branch === undefined ? order > caught : uncaught.has(order)) continue;
    for (const { scope, call } of placesOf(step)) {
      const last = lastCalls.get(scope);
      if (last === undefined || last.order <= order || last.call === call) continue;
      latestCatch = Math.max(latestCatch, order);
      failedCalls.add(call);
    }
  }
  // A map throws only once all of its branches have ended.
  const isBefore = (step: Step): boolean =>
    (step.order ?? Number.POSITIVE_INFINITY) <= latestCatch ||
    placesOf(step).some(({ call }) => failedCalls.has(call));
  return (
    succeeded.some(isBefore) ||
    succeededBeside(steps, succeeded, caught, lastCalls.get('')?.order ?? 0)
  );
}

/** In `Promise.allSettled`, a step can succeed after its sibling has failed, and before the handler goes on. */
function succeededBeside(
  steps: readonly Step[],
  succeeded: readonly Step[],
  caught: number,
  lastOrder: number,
): boolean {
  const failed = steps.find(({ order }) => order === caught);
  if (failed?.beside === undefined) return false;
  return succeeded.some(
    ({ beside, startedMs, order = lastOrder }) =>
      beside !== undefined && startedMs <= failed.endedMs! && order < lastOrder,
  );
}

/** For each scope, the call in which its latest step ran. A step that has not ended counts as the latest. */
function lastCallsByScope(steps: readonly Step[]): Map<string, { call: string; order: number }> {
  const last = new Map<string, { call: string; order: number }>();
  for (const step of steps) {
    const hasRun = step.stoppedBy === undefined && step.lostIn === undefined && !isRewound(step);
    if (step.kind !== 'step' || !hasRun) continue;
    const { order = Number.POSITIVE_INFINITY } = step;
    for (const { scope, call } of placesOf(step))
      if (order > (last.get(scope)?.order ?? 0)) last.set(scope, { call, order });
  }
  return last;
}

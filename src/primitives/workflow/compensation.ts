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

/** The call in which a scope's latest step ran, and that step's `order`. */
interface LastCall {
  readonly call: string;
  readonly order: number;
}

function placesOf(step: Step): Place[] {
  const groups = groupsOf(step).map(({ path, parent }) => ({ scope: parent, call: path }));
  return [...groups, { scope: step.branch ?? '', call: keyOf(step) }];
}

/** Whether `cut` has both a step that succeeded before a caught failure, and one that ran after it. */
export function cutsCompensation(
  steps: readonly Step[],
  cut: readonly Step[],
  journal: Journal,
): boolean {
  const { caught = 0 } = journal;
  const succeeded = cut.filter(hasSucceeded);
  const lastCalls = lastCallsByScope(cut);
  const lastOrder = lastCalls.get('')?.order ?? 0;
  const followed = followedFailures(caughtFailures(steps, journal), lastCalls);
  // The handler can also have caught what a branch threw by itself, which has no record.
  const latestCatch = Math.max(followed.order, lastOrder > caught ? caught : 0);
  const endedBefore = ({ order }: Step): boolean => order !== undefined && order <= latestCatch;
  // A map throws only once all of its branches have ended.
  const isInFailedCall = (step: Step): boolean =>
    placesOf(step).some(({ call }) => followed.calls.has(call));
  return (
    succeeded.some(endedBefore) ||
    succeeded.some(isInFailedCall) ||
    succeededBeside(steps, succeeded, caught, lastOrder)
  );
}

/** The failed steps whose error the handler, or their branch, has caught. */
function caughtFailures(steps: readonly Step[], { caught = 0, reruns = [] }: Journal): Step[] {
  const uncaughtInBranches = new Set(reruns);
  return steps.filter(({ failure, order, stoppedBy, branch }) => {
    const hasThrown = failure !== undefined && order !== undefined && stoppedBy === undefined;
    if (!hasThrown) return false;
    return branch === undefined ? order <= caught : !uncaughtInBranches.has(order);
  });
}

/** Of the failures after which a scope ran a step in another call: the latest `order`, and the calls that had them. */
function followedFailures(
  failures: readonly Step[],
  lastCalls: ReadonlyMap<string, LastCall>,
): { readonly order: number; readonly calls: ReadonlySet<string> } {
  const followed = { order: 0, calls: new Set<string>() };
  for (const step of failures) {
    for (const { scope, call } of placesOf(step)) {
      const last = lastCalls.get(scope);
      const wentOn = last !== undefined && last.order > step.order! && last.call !== call;
      if (!wentOn) continue;
      followed.order = Math.max(followed.order, step.order!);
      followed.calls.add(call);
    }
  }
  return followed;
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

/** A step that has not ended counts as the latest. */
function lastCallsByScope(steps: readonly Step[]): Map<string, LastCall> {
  const last = new Map<string, LastCall>();
  for (const step of steps) {
    const hasRun = step.stoppedBy === undefined && step.lostIn === undefined && !isRewound(step);
    if (step.kind !== 'step' || !hasRun) continue;
    const { order = Number.POSITIVE_INFINITY } = step;
    for (const { scope, call } of placesOf(step))
      if (order > (last.get(scope)?.order ?? 0)) last.set(scope, { call, order });
  }
  return last;
}

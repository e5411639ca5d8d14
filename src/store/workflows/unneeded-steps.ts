/**
 * Decides when a step or child that the handler has left behind must end. Otherwise it could ship an
 * order after the handler has refunded it.
 */
import type { Step } from '../../primitives/queue/journal.ts';
import { isPermanent } from '../queues/item-run.ts';
import type { StepCall } from './step-calls.ts';

/** Whether a step that was left behind is between two attempts. */
export function mustStop({ stoppedBy }: StepCall, step: Step | undefined): boolean {
  return stoppedBy !== undefined && step?.retryAtMs !== undefined;
}

/**
 * For an open call of a workflow that is failing: the `order` of the step that made it unneeded, if any.
 * @param thrownAt the `order` of the step whose failure the handler threw, if it did
 * @param caught the `order` of the latest failure after which the handler went on
 */
export function causeToStop(
  { ref, contender, stoppedBy }: StepCall,
  error: unknown,
  thrownAt: number | undefined,
  caught: number,
): number | undefined {
  if (ref.kind !== 'step') return undefined;
  if (stoppedBy !== undefined) return stoppedBy;
  // A retry reruns an uncaught failure and goes on from there, but replays a caught one.
  if ((contender.tracker.rejectedBy(contender) ?? 0) > caught) return undefined;
  // After an ordinary error, a retry may get further and await the loser of a race after all.
  if (thrownAt === undefined)
    return isPermanent(error) ? contender.tracker.outrunBy(contender) : undefined;
  return thrownAt <= caught ? thrownAt : undefined;
}

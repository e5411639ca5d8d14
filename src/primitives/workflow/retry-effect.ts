/** Tells an operator in advance that `retry()` would only replay what a failed item has recorded. */
import { crashMessage, mismatchDetails, timeoutDetails } from '../queue/lifecycle.ts';
import type { RecordItem } from '../queue/queue-state.ts';
import type { RecordLayout } from '../queue/record-layout.ts';
import { planRewind } from './rewind.ts';

/** Retrying a parent retries its failed children. With more than these, some step is assumed to run. */
const childrenMax = 16;

export function retryRunsNoStep(
  layout: RecordLayout,
  item: RecordItem,
  budget = { children: childrenMax },
): boolean {
  if (item.state !== 'failed' || !item.hasSteps || !layout.view.has('rewinding-retries'))
    return false;
  // A step that a crash or a timeout cut off has no record, nor has a plain queue's step that threw.
  if (item.error === crashMessage || item.errorDetails === timeoutDetails) return false;
  if (item.errorDetails === mismatchDetails) return false;
  const { steps, kept, removed } = planRewind(layout, item, undefined);
  const { failedStep } = item;
  if (
    failedStep !== undefined &&
    !steps.some(({ name, failure }) => name === failedStep && failure)
  )
    return false;
  if (
    steps.length === 0 ||
    kept.some(({ endedMs, child }) => endedMs === undefined && !child?.isDetached)
  )
    return false;
  return removed.every(({ child }) => {
    if (child === undefined || budget.children-- <= 0) return false;
    const children = layout.sibling(child.queue);
    const failed = children.failed(child.id);
    return failed !== undefined && retryRunsNoStep(children, failed, budget);
  });
}

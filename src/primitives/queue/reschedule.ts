/** The store operation that changes when an item is due. */
import { checkFence, fenceShape } from '../fence.ts';
import * as is from '../shape.ts';
import { rule } from '../view.ts';
import { editJournal, journalOf, openSteps, touchStep } from '../workflow/journal.ts';
import { type DelayReason, delayReasonOf } from './delay-reason.ts';
import { isUnseen } from './item-stamp.ts';
import { openNativeQueue } from './open-queue.ts';
import type { RecordItem } from './queue-state.ts';
import type { RecordLayout } from './record-layout.ts';

/** Makes an item due after the delay, and changes nothing else. Returns whether the item could be moved. */
export const rescheduleItem = rule({
  name: 'reschedule',
  since: 'rescheduling',
  args: is.object({
    queue: is.name,
    id: is.name,
    delayMs: is.duration,
    holding: is.optional(fenceShape),
    seen: is.optional(is.text),
  }),
  needs: ({ seen }) => (seen === undefined ? undefined : 'item-stamps'),
  run(view, { queue, id, delayMs, holding, seen }): boolean {
    const layout = openNativeQueue(view, 'write', queue, 'reschedule()');
    checkFence(view, holding);
    const item = layout.unfinished(id);
    if (item === undefined || isUnseen(item, seen)) return false;
    if (item.isSetAside || item.deferredMs !== undefined) return false;
    const reason = delayReasonOf(layout.name, item, journalOf(layout, item));
    if (reason === 'step-backoff' && delayMs === 0 && view.has('ended-backoffs'))
      endBackoffs(layout, item);
    else if (!isMovable(item, reason)) return false;
    // Past its bound, the item would hold up every push of its id until the new time.
    if (delayMs > 0 && view.nowMs + delayMs > (item.latestMs ?? Infinity))
      item.latestMs = undefined;
    if (item.state === 'waiting') {
      if (delayMs > 0) layout.requeueInTurn(item, delayMs);
    } else if (delayMs > 0) layout.reindex(item, {}, delayMs);
    else layout.wakeWithNewTurn(item);
    return true;
  },
});

/** Between steps, the run's journal decides when it goes on. */
function isMovable(item: RecordItem, reason: DelayReason | undefined): boolean {
  if (item.state === 'waiting') return !item.hasSteps || item.startedMs === undefined;
  return reason === 'start' || reason === 'retry';
}

/** Makes the next attempt of each step due. Sleeps and timeouts keep their times. */
function endBackoffs(layout: RecordLayout, item: RecordItem): void {
  editJournal(layout, item);
  for (const step of openSteps(layout, item)) {
    if ((step.retryAtMs ?? 0) <= layout.view.nowMs) continue;
    touchStep(layout, item, step);
    step.retryAtMs = layout.view.nowMs;
  }
}

/** Which finished items a queue keeps. */
import { leadingNumber } from '../byte-string.ts';
import type { Items } from './journal.ts';
import { ownerOf } from './notices.ts';
import {
  defaultRetention,
  type FinishedState,
  hasOwnRetention,
  type QueueState,
  type RecordItem,
} from './queue-state.ts';
import { armQueue } from './queue-timers.ts';
import { keepUnclaimed } from './tickets.ts';

const purgedAtOnce = 500;

interface Finished extends Items {
  oldest(state: FinishedState): string | undefined;
  remove(item: RecordItem): void;
  removeEntry(state: FinishedState, entry: string): void;
}

/** Call it for an item that has just finished, and has no successor. It may delete the item. */
export function retain(
  items: Finished,
  queue: QueueState,
  item: RecordItem,
  state: FinishedState,
): void {
  const { view, name } = items;
  const isDropped =
    state === 'failed'
      ? item.keepFailed === false && !needsOtherCode(item)
      : item.keepCompleted === false;
  if (isDropped) queue.hasDropped = true;
  if (isDropped && items.get(state, item.id) === item) items.remove(item);
  applyRetention(items, queue, state);
  const isGone = isDropped || (queue.counts[state] === 0 && hasOwnRetention(queue));
  if (isGone && !item.tickets && view.has('release-0.4') && ownerOf(name) === name)
    keepUnclaimed(view, name, item);
}

/** The work itself has not failed, and a retry continues it once that code is deployed. */
function needsOtherCode({ errorDetails }: RecordItem): boolean {
  return errorDetails?.includes('"code":"workflow-mismatch"') === true;
}

/** Removes finished items beyond the retention. By default, failed items are kept forever. */
export function applyRetention(items: Finished, queue: QueueState, state: FinishedState): void {
  const { keepFailed, keepCompleted = defaultRetention } = queue.settings;
  const keep = state === 'failed' ? keepFailed : keepCompleted;
  if (keep === undefined) return;
  const { nowMs } = items.view;
  // With the default retention, keep an item 1 ms longer, so it is readable exactly a day later.
  const inclusiveMs = keep === defaultRetention && items.view.has('release-0.4') ? 1 : 0;
  for (let left = purgedAtOnce; queue.counts[state] > 0; left--) {
    if (left === 0) return armQueue(items, queue, nowMs + 1);
    const oldest = items.oldest(state)!;
    const endsMs = leadingNumber(oldest) + keep.ageMs + inclusiveMs;
    const fits = queue.counts[state] <= keep.count && queue.retainedBytes[state] <= keep.bytes;
    if (fits && endsMs > nowMs) return armQueue(items, queue, Math.max(endsMs, nowMs + 1_000));
    // One removal is always allowed, so that retention keeps up with the items that finish.
    if (left < purgedAtOnce && items.view.isOverBudget) return armQueue(items, queue, nowMs + 1);
    items.removeEntry(state, oldest);
  }
}

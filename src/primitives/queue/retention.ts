/** Which finished items a queue keeps. Those that hold work which nothing has handled are spared. */

import { assert } from '../../base/assert.ts';
import { leadingNumber } from '../byte-string.ts';
import { keptEventsOf } from '../workflow/inbox.ts';
import type { Items } from '../workflow/journal.ts';
import { dropYielding } from '../workflow/yielding-events.ts';
import { isGeneratedId } from './incarnation.ts';
import { freeIdsUntil, type KeptState, keepId, keptStates } from './kept-ids.ts';
import { hasFailedByWaiting, needsOtherCode } from './lifecycle.ts';
import { ownerOf } from './notices.ts';
import {
  defaultRetention,
  type FinishedState,
  finishedStates,
  hasHadKeptEvents,
  hasOwnRetention,
  isFinished,
  type QueueState,
  type RecordItem,
} from './queue-state.ts';
import { armQueue } from './queue-timers.ts';
import { keepUnclaimed } from './tickets.ts';

const purgedAtOnce = 500;

export interface Finished extends Items {
  readonly state: Readonly<QueueState>;
  at(state: FinishedState, entry: string): RecordItem | undefined;
  reindex(item: RecordItem, fields: Partial<RecordItem>): void;
  oldest(state: FinishedState): string | undefined;
  remove(item: RecordItem): void;
  removeEntry(state: FinishedState, entry: string): void;
}

/** Exempts a finished item from retention, if deleting it would lose work. Returns whether it did. */
export function spareIfNeeded(items: Finished, item: RecordItem): boolean {
  if (!items.view.has('spared-items')) return false;
  assert(isFinished(item.state) && !item.isSpared, 'an item is spared once, after it has finished');
  const mayHaveReadEvents = hasHadKeptEvents(item) && item.eventMode !== 'yielding';
  const isNeeded =
    item.state === 'failed'
      ? mayHaveReadEvents || hasFailedByWaiting(item)
      : keptEventsOf(items, item).length > 0;
  if (isNeeded) items.reindex(item, { isSpared: true });
  return isNeeded;
}

/** Call it for an item that has just finished, and has no successor. It may delete the item. */
export function retain(
  items: Finished,
  queue: QueueState,
  item: RecordItem,
  state: FinishedState,
): void {
  const { view, name } = items;
  if (item.isSpared) return;
  const isDropped =
    state === 'failed'
      ? item.keepFailed === false && !needsOtherCode(item)
      : item.keepCompleted === false;
  if (isDropped) queue.hasDropped = true;
  const stored = () =>
    state === 'failed' ? items.failed(item.id) : items.completedOrCancelled(item.id);
  if (isDropped && stored() === item) {
    if (state === 'failed') dropYielding(items, item, 'keep-failed');
    items.remove(item);
  }
  applyRetention(items, queue, state);
  const isGone = isDropped || (queue.counts[state] === 0 && hasOwnRetention(queue));
  if (isGone && !item.tickets && view.has('result-tickets') && ownerOf(name) === name)
    keepUnclaimed(view, name, item);
}

export function maintainRetention(items: Finished, queue: QueueState): void {
  for (const state of finishedStates) applyRetention(items, queue, state);
  for (const state of keptStates) expireIds(items, queue, state);
}

/** Removes finished items beyond the retention. By default, failed items are kept forever. */
export function applyRetention(items: Finished, queue: QueueState, state: FinishedState): void {
  const { keepFailed, keepCompleted = defaultRetention } = queue.settings;
  const keep = state === 'failed' ? keepFailed : keepCompleted;
  if (keep === undefined) return;
  const { nowMs } = items.view;
  // With the default retention, keep an item 1 ms longer, so it is readable exactly a day later.
  const inclusiveMs = keep === defaultRetention && items.view.has('inclusive-retention') ? 1 : 0;
  const count = (): number => queue.counts[state] - (queue.spared?.[state] ?? 0);
  for (let left = purgedAtOnce; count() > 0; left--) {
    if (left === 0) return armQueue(items, queue, nowMs + 1);
    const oldest = items.oldest(state);
    assert(oldest !== undefined, 'each retained item is in the index of its state');
    const endsMs = leadingNumber(oldest) + keep.ageMs + inclusiveMs;
    const fits = count() <= keep.count && queue.retainedBytes[state] <= keep.bytes;
    if (fits && endsMs > nowMs) return armQueue(items, queue, Math.max(endsMs, nowMs + 1_000));
    // One removal is always allowed, so that retention keeps up with the items that finish.
    if (left < purgedAtOnce && items.view.isOverBudget) return armQueue(items, queue, nowMs + 1);
    // A failed item may be from before release 0.7, or have received an event since it failed.
    const isUnchecked = state === 'failed' && items.view.has('spared-items');
    const item = isUnchecked ? items.at(state, oldest) : undefined;
    if (item !== undefined && spareIfNeeded(items, item)) continue;
    if (item !== undefined) dropYielding(items, item, 'keep-failed');
    const keepsId =
      state !== 'failed' &&
      endsMs > nowMs &&
      items.view.has('kept-ids') &&
      isDefaultLimit(queue, count(), state);
    const removed = keepsId ? items.at(state, oldest) : undefined;
    items.removeEntry(state, oldest);
    if (keepsId && removed !== undefined && isChosen(items, removed)) {
      keepId(items, removed, state);
      armQueue(items, queue, Math.max(endsMs, nowMs + 1_000));
    }
  }
}

/** Whether only limits that the program has not set are exceeded. Every client fills them in with these values. */
function isDefaultLimit(queue: QueueState, count: number, state: KeptState): boolean {
  const { keepCompleted: keep = defaultRetention, limitsIds } = queue.settings;
  const isCountDefault = count <= keep.count || keep.count === defaultRetention.count;
  const areBytesDefault =
    queue.retainedBytes[state] <= keep.bytes || keep.bytes === defaultRetention.bytes;
  return isCountDefault && areBytesDefault && !limitsIds;
}

/** A chosen id can look generated, but then has another incarnation. A new parent may push an orphan's id again. */
function isChosen({ name }: Items, { id, incarnation, isOrphan }: RecordItem): boolean {
  return ((incarnation ?? id) !== id || !isGeneratedId(id)) && !isOrphan && ownerOf(name) === name;
}

/** Frees the kept ids that have reached their age, or all of them once the program has lowered a limit. */
function expireIds(items: Finished, queue: QueueState, state: KeptState): void {
  const { keepCompleted: keep = defaultRetention, limitsIds } = queue.settings;
  const { nowMs } = items.view;
  const isLimited =
    limitsIds || keep.count < defaultRetention.count || keep.bytes < defaultRetention.bytes;
  const ageMs = isLimited ? 0 : keep.ageMs;
  const oldestMs = freeIdsUntil(items, state, nowMs - ageMs, purgedAtOnce);
  if (oldestMs === undefined) return;
  const endsMs = oldestMs + ageMs;
  armQueue(items, queue, endsMs <= nowMs ? nowMs + 1 : Math.max(endsMs, nowMs + 1_000));
}

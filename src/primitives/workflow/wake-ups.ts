/**
 * When a suspended run wakes for an outcome. Usually that is at once. A wide map that no worker keeps in
 * memory is replayed at each wake-up, so it suspends with a `WakeBatch`, and collects several outcomes first.
 */

import { delayReasonOf } from '../queue/delay-reason.ts';
import type { RecordItem } from '../queue/queue-state.ts';
import { setTimer } from '../queue/queue-timers.ts';
import { type Items, type Journal, stepsChannel, stepsOf } from './journal.ts';
import { isInside, type Step, type WakeBatch } from './step-record.ts';

/**
 * Notifies the handler of a step that ended outside its worker, as by an event or a child item.
 * The journal must be open for a change.
 */
export function wakeHandler(items: Items, item: RecordItem, journal: Journal, step?: Step): void {
  if (item.state === 'running') return items.view.notify(stepsChannel(items.name, item.id));
  const isSuspended = item.state === 'sleeping' || isInStepBackoff(items, item, journal);
  if (!isSuspended) return;
  const batch = unfilledBatch(journal);
  const canWait = batch !== undefined && step !== undefined && isInside(step, batch.map);
  if (canWait) wakeWithin(items, item, journal, batch.delayMs);
  else items.wakeWithNewTurn(item);
}

/** When a run wakes that suspends without the outcomes after `seen`. 0 means at once. */
export function wakeMsForUnseen(
  items: Items,
  item: RecordItem,
  journal: Journal,
  seen: number,
): number {
  const batch = unfilledBatch(journal);
  if (batch === undefined) return 0;
  const unseen = stepsOf(items, item, seen).filter(({ order = 0 }) => order > seen);
  const canWait = unseen.every((step) => isInside(step, batch.map));
  return canWait ? items.view.nowMs + batch.delayMs : 0;
}

function isInStepBackoff({ name }: Items, item: RecordItem, journal: Journal): boolean {
  return delayReasonOf(name, item, journal) === 'step-backoff';
}

/** The run's batch, while it has fewer outcomes than it waits for. */
function unfilledBatch({ batch, ended }: Journal): WakeBatch | undefined {
  return batch !== undefined && ended < batch.ended ? batch : undefined;
}

/** Brings the item's timer forward, unless it fires soon enough. */
function wakeWithin(items: Items, item: RecordItem, journal: Journal, delayMs: number): void {
  if (item.timerMs !== undefined && item.timerMs <= items.view.nowMs + delayMs) return;
  const wasInBackoff = isInStepBackoff(items, item, journal);
  setTimer(items, item, delayMs);
  if (wasInBackoff) journal.backoffMs = item.timerMs;
}

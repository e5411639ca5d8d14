/** When a suspended run wakes for an outcome. One that a worker must replay collects several first. */
import { type Items, type Journal, stepsChannel, stepsOf } from './journal.ts';
import type { RecordItem } from './queue-state.ts';
import { setTimer } from './queue-timers.ts';
import { isInside, type Step } from './step-record.ts';

/**
 * Notifies the handler of a step that ended outside its worker, as by an event or a child item.
 * The journal must be open for a change.
 */
export function wakeHandler(items: Items, item: RecordItem, journal: Journal, step?: Step): void {
  const { view, name } = items;
  const { backoffMs, batch, ended } = journal;
  const backsOff =
    item.state === 'delayed' && backoffMs !== undefined && backoffMs === item.timerMs;
  if (item.state === 'running') view.notify(stepsChannel(name, item.id));
  if (item.state !== 'sleeping' && !backsOff) return;
  if (!batch || !step || ended >= batch.ended || !isInside(step, batch.map))
    return items.wake(item);
  if (item.timerMs !== undefined && item.timerMs <= view.nowMs + batch.delayMs) return;
  setTimer(items, item, batch.delayMs);
  if (backsOff) journal.backoffMs = item.timerMs;
}

/** When a run wakes that suspends without the outcomes after `seen`. */
export function wakeMsForUnseen(
  items: Items,
  item: RecordItem,
  { batch, ended }: Journal,
  seen: number,
): number {
  if (batch === undefined || ended >= batch.ended) return 0;
  const canWait = stepsOf(items, item, seen).every(
    (step) => (step.order ?? 0) <= seen || isInside(step, batch.map),
  );
  return canWait ? items.view.nowMs + batch.delayMs : 0;
}

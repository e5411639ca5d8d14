/** The timer of an item, and that of its queue. */

import { durationMsMax } from '../../base/check-number.ts';
import { sortable } from '../byte-string.ts';
import { timerKinds } from '../records/timers.ts';
import type { Items } from '../workflow/journal.ts';
import type { QueueState, RecordItem } from './queue-state.ts';

type Queue = Pick<Items, 'view' | 'name'>;

export function setTimer(
  { view, name }: Queue,
  item: RecordItem,
  timeoutMs = Number.POSITIVE_INFINITY,
): void {
  const { timers, nowMs } = view;
  const subject = `${name}/${item.id}`;
  // With this feature, items due in the same millisecond wake in push order, not id order.
  const isOrdered = view.has('due-order');
  if (item.timerMs !== undefined) {
    timers.delete(item.timerMs, timerKinds.item, subject);
    if (isOrdered)
      timers.delete(item.timerMs, timerKinds.dueItem, sortable(item.sequence) + subject);
  }
  item.timerMs = timeoutMs <= durationMsMax ? nowMs + timeoutMs : undefined;
  if (item.timerMs === undefined) return;
  if (!isOrdered || item.state === 'running') timers.add(item.timerMs, timerKinds.item, subject);
  else timers.add(item.timerMs, timerKinds.dueItem, sortable(item.sequence) + subject);
}

export function armQueue({ view, name }: Queue, queue: QueueState, atMs: number): void {
  view.timers.arm(queue, atMs, timerKinds.queue, name);
}

/** Delivers events to the waits of queue items, for `send()` and for a handler's `writes`. */

import { QuorateError } from '../../base/errors.ts';
import { toText } from '../byte-string.ts';
import { newIncarnation } from '../queue/incarnation.ts';
import { openNativeQueue } from '../queue/open-queue.ts';
import type { RecordItem } from '../queue/queue-state.ts';
import * as is from '../shape.ts';
import type { View } from '../view.ts';
import {
  checkRoom,
  editJournal,
  endWait,
  eventsMax,
  eventsSizeMax,
  firmEventsOf,
  firstWait,
  type Items,
  type Journal,
  journalOf,
  type StoredEvent,
  touchStep,
} from './journal.ts';
import { ReceivedKeys } from './received-keys.ts';
import { wakeHandler } from './wake-ups.ts';
import { makeRoom } from './yielding-events.ts';

export const eventFields = {
  queue: is.name,
  id: is.name,
  name: is.text,
  value: is.text,
  idempotencyKey: is.optional(is.name),
};
export const eventShape = is.object(eventFields);
export type ItemEvent = is.Infer<typeof eventShape>;

/**
 * The item that an event is for, and whether the item has already received this idempotency key.
 */
export function targetOf(view: View, event: ItemEvent, received = new ReceivedKeys([event])) {
  const { queue, id } = event;
  const layout = openNativeQueue(view, 'write', queue, 'send()');
  const item = layout.unfinished(id) ?? layout.failed(id);
  const isRepeat = item !== undefined && hasReceived(layout, item, event, received);
  return { layout, item, isRepeat };
}

export function hasReceived(
  items: Items,
  item: RecordItem,
  event: ItemEvent,
  received: ReceivedKeys,
): boolean {
  const sent = event.idempotencyKey === undefined ? undefined : journalOf(items, item)?.sent;
  return sent !== undefined && received.isIn(sent, event);
}

export function eventSize({ name, value, idempotencyKey: key }: ItemEvent): number {
  return name.length + value.length + (key === undefined ? 0 : name.length + key.length);
}

/**
 * Checks that all events fit, also into items that the same command is about to push.
 * @throws QuorateError `step-limit`, `access-denied`
 */
export function checkEvents(view: View, events: readonly ItemEvent[]): void {
  const totals = new Map<string, { count: number; size: number }>();
  const received = new ReceivedKeys(events);
  for (const event of events) {
    const { layout, item, isRepeat } = targetOf(view, event, received);
    if (isRepeat) continue;
    const key = `${event.queue}/${event.id}`;
    const total = totals.getOrInsertComputed(key, () => ({
      count: item === undefined ? 0 : firmEventsOf(layout, item).length,
      size: 0,
    }));
    total.size += eventSize(event);
    if (item !== undefined) checkRoom(layout, item, 'events', total.size);
    checkInboxSize(event.id, ++total.count, total.size);
  }
}

/** @throws QuorateError `step-limit` */
export function checkInboxSize(
  id: string,
  count: number,
  size: number,
  remedy = 'send fewer or smaller ones',
): void {
  if (count <= eventsMax && size <= eventsSizeMax) return;
  const text = `item "${toText(id)}" can hold ${eventsMax} events and ${eventsSizeMax} characters of JSON: ${remedy}`;
  throw new QuorateError('step-limit', text);
}

/** A `plain` event ends with its run. For the others, see `inbox.ts` and `yielding-events.ts`. */
export type EventKind = 'plain' | 'kept' | 'yielding';

export function deliverEvents(view: View, events: readonly ItemEvent[], kind: EventKind): void {
  const received = new ReceivedKeys(events);
  const receivers = new Map<RecordItem, Items>();
  for (const event of events) {
    const target = targetOf(view, event, received);
    deliverEvent(view, event, target, kind);
    if (target.item !== undefined) receivers.set(target.item, target.layout);
  }
  // Only now, because it changes the list of keys that `received` has read.
  for (const [item, layout] of receivers) makeRoom(layout, item);
}

/** Delivers an event that has been checked. An event for an unknown item is dropped. Call `makeRoom` next. */
export function deliverEvent(
  view: View,
  event: ItemEvent,
  target: ReturnType<typeof targetOf>,
  kind: EventKind = 'plain',
): void {
  const { layout, item, isRepeat } = target;
  if (item === undefined || isRepeat) return;
  const { name, value, idempotencyKey: key } = event;
  const isKept = kind !== 'plain';
  const journal = editJournal(layout, item, eventSize(event));
  if (key !== undefined) {
    journal.sent ??= [];
    journal.sent.push(isKept ? [name, key, true] : [name, key]);
    // A run keeps many keys, which must not make each of its steps count as a large command.
    if (view.has('long-journals'))
      item.pagedBytes = (item.pagedBytes ?? 0) + name.length + key.length;
  }
  const arrival = view.has('branches') && layout.view.records.increment('#tokens');
  const stored: StoredEvent = { name, value, key, ...(arrival !== false && { arrival }) };
  if (isKept) stored.kept = { origin: newIncarnation(view.nowMs, Number(arrival)), successors: 0 };
  if (kind === 'yielding') stored.kept = { ...stored.kept!, yields: true };
  if (!offerEvent(layout, item, journal, stored)) journal.events.push(stored);
}

/** Ends the first pending wait for this event, if there is one. The journal's size must include the event. */
export function offerEvent(
  items: Items,
  item: RecordItem,
  journal: Journal,
  event: StoredEvent,
): boolean {
  const { name, value } = event;
  const wait = firstWait(items, item, journal, name);
  if (wait === undefined) return false;
  touchStep(items, item, wait, name.length + value.length);
  endWait(journal, wait, items.view.nowMs, event);
  wakeHandler(items, item, journal, wait);
  return true;
}

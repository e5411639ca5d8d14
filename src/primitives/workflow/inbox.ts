/**
 * The events of send-or-start, called *kept* because they outlive a run that does not read them. An item
 * that has received one also stores a *starter*: the latest sender's push, from which its successor starts.
 * The stored layout must stay compatible.
 */

import { assert } from '../../base/assert.ts';
import type { ByteString } from '../byte-string.ts';
import { mayResume, type NewItem, type RecordItem } from '../queue/queue-state.ts';
import { delayOf, type StoredPush, storedPush } from '../queue/successors.ts';
import {
  addEventSize,
  editJournal,
  eventOf,
  type Items,
  type Journal,
  journalOf,
  type SentKey,
  type StoredEvent,
  stepsOf,
  touchStep,
} from './journal.ts';
import { holdsEvent, type Step } from './step-record.ts';
import { leftOver } from './yielding-events.ts';

/** What one run of an id leaves to the next. */
export interface Inbox {
  readonly events: readonly StoredEvent[];
  readonly sent: readonly SentKey[];
}

export interface NextRun {
  readonly push: NewItem;
  readonly body: Uint8Array;
  readonly delayMs: number;
}

/** How many idempotency keys, and how many characters of them, the next run gets. */
const keysKept = { count: 10_000, size: 2 ** 20 };

const starterKey = ({ name }: Items, { id }: RecordItem): ByteString => `#starter/${name}/${id}`;

export function setStarter(items: Items, item: RecordItem, { push, body, delayMs }: NextRun): void {
  const { view } = items;
  view.records.set(starterKey(items, item), storedPush(view, push, delayMs), body.slice());
  items.touch(item);
  item.hasStarter = true;
}

export function starterOf(items: Items, item: RecordItem): NextRun | undefined {
  if (!item.hasStarter) return undefined;
  const { records } = items.view;
  const key = starterKey(items, item);
  const [push, body] = [records.get<StoredPush>(key), records.body(key)];
  assert(push !== undefined && body !== undefined, 'an item has the starter that it refers to');
  items.view.charge(body.length);
  return { push, body, delayMs: delayOf(items.view, push) };
}

/** The item must be deleted, or marked as modified. */
export function deleteStarter(items: Items, item: RecordItem): void {
  if (!item.hasStarter) return;
  items.view.records.delete(starterKey(items, item));
  item.hasStarter = undefined;
}

/** The kept events that no wait has taken. */
export function keptEventsOf(items: Items, item: RecordItem): StoredEvent[] {
  // No other item can have any, which saves reading its journal.
  if (!item.hasStarter && item.formerId === undefined) return [];
  return journalOf(items, item)?.events.filter(({ kept }) => kept !== undefined) ?? [];
}

/** Whether the run has read any event, also before it continued as new. */
export function hasReadEvent(
  items: Items,
  item: RecordItem,
  unread: ReadonlySet<Step> = new Set(),
): boolean {
  if (journalOf(items, item)?.hasRead) return true;
  return stepsOf(items, item).some((step) => holdsEvent(step) && !unread.has(step));
}

/** Takes the kept events back from waits whose outcome the handler never got. */
export function giveBack(items: Items, item: RecordItem, unread: readonly Step[]): void {
  const waits = unread.filter(({ kept }) => kept !== undefined);
  if (waits.length === 0) return;
  editJournal(items, item).events.unshift(...waits.map(eventOf));
  for (const wait of waits) {
    touchStep(items, item, wait);
    Object.assign(wait, { superseded: true, order: undefined, result: undefined });
  }
}

/** For a cancelled item. If it has not run since it suspended, it never got the outcomes after that. */
export function giveBackUnseen(items: Items, item: RecordItem): void {
  if (!item.hasStarter || mayResume(item)) return;
  const { suspended } = journalOf(items, item) ?? {};
  if (suspended === undefined || suspended.startedMs !== item.startedMs || item.stop) return;
  const unseen = stepsOf(items, item, suspended.seen).filter(
    (step) => holdsEvent(step) && step.order! > suspended.seen,
  );
  giveBack(
    items,
    item,
    unseen.sort((a, b) => a.order! - b.order!),
  );
}

/** Removes the kept events, for the id's next run. Undefined if there is nothing to pass on. */
export function takeInbox(items: Items, item: RecordItem): Inbox | undefined {
  if (!items.view.has('kept-events')) return undefined;
  const events = keptEventsOf(items, item);
  const sent = journalOf(items, item)?.sent?.filter(([, , isKept]) => isKept) ?? [];
  if (events.length + sent.length === 0) return undefined;
  const journal = editJournal(items, item);
  const plain = journal.events.filter(({ kept }) => kept === undefined);
  journal.events.splice(0, journal.events.length, ...plain);
  return { events: events.map(leftOver), sent };
}

/** Begins the journal of an item that has just been inserted. */
export function fillInbox(items: Items, item: RecordItem, { events, sent }: Inbox): Journal {
  assert(!item.hasSteps, 'only a new run inherits events');
  let first = sent.length;
  let keysSize = 0;
  while (first > 0 && sent.length - first < keysKept.count && keysSize < keysKept.size) {
    const [name, key] = sent[--first]!;
    keysSize += name.length + key.length;
  }
  const journal = editJournal(items, item, events.reduce(addEventSize, keysSize));
  for (const event of events) journal.events.push(event);
  journal.sent = sent.slice(first);
  item.pagedBytes = keysSize;
  return journal;
}

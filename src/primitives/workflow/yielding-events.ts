/**
 * The events of the send-or-start *transaction* yield to what the program asks for. Those of `sendOrStart()`,
 * and those stored before release 0.8, do not. A yielding event passes from run to run like any kept one
 * (`inbox.ts`), and is dropped in three cases:
 * - `cancel()` ends its run, or an ancestor of that.
 * - `keepFailed` deletes its failed run.
 * - A finished run has left it unread, and a send needs its room. With 1,000 such events in the inbox, a
 *   send of three drops the three oldest. Events that were sent to a live run still fill its inbox.
 *
 * The idempotency key of a dropped event is forgotten, so the event can be sent again.
 */
import {
  hasHadKeptEvents,
  isFinished,
  type QueueState,
  queueKey,
  type RecordItem,
} from '../queue/queue-state.ts';
import type { DropReason } from '../view.ts';
import {
  addEventSize,
  editJournal,
  eventsMax,
  eventsSizeMax,
  givesWay,
  type Items,
  type Journal,
  journalOf,
  type StoredEvent,
} from './journal.ts';

const yields = ({ kept }: StoredEvent): boolean => kept?.yields === true;

/** What the run's events are once the transaction has sent it one. Call it before `setStarter`. */
export function modeAfterTransaction(item: RecordItem): RecordItem['eventMode'] {
  return !hasHadKeptEvents(item) || item.eventMode === 'yielding' ? 'yielding' : 'mixed';
}

/** For a run that begins with the events that `previous` has left. */
export function inheritMode(
  run: RecordItem,
  previous: RecordItem,
  events: readonly StoredEvent[],
): void {
  if (previous.eventMode === undefined && !events.some(yields)) return;
  const hasFirmEvent = events.some((event) => event.kept !== undefined && !yields(event));
  run.eventMode = hasFirmEvent ? 'mixed' : 'yielding';
}

/** Marks the events that a finished run passes on. */
export function leftOver(event: StoredEvent): StoredEvent {
  return yields(event) ? { ...event, kept: { ...event.kept!, isLeftOver: true } } : event;
}

/** Drops the oldest events that give way, until the inbox is within its limits. */
export function makeRoom(items: Items, item: RecordItem): void {
  if (!hasHadKeptEvents(item)) return;
  const { events = [] } = journalOf(items, item) ?? {};
  const candidates = events.filter((event) => givesWay(event, item));
  if (candidates.length === 0) return;
  let size = events.reduce(addEventSize, 0);
  const dropped = new Set<StoredEvent>();
  for (const oldest of candidates.sort((a, b) => a.arrival! - b.arrival!)) {
    if (events.length - dropped.size <= eventsMax && size <= eventsSizeMax) break;
    dropped.add(oldest);
    size -= addEventSize(0, oldest);
  }
  drop(items, item, dropped, 'inbox-full');
}

/** Call it for a cancelled item, or for a failed one that is about to be deleted. */
export function dropYielding(items: Items, item: RecordItem, reason: DropReason): void {
  // No other item can have any, which saves reading its journal.
  if (!hasHadKeptEvents(item)) return;
  drop(items, item, new Set(journalOf(items, item)?.events.filter(yields)), reason);
}

function drop(
  items: Items,
  item: RecordItem,
  dropped: ReadonlySet<StoredEvent>,
  reason: DropReason,
): void {
  if (dropped.size === 0) return;
  const { view, name } = items;
  const journal = editJournal(items, item);
  const left = journal.events.filter((event) => !dropped.has(event));
  journal.events.splice(0, journal.events.length, ...left);
  forgetKeys(journal, dropped);
  const size = [...dropped].reduce(addEventSize, 0);
  journal.size -= size;
  const queue = view.records.edit<QueueState>(queueKey(name));
  const freedBytes = Math.min(size, item.bytes);
  item.bytes -= freedBytes;
  if (isFinished(item.state) && !item.isSpared) queue.retainedBytes[item.state] -= freedBytes;
  queue.droppedEvents = (queue.droppedEvents ?? 0) + dropped.size;
  view.reportDrop({ queue: name, id: item.id, count: dropped.size, reason });
}

function forgetKeys(journal: Journal, dropped: ReadonlySet<StoredEvent>): void {
  const keyed = [...dropped].filter(({ key }) => key !== undefined);
  if (keyed.length === 0 || journal.sent === undefined) return;
  const forgotten = new Set(keyed.map(({ name, key }) => `${key}/${name}`));
  journal.sent = journal.sent.filter(([name, key]) => !forgotten.has(`${key}/${name}`));
}

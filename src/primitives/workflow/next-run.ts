/**
 * Replaces an item with the next run of its id. That run inherits the kept events and their idempotency
 * keys (see `inbox.ts`). A failed run that may have read some moves to another id, where it can be retried.
 */

import { assert } from '../../base/assert.ts';
import { isolateShallow } from '../../base/prototypes.ts';
import type { ByteString } from '../byte-string.ts';
import { incarnationOf } from '../queue/incarnation.ts';
import { hasFailedByWaiting, needsOtherCode } from '../queue/lifecycle.ts';
import { journalKey, type NewItem, queueKey, type RecordItem } from '../queue/queue-state.ts';
import { armQueue } from '../queue/queue-timers.ts';
import type { Finished } from '../queue/retention.ts';
import { delayOf, type Successor } from '../queue/successors.ts';
import {
  fillInbox,
  hasReadEvent,
  keptEventsOf,
  type NextRun,
  setStarter,
  starterOf,
  takeInbox,
} from './inbox.ts';
import {
  addEventSize,
  editJournal,
  type Items,
  type Journal,
  journalOf,
  rewriteSteps,
  type StoredEvent,
  stepsOf,
} from './journal.ts';
import { setStepKeys, stepKeysOf } from './step-keys.ts';
import { inheritMode, modeAfterTransaction } from './yielding-events.ts';

/** The part of `RecordLayout` that adds and deletes items. */
export interface Runs extends Finished {
  find(id: ByteString): RecordItem | undefined;
  bodyOf(item: RecordItem): Uint8Array | undefined;
  insert(push: NewItem, body: Uint8Array, delayMs: number): RecordItem;
  insertFinished(item: RecordItem, body: Uint8Array | undefined): void;
}

/** A longer id is left out of the new one, which must stay a valid name. */
const copiedIdLengthMax = 1_000;

/** @param keepsFailed a failed item stays retrievable, even if it has never had a kept event */
export function startNextRun(
  runs: Runs,
  item: RecordItem,
  next: NextRun,
  keepsFailed = false,
): RecordItem {
  assert(next.push.id === item.id, 'the next run has the id of the one that it replaces');
  const inbox = takeInbox(runs, item);
  // A run that has moved has no starter of its own.
  const starter = inbox?.events.length ? (starterOf(runs, item) ?? next) : undefined;
  const isUnwanted =
    item.eventMode === 'yielding' && item.keepFailed === false && !needsOtherCode(item);
  const staysRetrievable =
    item.state === 'failed' && (keepsFailed || item.hasStarter) && !isUnwanted;
  if (staysRetrievable) moveToOtherId(runs, item, inbox?.events ?? []);
  else runs.remove(item);
  const run = runs.insert(next.push, next.body, next.delayMs);
  if (inbox !== undefined) fillInbox(runs, run, inbox);
  if (starter !== undefined) {
    setStarter(runs, run, starter);
    inheritMode(run, item, inbox!.events);
  }
  return run;
}

export function startSuccessor(
  runs: Runs,
  item: RecordItem,
  successor: Successor & { readonly body: Uint8Array },
): void {
  const next = { push: successor, body: successor.body, delayMs: delayOf(runs.view, successor) };
  startNextRun(runs, item, next).tickets = successor.tickets;
}

/**
 * The run that handles the kept events which a completed item has left. There is none if the item has read
 * no event, because its successor would not either, and so on forever.
 */
export function successorForEvents(items: Items, item: RecordItem): NextRun | undefined {
  const [oldest] = keptEventsOf(items, item);
  if (oldest === undefined || !item.hasStarter || !hasReadEvent(items, item)) return undefined;
  // Step keys derive from the event, so they are the same if a recovery repeats this completion.
  const { origin, successors } = oldest.kept!;
  editJournal(items, item);
  oldest.kept = { ...oldest.kept!, successors: successors + 1 };
  const starter = starterOf(items, item);
  assert(starter !== undefined, 'a run with a successor for its events has a starter');
  return { ...starter, push: { ...starter.push, incarnation: `${origin}.${successors}` } };
}

/** The item keeps its steps and their keys. Its children are cancelled, and a retry resumes them. */
function moveToOtherId(runs: Runs, item: RecordItem, passedEvents: readonly StoredEvent[]): void {
  const { view, name } = runs;
  const [body, journal, steps] = [runs.bodyOf(item), journalOf(runs, item), stepsOf(runs, item)];
  const keys = stepKeysOf(runs, item);
  // The next run has these. A copy in each failed run would multiply them during an outage.
  const passedOn = journal?.sent?.filter(([, , isKept]) => isKept) ?? [];
  const keysSize = passedOn.reduce((sum, [event, key]) => sum + event.length + key.length, 0);
  const freed = view.has('yielding-events')
    ? passedEvents.reduce(addEventSize, keysSize)
    : keysSize;
  // Only the transaction replaces a failed run that has had no kept event.
  const eventMode =
    !item.hasStarter && view.has('yielding-events') ? modeAfterTransaction(item) : item.eventMode;
  const isSpared = eventMode !== 'yielding' || hasFailedByWaiting(item);
  runs.remove(item);
  const moved: RecordItem = isolateShallow({
    ...item,
    id: freeId(runs, item.id),
    formerId: item.formerId ?? item.id,
    incarnation: incarnationOf(item.id, item),
    bytes: Math.max(0, item.bytes - freed),
    failure: undefined,
    hasSteps: journal && true,
    pagedBytes: undefined,
    tickets: undefined,
    formerParents: undefined,
    eventMode,
    isSpared: isSpared || undefined,
  });
  runs.insertFinished(moved, body);
  // Retention runs from a timer, because the journal has yet to follow.
  if (!isSpared) armQueue(runs, view.records.edit(queueKey(name)), view.nowMs);
  if (keys !== undefined) setStepKeys(runs, moved, keys);
  if (journal === undefined) return;
  for (const { child, endedMs } of steps)
    if (child && endedMs === undefined) child.isDetached = true;
  const sent = journal.sent?.filter(([, , isKept]) => !isKept);
  const head = isolateShallow({ ...journal, sent, steps: [], pages: [], paged: undefined });
  view.records.set<Journal>(journalKey(name, moved.id), head);
  rewriteSteps(runs, moved, [...steps], freed);
}

/** A later push of the same id would be ignored, so it must not look like an id that users choose. */
function freeId(runs: Runs, id: ByteString): ByteString {
  const stem = id.length > copiedIdLengthMax ? '' : id;
  for (;;) {
    const candidate = `${stem}~failed-${runs.view.records.increment('#tokens')}`;
    if (runs.find(candidate) === undefined) return candidate;
  }
}

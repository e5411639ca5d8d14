/**
 * Stores an item's successor: a push with the same id, which waits until the running item ends. An
 * item has at most one. The stored layout must stay compatible.
 */
import type { ByteString } from '../byte-string.ts';
import type { NativeView } from '../view.ts';
import { storedTrace } from './item-texts.ts';
import { traitsOf } from './item-traits.ts';
import type { NewItem, RecordItem } from './queue-state.ts';

export interface Successor extends NewItem, Pick<RecordItem, 'tickets'> {
  readonly dueMs: number;
}

const keyOf = (queue: ByteString, id: ByteString): ByteString => `#successor/${queue}/${id}`;

/**
 * Queues a push behind the running `item`. It replaces an earlier successor, and inherits the
 * callers that wait for that one's result. The caller must mark `item` as modified.
 */
export function setSuccessor(
  view: NativeView,
  queue: ByteString,
  item: RecordItem,
  push: NewItem,
  body: Uint8Array,
  delayMs: number,
): void {
  const { id, priority, group, trace, attemptsMax, ifExists } = push;
  const tickets = editSuccessor(view, queue, item)?.tickets;
  const dueMs = view.nowMs + delayMs;
  const successor = {
    id,
    priority,
    group,
    trace: storedTrace(trace),
    attemptsMax,
    ifExists,
    dueMs,
    tickets,
    ...traitsOf(push),
  };
  view.records.set<Successor>(keyOf(queue, id), successor, body.slice());
  item.hasSuccessor = true;
}

export function editSuccessor(
  { records }: NativeView,
  queue: ByteString,
  item: RecordItem,
): Successor | undefined {
  return item.hasSuccessor ? records.edit<Successor>(keyOf(queue, item.id)) : undefined;
}

/** Removes and returns the item's successor, if it has one. */
export function takeSuccessor(
  view: NativeView,
  queue: ByteString,
  item: RecordItem,
): (Successor & { readonly body: Uint8Array }) | undefined {
  const successor = editSuccessor(view, queue, item);
  if (successor === undefined) return undefined;
  const key = keyOf(queue, item.id);
  const body = view.records.body(key)!;
  view.charge(body.length);
  view.records.delete(key);
  item.hasSuccessor = undefined;
  return { ...successor, body };
}

/**
 * Stores an item's successor: a push with the same id, which waits until the running item ends. An
 * item has at most one. The stored layout must stay compatible.
 */
import { assert } from '../../base/assert.ts';
import type { ByteString } from '../byte-string.ts';
import type { NativeView } from '../view.ts';
import { storedTrace } from './item-texts.ts';
import { traitsOf } from './item-traits.ts';
import type { NewItem, RecordItem } from './queue-state.ts';

/** A push that takes effect later. */
export interface StoredPush extends NewItem {
  readonly dueMs: number;
}

export interface Successor extends StoredPush, Pick<RecordItem, 'tickets'> {}

export function storedPush({ nowMs }: NativeView, push: NewItem, delayMs: number): StoredPush {
  const { id, priority, group, attemptsMax, ifExists, latestMs } = push;
  const [trace, dueMs] = [storedTrace(push.trace), nowMs + delayMs];
  return { id, priority, group, trace, attemptsMax, ifExists, dueMs, latestMs, ...traitsOf(push) };
}

export function delayOf({ nowMs }: NativeView, { dueMs }: StoredPush): number {
  return Math.max(0, dueMs - nowMs);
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
  const tickets = editSuccessor(view, queue, item)?.tickets;
  const successor = { ...storedPush(view, push, delayMs), tickets };
  view.records.set<Successor>(keyOf(queue, push.id), successor, body.slice());
  item.hasSuccessor = true;
}

export function successorOf(
  { records }: NativeView,
  queue: ByteString,
  item: RecordItem,
): Readonly<Successor> | undefined {
  return item.hasSuccessor ? records.get<Successor>(keyOf(queue, item.id)) : undefined;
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
  const body = view.records.body(key);
  assert(body !== undefined, 'a successor is stored with its payload');
  view.charge(body.length);
  view.records.delete(key);
  item.hasSuccessor = undefined;
  return { ...successor, body };
}

/**
 * Keeps an item's outcome for the callers that wait in `result()`. They share a ticket, which receives
 * the outcome if the item is removed before they have read it. This is a data format.
 */
import type { ByteString } from '../byte-string.ts';
import { timerKinds } from '../records/timers.ts';
import type { NativeView } from '../view.ts';
import type { RecordItem } from './queue-state.ts';

export type SavedOutcome = Pick<
  RecordItem,
  'state' | 'result' | 'error' | 'stack' | 'errorDetails'
>;

interface Ticket {
  waiters: number;
  outcome?: SavedOutcome;
  timerMs?: number | undefined;
}

/** An item or its successor. */
type Holder = Pick<RecordItem, 'tickets'>;

/**
 * Retention for callers that are cut off from the cluster. Crashed ones never return their ticket.
 */
const outcomeKeptMs = 600_000;
/** Covers a `result()` call right after the push, in case a fast worker finishes the item first. */
const unclaimedKeptMs = 1_000;
const quickItemMs = 30_000;
/** An item has several tickets only after it has inherited them. */
const ticketsMax = 8;

const keyOf = (queue: ByteString, ticket: number): ByteString => `#ticket/${queue}/${ticket}`;

const unclaimedKey = (queue: ByteString, id: ByteString): ByteString => `#outcome/${queue}/${id}`;

/** Adds a waiter. The caller marks the holder as modified. */
export function issueTicket({ records }: NativeView, queue: ByteString, holder: Holder): number {
  const open = holder.tickets?.filter((each) => records.get(keyOf(queue, each)) !== undefined);
  holder.tickets = open?.length ? open : [records.increment('#tokens')];
  const ticket = holder.tickets.at(-1)!;
  const key = keyOf(queue, ticket);
  (records.edit<Ticket | undefined>(key) ?? records.set<Ticket>(key, { waiters: 0 })).waiters++;
  return ticket;
}

export function returnTicket(view: NativeView, queue: ByteString, ticket: number): void {
  const key = keyOf(queue, ticket);
  if (view.records.get(key) === undefined) return;
  const record = view.records.edit<Ticket>(key);
  if (--record.waiters > 0) return;
  if (record.timerMs !== undefined) view.timers.delete(record.timerMs, timerKinds.ticket, key);
  view.records.delete(key);
}

/** The tickets of an item that replaces others. Waiters beyond the limit fall back to its id. */
export function mergeTickets(
  view: NativeView,
  queue: ByteString,
  ...holders: (Holder | undefined)[]
): number[] | undefined {
  const tickets = holders.flatMap((holder) => holder?.tickets ?? []);
  for (const ticket of tickets.splice(0, Math.max(0, tickets.length - ticketsMax)))
    view.records.delete(keyOf(queue, ticket));
  return tickets.length === 0 ? undefined : tickets;
}

/** Call it when a finished item is removed. */
export function saveOutcome(
  view: NativeView,
  queue: ByteString,
  item: SavedOutcome & Holder,
): void {
  const { state, result, error, stack, errorDetails, tickets = [] } = item;
  for (const ticket of tickets) {
    const key = keyOf(queue, ticket);
    if (view.records.get(key) === undefined) continue;
    const record = view.records.edit<Ticket>(key, result?.length);
    record.outcome = { state, result, error, stack, errorDetails };
    view.timers.arm(record, view.nowMs + outcomeKeptMs, timerKinds.ticket, key);
  }
}

/** Call it when retention removed an item as it finished, and no caller waits for it yet. */
export function keepUnclaimed(view: NativeView, queue: ByteString, item: RecordItem): void {
  const { id, state, result, error, stack, errorDetails, sinceMs, pushedMs } = item;
  const endsMs = sinceMs + unclaimedKeptMs;
  if (sinceMs - pushedMs > quickItemMs || view.isFull) return;
  dropUnclaimed(view, queue, id);
  const key = unclaimedKey(queue, id);
  const outcome = { state, result, error, stack, errorDetails };
  view.charge(result?.length ?? 0);
  view.timers.arm(
    view.records.set<Ticket>(key, { waiters: 0, outcome }),
    endsMs,
    timerKinds.ticket,
    key,
  );
}

/** Call it when the id is used again. */
export function dropUnclaimed(view: NativeView, queue: ByteString, id: ByteString): void {
  const key = unclaimedKey(queue, id);
  const timerMs = view.records.get<Ticket>(key)?.timerMs;
  if (timerMs === undefined) return;
  view.timers.delete(timerMs, timerKinds.ticket, key);
  view.records.delete(key);
}

/** Returns a ticket for the outcome of an item that has just been removed, or 0. */
export function claimOutcome(view: NativeView, queue: ByteString, id: ByteString): number {
  const outcome = view.records.get<Ticket>(unclaimedKey(queue, id))?.outcome;
  if (outcome === undefined) return 0;
  const holder: SavedOutcome & Holder = { ...outcome };
  const ticket = issueTicket(view, queue, holder);
  view.charge(outcome.result?.length ?? 0);
  saveOutcome(view, queue, holder);
  return ticket;
}

export function savedOutcome(
  { records }: NativeView,
  queue: ByteString,
  ticket: number,
): SavedOutcome | undefined {
  return records.get<Ticket>(keyOf(queue, ticket))?.outcome;
}

/** Callers could not read an outcome while the cluster was down, so their time starts again. */
export function onTicketTimer(view: NativeView, key: ByteString): void {
  const { records, downtime, nowMs } = view;
  const endsMs = downtime === undefined ? 0 : downtime[1] + outcomeKeptMs;
  if (endsMs <= nowMs || !records.get<Ticket>(key)?.waiters) return void records.delete(key);
  const record = records.edit<Ticket>(key);
  record.timerMs = undefined;
  view.timers.arm(record, endsMs, timerKinds.ticket, key);
}

/**
 * Keeps an item's outcome for the callers that wait in `result()`. They share a ticket: a numbered
 * record that receives the outcome if the item is removed before they have read it. The stored
 * layout must stay compatible.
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

/** What tickets are attached to: an item, or the replacement that is queued behind it. */
type Holder = Pick<RecordItem, 'tickets'>;

/**
 * How long a saved outcome waits for callers that are disconnected, or crashed and never release
 * it.
 */
const outcomeKeptMs = 600_000;
/**
 * How long an outcome without waiters is kept, for a `result()` call that comes just after the item
 * ended.
 */
const unclaimedKeptMs = 1_000;
const quickItemMs = 30_000;
/**
 * The most tickets (saved-outcome records) per item. It has several only if it replaced other
 * items.
 */
const ticketsMax = 8;

const keyOf = (queue: ByteString, ticket: number): ByteString => `#ticket/${queue}/${ticket}`;

const unclaimedKey = (queue: ByteString, id: ByteString): ByteString => `#outcome/${queue}/${id}`;

/**
 * Adds a `result()` waiter and returns its ticket number. The caller must mark `holder` as
 * modified.
 */
export function issueTicket({ records }: NativeView, queue: ByteString, holder: Holder): number {
  const open = holder.tickets?.filter((each) => records.get(keyOf(queue, each)) !== undefined);
  if (open?.length) {
    holder.tickets = open;
    records.edit<Ticket>(keyOf(queue, open.at(-1)!)).waiters++;
    return open.at(-1)!;
  }
  const ticket = records.increment('#tokens');
  holder.tickets = [ticket];
  records.create<Ticket>(keyOf(queue, ticket), { waiters: 1 });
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

/**
 * Combines the tickets (saved-outcome records for `result()`) of items that one item replaces. The
 * oldest beyond the limit are deleted; their callers then read the outcome of whichever item has
 * that id.
 */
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

/** Saves a finished item's outcome for its `result()` callers. Call it when the item is removed. */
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

/**
 * Keeps an outcome briefly for a `result()` call that is still on its way. Call it when retention
 * removed an item as it finished, and no caller waits for it yet.
 */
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

/**
 * Deletes the outcome that {@link keepUnclaimed} kept. Call it when the item's id is used again.
 */
export function dropUnclaimed(view: NativeView, queue: ByteString, id: ByteString): void {
  const key = unclaimedKey(queue, id);
  const timerMs = view.records.get<Ticket>(key)?.timerMs;
  if (timerMs === undefined) return;
  view.timers.delete(timerMs, timerKinds.ticket, key);
  view.records.delete(key);
}

/** What {@link keepUnclaimed} kept under this id. */
export function unclaimedOutcome({ records }: NativeView, queue: ByteString, id: ByteString) {
  return records.get<Ticket>(unclaimedKey(queue, id))?.outcome;
}

/**
 * Returns a ticket for the outcome that {@link keepUnclaimed} kept under this id, or 0 if there is
 * none.
 */
export function claimOutcome(view: NativeView, queue: ByteString, id: ByteString): number {
  const outcome = unclaimedOutcome(view, queue, id);
  if (outcome === undefined) return 0;
  const holder: SavedOutcome & Holder = { ...outcome };
  const ticket = issueTicket(view, queue, holder);
  view.charge(outcome.result?.length ?? 0);
  saveOutcome(view, queue, holder);
  return ticket;
}

/** Whether a ticket's item still exists: removing it would have saved its outcome. */
export function isAttached({ records }: NativeView, queue: ByteString, ticket: number): boolean {
  const record = records.get<Ticket>(keyOf(queue, ticket));
  return record !== undefined && record.outcome === undefined;
}

export function savedOutcome(
  { records }: NativeView,
  queue: ByteString,
  ticket: number,
): SavedOutcome | undefined {
  return records.get<Ticket>(keyOf(queue, ticket))?.outcome;
}

/**
 * Deletes an expired outcome. Callers could not read it while the cluster was down, so its
 * retention restarts after a downtime.
 */
export function onTicketTimer(view: NativeView, key: ByteString): void {
  const { records, downtime, nowMs } = view;
  const endsMs = downtime === undefined ? 0 : downtime[1] + outcomeKeptMs;
  if (endsMs <= nowMs || !records.get<Ticket>(key)?.waiters) return void records.delete(key);
  const record = records.edit<Ticket>(key);
  record.timerMs = undefined;
  view.timers.arm(record, endsMs, timerKinds.ticket, key);
}

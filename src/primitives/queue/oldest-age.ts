/**
 * How long the oldest waiting item has been due, leaving out those that a tenant's pause or limit, or a group's
 * backoff, holds. More workers would not start those, so they must not trigger an alert on the age.
 *
 * No index tracks this, since every start would pay for it. If the oldest items are all held, the age is that of
 * the items which have waited longest for a turn, or for a running item. It still grows while nothing starts.
 */
import { type ByteString, leadingNumber, sortableLength } from '../byte-string.ts';
import { firstPlaces, idOfPlace } from './order-indexes.ts';
import { idOfEntry, type RecordItem } from './queue-state.ts';
import type { RecordLayout } from './record-layout.ts';
import type { GroupRef } from './start-order.ts';

/** How many entries of each index are read. */
const sampled = 64;

/** @param counts leaves out further items */
export function oldestAgeMs(layout: RecordLayout, counts?: (item: RecordItem) => boolean): number {
  const { view, state } = layout;
  const freeMsOf = (item: RecordItem | undefined): number =>
    item === undefined || counts?.(item) === false ? Infinity : freeSinceMs(layout, item);
  const mayHold =
    counts !== undefined ||
    state.tenancy !== undefined ||
    (state.settings.groupConcurrency === 1 && state.counts.delayed > 0);
  let oldestMs = view.nowMs;
  for (const entry of layout.entries('waiting', mayHold ? sampled : 1)) {
    const sinceMs = leadingNumber(entry);
    const freeMs = mayHold ? freeMsOf(layout.at('waiting', entry)) : sinceMs;
    oldestMs = Math.min(oldestMs, freeMs);
    // Every later item is younger.
    if (oldestMs <= sinceMs) return view.nowMs - oldestMs;
    if (view.isOverBudget) break;
  }
  if (state.counts.waiting === 0) return 0;
  for (const id of nextInLine(layout)) {
    oldestMs = Math.min(oldestMs, freeMsOf(layout.unfinished(id)));
    if (view.isOverBudget && oldestMs < view.nowMs) break;
  }
  return view.nowMs - oldestMs;
}

/** Infinity for a held item. A limit lets go for moments, so the time before that does not count either. */
function freeSinceMs({ order, state }: RecordLayout, item: RecordItem): number {
  const { group, tenant, sinceMs, sequence } = item;
  const backsOff = (ref: GroupRef): boolean => (order.group(ref)?.retrying ?? 0) > 0;
  if (group !== undefined && state.settings.groupConcurrency === 1) {
    const isAdopted = tenant !== undefined && order.adoption.holds(state, group, sequence);
    if (backsOff(item) || (isAdopted && backsOff({ group }))) return Infinity;
  }
  if (tenant === undefined) return sinceMs;
  if (!order.tenants.admits(state, tenant, item.isSuspect)) return Infinity;
  return Math.max(sinceMs, order.tenants.get(tenant)!.limitedMs ?? 0);
}

/** The ids of waiting items that are first in their groups. */
function* nextInLine(layout: RecordLayout): Generator<ByteString> {
  const { order, state, view } = layout;
  const firstOf = (ref: GroupRef): ByteString[] => {
    const group = order.group(ref);
    return group
      ? firstPlaces(order.indexesOf(ref.tenant), ref.group ?? '', group).map(idOfPlace)
      : [];
  };
  const suspect = layout.firstSuspect(false, Infinity);
  if (suspect !== undefined) yield suspect.id;
  yield* order.fresh.slice('', 1).map(idOfEntry);
  const turns = state.tenancy ? order.tenants.next(state, Infinity, sampled) : [];
  for (const tenant of [undefined, ...turns.map((turn) => turn.slice(2 * sortableLength))]) {
    const head = order.head(state, tenant, Infinity);
    if (head !== undefined) yield head.slice(3 * sortableLength);
    const groupsMax = tenant === undefined ? sampled : Math.ceil(sampled / turns.length);
    for (const turn of order.indexesOf(tenant).rotation.slice('', groupsMax))
      yield* firstOf({ tenant, group: turn.slice(2 * sortableLength) });
  }
  for (const entry of layout.entries('running', sampled)) {
    if (view.isOverBudget) return;
    yield* firstOf(layout.at('running', entry) ?? {});
  }
}

/**
 * Retention of ended outputs. Each is on two shelves, oldest first: its queue's, which `keepOutput` limits,
 * and the store's, which may take a share of the quota. The stored layout must stay compatible.
 */

import { durationMsMax } from '../../base/check-number.ts';
import { type ByteString, leadingNumber, sortable, sortableLength } from '../byte-string.ts';
import { useQuota } from '../queue/kept-ids.ts';
import { type FinishedState, type QueueState, queueKey } from '../queue/queue-state.ts';
import { dropUnclaimed } from '../queue/tickets.ts';
import { SortedSet } from '../records/sorted-set.ts';
import { timerKinds } from '../records/timers.ts';
import type { NativeView } from '../view.ts';
import { type Head, OutputLog, overhead } from './output-log.ts';

interface Shelf {
  count: number;
  bytes: number;
  timerMs?: number | undefined;
}

const unlimited = Number.MAX_SAFE_INTEGER;
export const defaultOutputRetention = { count: unlimited, ageMs: 86_400_000, bytes: unlimited };
/** No limit removes a younger output, so that its readers get to the end. */
export const graceMs = 60_000;
const quotaShare = 1 / 8;
const removedAtOnce = 100;
/** A shelf is named like its queue. No queue has this name. */
export const storeShelf = '';

const keyOf = (shelf: ByteString): ByteString => `#output-shelf/${shelf}`;
const indexOf = ({ records }: NativeView, shelf: ByteString): SortedSet =>
  new SortedSet(records, `#output-index/${shelf}`);

export function hasEndedOutputs({ records }: NativeView, queue: ByteString): boolean {
  return records.get(keyOf(queue)) !== undefined;
}

export function endOutput(log: OutputLog, state: FinishedState): void {
  const head = log.edit();
  head.end = { state, atMs: log.view.nowMs };
  count(log, head, 1);
}

export function reopenOutput(log: OutputLog): void {
  if (log.head?.end === undefined) return;
  count(log, log.head, -1);
  log.edit().end = undefined;
}

export function eraseOutput(log: OutputLog): void {
  if (log.head === undefined) return;
  reopenOutput(log);
  // It stands for the same item, and a reader would take it for the end of an empty output.
  dropUnclaimed(log.view, log.queue, log.id);
  log.delete();
}

function count({ view, queue, id }: OutputLog, head: Readonly<Head>, change: 1 | -1): void {
  const { records, timers } = view;
  const entry = `${sortable(head.end!.atMs)}${queue}/${id}`;
  for (const name of [queue, storeShelf]) {
    const key = keyOf(name);
    const shelf = records.set<Shelf>(key, records.get(key) ?? { count: 0, bytes: 0 });
    shelf.count += change;
    shelf.bytes += change * (head.size + overhead.writer + 4 * entry.length);
    if (change > 0) indexOf(view, name).add(entry);
    else indexOf(view, name).delete(entry);
    if (change > 0) armShelf(view, name);
    if (shelf.count > 0) continue;
    if (shelf.timerMs !== undefined) timers.delete(shelf.timerMs, timerKinds.output, name);
    records.delete(key);
  }
}

/** When the oldest output of a shelf is to be removed, if ever. */
function dueMsOf(view: NativeView, name: ByteString): number | undefined {
  const shelf = view.records.get<Shelf>(keyOf(name));
  if (shelf === undefined) return undefined;
  const keep =
    name === storeShelf
      ? { count: unlimited, ageMs: durationMsMax, bytes: useQuota(view) * quotaShare }
      : (view.records.get<QueueState>(queueKey(name))?.settings.keepOutput ??
        defaultOutputRetention);
  const ageMs = shelf.count > keep.count || shelf.bytes > keep.bytes ? 0 : keep.ageMs;
  if (ageMs === durationMsMax) return undefined;
  return leadingNumber(indexOf(view, name).first()!) + Math.max(ageMs, graceMs);
}

/** Call it when a shelf has grown, or its limits have changed. */
export function armShelf(view: NativeView, name: ByteString): void {
  const dueMs = dueMsOf(view, name);
  if (dueMs === undefined) return;
  const atMs = dueMs <= view.nowMs ? view.nowMs + 1 : Math.max(dueMs, view.nowMs + 1_000);
  view.timers.arm(view.records.edit<Shelf>(keyOf(name)), atMs, timerKinds.output, name);
}

export function onShelfTimer(view: NativeView, name: ByteString): void {
  view.records.edit<Shelf>(keyOf(name)).timerMs = undefined;
  for (let left = removedAtOnce; left > 0 && !view.isOverBudget; left--) {
    if ((dueMsOf(view, name) ?? Number.POSITIVE_INFINITY) > view.nowMs) break;
    const [queue, ...id] = indexOf(view, name).first()!.slice(sortableLength).split('/');
    eraseOutput(new OutputLog(view, queue!, id.join('/')));
  }
  armShelf(view, name);
}

/** The store operations behind `onFailed` and `onCancelled`. See `notices.ts`. */
import { assert } from '../../base/assert.ts';
import { type ByteString, leadingNumber, sortable } from '../byte-string.ts';
import { timerKinds } from '../records/timers.ts';
import * as is from '../shape.ts';
import { type NativeView, rule } from '../view.ts';
import {
  addNotice,
  hookStates,
  noticeKeptMs,
  noticeQueueOf,
  ownerOf,
  type Subscription,
  subscriptionKey,
  trimmed,
} from './notices.ts';
import { openNativeQueue } from './open-queue.ts';
import { entryOf, idOfEntry } from './queue-state.ts';
import { RecordLayout } from './record-layout.ts';

/**
 * The first worker with a hook may start after items have finished. The hook still runs for those
 * that finished at most this long before it was registered.
 */
const lookBackMs = 86_400_000;
/**
 * Notices (pending hook calls) are kept this long after a downtime, when no worker could take them.
 */
const afterDowntimeMs = 3_600_000;
const itemsAtOnce = 200;
const nothing = { count: 0, ageMs: 0, bytes: 0 };

const hookFields = {
  queue: (name: unknown): name is string =>
    is.name(name) && ownerOf(name) === name && is.name(noticeQueueOf(name, 'failed')),
  state: is.oneOf(hookStates),
};

/**
 * Starts to record notices (pending hook calls), including for recently finished items. Returns
 * false if it must be called again for the rest of the backlog.
 */
export const subscribeHook = rule({
  name: 'queue-hook',
  since: 'hooks',
  args: is.object(hookFields),
  // Retried later, it would miss an item.
  isEssential: () => true,
  run(view, { queue, state }): boolean {
    const layout = openNativeQueue(view, 'write', queue, 'onFailed and onCancelled');
    const notices = RecordLayout.of(layout.view, noticeQueueOf(queue, state));
    const { records, nowMs } = layout.view;
    const key = subscriptionKey(notices.name);
    if (records.get(key) === undefined) {
      const [until = ''] = layout.entries(state, 1, undefined, true);
      const after = sortable(Math.max(0, nowMs - lookBackMs));
      records.set<Subscription>(key, { backlog: { after, until } });
      notices.configure({ keepCompleted: nothing, keepFailed: nothing });
    }
    const subscription = records.edit<Subscription>(key);
    const { backlog } = subscription;
    if (backlog === undefined) return true;
    const entries = layout.entries(state, itemsAtOnce, backlog.after);
    const due = entries.filter((entry) => entry <= backlog.until);
    for (const entry of due) {
      const item =
        state === 'failed'
          ? layout.failed(idOfEntry(entry))
          : layout.completedOrCancelled(idOfEntry(entry));
      if (item?.state === state && entryOf(item) === entry)
        addNotice(notices, item, layout.bodyOf(item));
      backlog.after = entry;
      if (layout.view.isOverBudget) return false;
    }
    if (due.length === itemsAtOnce) return false;
    subscription.backlog = undefined;
    return true;
  },
});

/**
 * Drops the payloads of the notices that wait for a worker or for their next attempt, after a purge in a
 * full store. Returns the position to call it again with, or null when it is done.
 */
export const trimNotices = rule({
  name: 'queue-hook-trim',
  since: 'trimmed-hook-calls',
  args: is.object({
    ...hookFields,
    calls: is.oneOf(['delayed', 'waiting']),
    after: is.optional(is.text),
  }),
  run(view, { queue, state, calls, after }): string | null {
    const layout = openNativeQueue(view, 'write', queue, 'purge()');
    const notices = layout.sibling(noticeQueueOf(queue, state));
    const entries = notices.entries(calls, itemsAtOnce, after);
    for (const entry of entries) {
      const notice = notices.at(calls, entry);
      if (notice !== undefined) notices.replaceBody(notice, trimmed(notices.bodyOf(notice)!));
      if (layout.view.isOverBudget) return entry;
    }
    return entries.length === itemsAtOnce ? entries.at(-1)! : null;
  },
});

/** Drops the notices that no worker has taken in time. */
export function onNoticesTimer(view: NativeView, name: ByteString): void {
  const notices = RecordLayout.of(view, name);
  const subscription = view.records.edit<Subscription>(subscriptionKey(name));
  subscription.timerMs = undefined;
  const arm = (atMs: number): void => view.timers.arm(subscription, atMs, timerKinds.notices, name);
  for (const entry of notices.entries('waiting', itemsAtOnce)) {
    const endsMs = Math.max(
      leadingNumber(entry) + noticeKeptMs,
      (view.downtime?.[1] ?? 0) + afterDowntimeMs,
    );
    if (endsMs > view.nowMs) return arm(Math.max(endsMs, view.nowMs + 60_000));
    if (view.isOverBudget) break;
    const notice = notices.unfinished(idOfEntry(entry));
    assert(notice !== undefined, 'each waiting hook call has a record');
    // An older worker has the hook, so the call waits for newer code, and its time starts again.
    if (notice.isSetAside && view.has('versioned-hooks')) notices.wakeWithNewTurn(notice);
    else notices.remove(notice);
  }
  const { waiting, delayed, running } = notices.state.counts;
  if (waiting + delayed + running > 0) arm(view.nowMs + (waiting > 0 ? 1 : noticeKeptMs));
}

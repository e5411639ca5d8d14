/** Changes queue items for the console and `quorate queue`, and only those that the operator has seen. */
import { QuorateError } from '../base/errors.ts';
import type { ByteString } from '../primitives/byte-string.ts';
import {
  type Described,
  getItem,
  listItems,
  type Page,
  queueStats,
} from '../primitives/queue/inspect.ts';
import { isUnseen, itemStamp } from '../primitives/queue/item-stamp.ts';
import type { ItemState } from '../primitives/queue/lifecycle.ts';
import { cancelItem, discardItem, retryItem } from '../primitives/queue/manage.ts';
import { entryOf, type RecordItem } from '../primitives/queue/queue-state.ts';
import { rescheduleItem } from '../primitives/queue/reschedule.ts';
import type { RetryOptions } from '../store/items/options.ts';
import type { Core } from '../store/runtime/core.ts';
import { type ItemAction, statesOf } from './item-actions.ts';

/** A queue, by its name on the wire. */
export interface Place {
  readonly core: Core;
  readonly queue: ByteString;
}

interface Target extends Pick<RetryOptions, 'from' | 'keys'> {
  readonly id: ByteString;
  /** The stamp that the item must still have. */
  readonly seen: string | undefined;
}

/** The items that are in a state at one time. */
export interface Extent {
  readonly total: number;
  /** The index entry of the newest. Plain etcd has no index. */
  readonly newest?: string | undefined;
}

const pageItems = 100;

/** Undefined on plain etcd, where an id is never reused. */
export const stampOfItem = (item: Described): string | undefined =>
  item.pushedMs === undefined ? undefined : itemStamp(item as RecordItem);

/** Returns false if the item is gone, in another state, or no longer as it was seen. */
export async function changeItem(
  { core: { executor }, queue }: Place,
  action: ItemAction,
  { id, seen, ...retry }: Target,
): Promise<boolean> {
  if (seen !== undefined && !executor.cluster.has('item-stamps')) {
    // The rules take no stamp during a rollback window, so compare it just before.
    const { value: item } = await executor.run(getItem, { queue, id });
    if (isUnseen((item ?? undefined) as RecordItem | undefined, seen)) return false;
  }
  const args = { queue, id, seen: executor.cluster.has('item-stamps') ? seen : undefined };
  if (action === 'retry') return (await executor.run(retryItem, { ...args, ...retry })).value;
  if (action === 'run-now')
    return (await executor.run(rescheduleItem, { ...args, delayMs: 0 })).value;
  return (await executor.run(action === 'cancel' ? cancelItem : discardItem, args)).value;
}

export async function extentOf(
  { core: { executor }, queue }: Place,
  state: ItemState,
): Promise<Extent> {
  const count = async () => (await executor.run(queueStats, queue)).value.counts[state];
  if (!executor.cluster.isNative) {
    const total = await count();
    if (!executor.cluster.isNative) return { total };
  }
  // The calls of one turn travel together, and so read the same state.
  const [total, { value }] = await Promise.all([
    count(),
    executor.run(listItems, { queue, state, limit: 1, reverse: true }),
  ]);
  return { total, newest: value.items[0] ? entryOf(value.items[0] as RecordItem) : '' };
}

/**
 * Applies an action to the items of an extent that are still in the state, oldest first. Retried items
 * that fail again lie beyond it.
 * @returns how many items changed and, if any, how many of the retried ones run no step again
 * @throws QuorateError `invalid-config` if the action does not apply to the state
 */
export async function changeAll(
  place: Place,
  action: ItemAction,
  state: ItemState,
  extent?: Extent,
): Promise<{ changed: number; runNoStep?: number }> {
  const states: readonly ItemState[] = statesOf[action];
  if (!states.includes(state)) {
    const text = `cannot ${action} ${state} items: the state must be ${states.join(' or ')}`;
    throw new QuorateError('invalid-config', text);
  }
  const { core, queue } = place;
  const { total, newest } = extent ?? (await extentOf(place, state));
  const isWithin = (item: Described) =>
    newest === undefined || entryOf(item as RecordItem) <= newest;
  const changed: boolean[] = [];
  let cursor: string | undefined;
  for (let left = total; left > 0;) {
    const args = { queue, state, cursor, limit: Math.min(left, pageItems) };
    const page: Page = (await core.executor.run(listItems, args)).value;
    const items = page.items.filter(isWithin);
    await Promise.all(
      items.map(async (item) => {
        if (await changeItem(place, action, { id: item.id, seen: stampOfItem(item) }))
          changed.push(action === 'retry' && item.retryRunsNoStep === true);
      }),
    );
    cursor = page.cursor;
    left = cursor === undefined || items.length < page.items.length ? 0 : left - items.length;
  }
  const runNoStep = changed.filter(Boolean).length;
  return { changed: changed.length, ...(runNoStep > 0 && { runNoStep }) };
}

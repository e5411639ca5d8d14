/** What follows when an item has reached a final state: hooks, parents, its successor and retention. */

import { outputOnFinish } from '../output/item-events.ts';
import { onItemFinished } from '../workflow/child-links.ts';
import { deleteStarter, giveBackUnseen } from '../workflow/inbox.ts';
import {
  type Runs,
  startNextRun,
  startSuccessor,
  successorForEvents,
} from '../workflow/next-run.ts';
import { dropYielding } from '../workflow/yielding-events.ts';
import { hasFailedByWaiting } from './lifecycle.ts';
import { addNotice, noticeQueueOf, subscriptionKey } from './notices.ts';
import { type FinishedState, mayResume, type QueueState, type RecordItem } from './queue-state.ts';
import { applyRetention, retain, spareIfNeeded } from './retention.ts';
import { takeSuccessor } from './successors.ts';
import { mergeTickets } from './tickets.ts';

interface Layout extends Runs {
  sibling(name: string): Layout;
}

/** It may delete the item. */
export function finishItem(
  layout: Layout,
  queue: QueueState,
  item: RecordItem,
  state: FinishedState,
  body: Uint8Array | undefined,
): void {
  const { view, name } = layout;
  outputOnFinish(layout, item, state);
  if (state !== 'completed') {
    const notices = noticeQueueOf(name, state);
    if (view.records.get(subscriptionKey(notices)) !== undefined)
      addNotice(layout.sibling(notices), item, body);
  }
  // Its successor waits on, until the item has run or is discarded.
  const awaitsCode =
    state === 'failed' && view.has('waiting-for-newer-code') && hasFailedByWaiting(item);
  const successor = awaitsCode ? undefined : takeSuccessor(view, name, item);
  // A successor is cancelled with the item, so its `result()` waiters move to the item.
  if (successor !== undefined && state === 'cancelled')
    item.tickets = mergeTickets(view, name, item, successor);
  if (state === 'cancelled') giveBackUnseen(layout, item);
  if (state === 'cancelled' && !mayResume(item)) dropYielding(layout, item, 'cancelled');
  // These come before the children are cancelled, because retention may then remove the item.
  const isSpared = spareIfNeeded(layout, item);
  // A failed run needs its starter after a retry.
  if (!isSpared && state !== 'failed') deleteStarter(layout, item);
  onItemFinished(layout, item);
  if (successor !== undefined) {
    if (state !== 'cancelled') startSuccessor(layout, item, successor);
    return applyRetention(layout, queue, state);
  }
  const next = state === 'completed' ? successorForEvents(layout, item) : undefined;
  if (next === undefined) retain(layout, queue, item, state);
  else startNextRun(layout, item, next);
}

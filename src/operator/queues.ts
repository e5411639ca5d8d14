/** Queue administration that the console and `quorate queue` share. Neither knows a queue's format. */
import { base64Of } from '../base/base64.ts';
import { QuorateError } from '../base/errors.ts';
import type { ItemState } from '../primitives/queue/lifecycle.ts';
import { strictText } from '../store/key-layout.ts';
import type { Queue } from '../store/queues/queue.ts';

export const itemActions = ['retry', 'cancel', 'discard'] as const;
export type ItemAction = (typeof itemActions)[number];

type RawQueue = Queue<Uint8Array>;

const statesOf: Readonly<Record<ItemAction, readonly ItemState[]>> = {
  retry: ['failed'],
  discard: ['completed', 'failed', 'cancelled'],
  cancel: ['waiting', 'delayed', 'running', 'sleeping'],
};
const batchItems = 100;

/** A payload as text, or as base64 if it is not UTF-8. */
export function payloadOf(bytes: Uint8Array): { encoding: 'utf8' | 'base64'; text: string } {
  try {
    return { encoding: 'utf8', text: strictText(bytes) };
  } catch {
    return { encoding: 'base64', text: base64Of(bytes) };
  }
}

/** @throws QuorateError `item-not-found` if the item is gone or in another state */
export async function applyToItem(queue: RawQueue, action: ItemAction, id: string): Promise<void> {
  if (await queue[action](id)) return;
  const kind = { retry: 'failed', cancel: 'unfinished', discard: 'finished' }[action];
  throw new QuorateError(
    'item-not-found',
    `cannot ${action} "${id}": queue "${queue.name}" has no ${kind} item with this id`,
  );
}

/**
 * Applies an action to the items in a state, oldest first.
 * @returns how many items changed
 * @throws QuorateError `invalid-config` if the action does not apply to the state
 */
export async function applyToAll(
  queue: RawQueue,
  action: ItemAction,
  state: ItemState,
): Promise<number> {
  if (!statesOf[action].includes(state)) {
    throw new QuorateError(
      'invalid-config',
      `cannot ${action} ${state} items: the state must be ${statesOf[action].join(' or ')}`,
    );
  }
  // Stop at the initial count, or retried items that fail again would be retried forever.
  const limit = (await queue.counts())[state];
  const batch: string[] = [];
  let changed = 0;
  const flush = async (): Promise<void> => {
    const outcomes = await Promise.all(batch.splice(0).map((id) => queue[action](id)));
    changed += outcomes.filter(Boolean).length;
  };
  for await (const { id } of queue.list(state, { limit })) {
    if (batch.push(id) === batchItems) await flush();
  }
  await flush();
  return changed;
}

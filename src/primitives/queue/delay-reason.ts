/** The state `delayed` has several meanings, and moving an item's timer can change one into another. */
import type { ByteString } from '../byte-string.ts';
import type { Journal } from '../workflow/journal.ts';
import { ownerOf } from './notices.ts';
import type { RecordItem } from './queue-state.ts';

/**
 * - `start`: it was pushed with a delay.
 * - `retry`: an attempt has failed, or was postponed.
 * - `step-backoff`: a step of the run waits for its next attempt. The journal's `backoffMs` says so by
 *   equalling the timer, so whoever moves one must move the other. An event or a child can end it early.
 * - `held-hook-call`: a call of `onCancelled` waits until the item's code has stopped (`wind-down.ts`).
 */
export type DelayReason = 'start' | 'retry' | 'step-backoff' | 'held-hook-call';

/** Undefined unless the item is `delayed`. */
export function delayReasonOf(
  queue: ByteString,
  item: RecordItem,
  journal: Journal | undefined,
): DelayReason | undefined {
  if (item.state !== 'delayed') return undefined;
  if (journal?.backoffMs !== undefined && journal.backoffMs === item.timerMs) return 'step-backoff';
  const isHookCall = ownerOf(queue) !== queue;
  if (isHookCall && item.attempts === 0) return 'held-hook-call';
  return item.startedMs === undefined ? 'start' : 'retry';
}

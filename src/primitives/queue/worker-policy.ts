/** What an item takes from the policy of a worker that starts it. */
import { unsetBits } from './item-traits.ts';
import type { RetryPolicy } from './lifecycle.ts';
import type { RecordItem } from './queue-state.ts';

export function noteWorker(item: RecordItem, { unset, isWorkflow }: RetryPolicy): void {
  if (unset === undefined) {
    item.isChecked &&= undefined;
    return;
  }
  if (isWorkflow && item.startedMs === undefined) item.isChecked = true;
  if (item.retryDefaults === undefined) return;
  // Each start decides again, because a deploy may have given the worker options of its own.
  const { attempts, retryMs, backoff } = item.retryDefaults;
  if (attempts !== undefined) item.attemptsMax = unset & unsetBits.attempts ? attempts : undefined;
  if (retryMs !== undefined) item.retryMs = unset & unsetBits.retryMs ? retryMs : undefined;
  if (backoff !== undefined) item.backoff = unset & unsetBits.backoff ? backoff : undefined;
}

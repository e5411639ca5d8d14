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
  // What neither the push nor the worker has set comes from the producer.
  const { attempts, retryMs, backoff } = item.retryDefaults;
  if (attempts !== undefined && unset & unsetBits.attempts) item.attemptsMax ??= attempts;
  if (retryMs !== undefined && unset & unsetBits.retryMs) item.retryMs ??= retryMs;
  if (backoff !== undefined && unset & unsetBits.backoff) item.backoff ??= backoff;
}

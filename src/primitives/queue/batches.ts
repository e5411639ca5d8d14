/**
 * A claim for a batch. Its items wait unclaimed until the batch is full, or the first has waited long enough.
 *
 * One bad item fails its whole batch, so it must not keep the same neighbours until their attempts are used:
 *
 *     attempt     1    2    3    4   5 (the last)
 *     batch size  500  250  125  62  1
 */
import { Subset } from '../records/sorted-set.ts';
import type { BatchRequest, RetryPolicy } from './lifecycle.ts';
import { oldestAgeMs } from './oldest-age.ts';
import { slotsOf } from './order-indexes.ts';
import type { RecordItem } from './queue-state.ts';
import type { RecordLayout } from './record-layout.ts';
import { throttledUntil } from './start-rate.ts';
import { countOf, holdOf, limitsOf } from './tenant-state.ts';

/** The most items of a batch that includes this one. */
export function batchSizeMax(item: RecordItem, { attempts }: RetryPolicy): number {
  if (item.attempts === 0) return Number.POSITIVE_INFINITY;
  if (item.attempts + 1 >= (item.attemptsMax ?? attempts)) return 1;
  return Math.max(1, Math.floor((item.batchSize ?? 1) / 2));
}

/** How much longer a batch that would begin with `first` waits for more items. */
export function batchDelayMs(
  layout: RecordLayout,
  first: RecordItem,
  { size, waitMs }: BatchRequest,
  policy: RetryPolicy,
): number {
  if (first.isSuspect || isFull(layout, first, Math.min(size, batchSizeMax(first, policy))))
    return 0;
  const leftMs = first.sinceMs + waitMs - layout.view.nowMs;
  if (leftMs <= 0) return 0;
  // An item with a lower priority or a later turn may have waited longer.
  const ageMs = oldestAgeMs(layout, ({ heldFor, isSetAside }) => !heldFor && !isSetAside);
  return Math.max(0, Math.min(leftMs, waitMs - ageMs));
}

/** Whether `size` items are due, or waiting is pointless because the limits admit no more than those that are. */
export function isFull(layout: RecordLayout, first: RecordItem, size: number): boolean {
  const { state, view, order } = layout;
  const { counts, settings, starts, awaitingBackup = 0, withSteps = 0 } = state;
  const held = awaitingBackup + withSteps + (state.tenancy?.heldItems ?? 0);
  // An item can be held for two reasons.
  const due = Math.max(1, counts.waiting - held);
  const { concurrency = Number.POSITIVE_INFINITY, rateLimit, groupConcurrency } = settings;
  if (due >= size || counts.running + due >= concurrency) return true;
  if (rateLimit && due >= rateLimit.points) return true;
  if (throttledUntil(rateLimit, starts, view.nowMs, due) !== undefined) return true;
  // Other tenants and groups could still fill the batch, but the first one's next item waits for this batch.
  const tenant = first.tenant === undefined ? undefined : order.tenants.get(first.tenant);
  if (
    tenant &&
    holdOf(tenant, limitsOf(settings, tenant), view.nowMs, countOf(tenant, 'waiting') - 1)
  )
    return true;
  if (first.group === undefined || groupConcurrency === undefined) return false;
  const room = groupConcurrency - slotsOf(order.group(first)!, groupConcurrency);
  const ready = new Subset(order.indexesOf(first.tenant).ready, `${first.group}/`);
  return room < due && ready.slice('', room + 1).length > room;
}

/**
 * Items that a worker's code is too old for. The first such claim sets an item of a higher version aside,
 * where only newer workers see it. Only a replay shows that code lacks a patch, so such a run is deferred
 * with backoff. Either kind fails at an old worker's hands, so never in a queue that nothing works on.
 */
import { assert } from '../../base/assert.ts';
import * as is from '../shape.ts';
import { rule } from '../view.ts';
import { failureText } from '../workflow/journal.ts';
import { versionShape } from './item-traits.ts';
import {
  claimRefShape,
  expiryMessage,
  mismatchDetails,
  type RetryPolicy,
  refundAttempt,
  setFailure,
} from './lifecycle.ts';
import { openNativeQueue } from './open-queue.ts';
import {
  type QueueSettings,
  type QueueState,
  queueKey,
  type RecordItem,
  setDeferred,
} from './queue-state.ts';
import type { RecordLayout } from './record-layout.ts';
import { refundStart } from './start-rate.ts';
import { lanesChannel } from './version-lanes.ts';
import { endStopping } from './wind-down.ts';

const defaultVersionTimeoutMs = 86_400_000;
/** An empty lane remembers how long its version has been missing, until there are this many lanes. */
const rememberedLanesMax = 16;
const feature = 'the option `version`';

const editQueue = ({ view, name }: RecordLayout) => view.records.edit<QueueState>(queueKey(name));

export function isTooNew(
  item: Pick<RecordItem, 'version'> | undefined,
  { version = 0 }: RetryPolicy,
): boolean {
  return (item?.version ?? 0) > version;
}

/** Call it for each claim. The lanes that this worker can serve are not missing their code. */
export function noteVersion(layout: RecordLayout, version: number): void {
  if (!layout.state.lanes?.some((lane) => lane.version <= version)) return;
  const queue = editQueue(layout);
  const lanes = queue.lanes!.filter((lane) => lane.count > 0 || lane.version > version);
  layout.view.charge(100 * lanes.length);
  for (const lane of lanes) if (lane.version <= version) lane.sinceMs = layout.view.nowMs;
  queue.lanes = lanes.length > 0 ? lanes : undefined;
}

/** Call it when a running item has recorded a call. The item must be marked as modified. */
export function noteCall(layout: RecordLayout, item: RecordItem): void {
  const { version = 0 } = item.claim!.policy;
  if (version > (item.version ?? 0)) item.version = version;
  if (item.deferredMs !== undefined) setDeferred(editQueue(layout), item, undefined);
}

/** Takes a waiting item out of the way of older workers. Returns false if it has failed instead. */
export function setAside(layout: RecordLayout, item: RecordItem): boolean {
  const { nowMs } = layout.view;
  const queue = editQueue(layout);
  const { version } = item;
  assert(version !== undefined, 'only an item with a version is too new for a worker');
  const { lanes = [], workers } = queue;
  layout.view.charge(100 * lanes.length);
  let lane = lanes.find((each) => each.version === version);
  if (lane === undefined) {
    lane = { version, count: 0, sinceMs: nowMs };
    queue.lanes = [
      ...lanes.filter(({ count }) => count > 0 || lanes.length < rememberedLanesMax),
      lane,
    ];
  }
  if (workers.some((worker) => (worker.version ?? 0) >= version)) lane.sinceMs = nowMs;
  const leftMs = timeLeftMs(layout, item, Math.max(lane.sinceMs, item.sinceMs));
  if (leftMs > 0) layout.reindex(item, { isSetAside: true }, leftMs);
  else expire(layout, item, expiryMessage(`has version ${version} or higher`));
  return leftMs > 0;
}

/** Half of the time waited so far, up to a minute, or longer if that would mean over 20 replays a second. */
export function deferralMs(waitedMs: number, deferred: number, jitter: number): number {
  const delayMs = Math.min(Math.max(1_000, waitedMs / 2), Math.max(60_000, 50 * deferred), 900_000);
  return Math.ceil(delayMs * (1 - Math.min(Math.max(jitter, 0), 1) / 4));
}

/** Puts a run back without using an attempt. Returns whether it has failed instead, with `error`. */
export const deferRun = rule({
  name: 'run-defer',
  since: 'item-versions',
  args: is.object({ queue: is.name, claim: claimRefShape, error: is.text, jitter: is.finite }),
  isEssential: () => true,
  run(view, { queue: name, claim, error, jitter }): boolean {
    const layout = openNativeQueue(view, 'write', name, 'workflows');
    const item = layout.claimed(claim);
    if (item === undefined) return endStopping(layout, claim, 'stopped') ?? false;
    const queue = editQueue(layout);
    const { deferredMs = view.nowMs } = item;
    const leftMs = timeLeftMs(layout, item, deferredMs);
    refundAttempt(item);
    refundStart(queue.starts, item.startedMs!);
    if (item.tenant !== undefined)
      refundStart(layout.order.tenants.edit(queue, item.tenant).starts, item.startedMs!);
    if (leftMs > 0) {
      layout.requeueInTurn(
        item,
        Math.min(leftMs, deferralMs(view.nowMs - deferredMs, queue.deferred ?? 0, jitter)),
      );
      setDeferred(queue, item, deferredMs);
    } else expire(layout, item, error);
    return leftMs <= 0;
  },
});

/** The second long poll of an idle worker with a version: for the items that were set aside. */
export const whenLaneReady = rule({
  name: 'queue-lane-ready',
  since: 'item-versions',
  query: true,
  args: is.object({ queue: is.name, version: versionShape }),
  channel: ({ queue }) => lanesChannel(queue),
  run(view, { queue, version }): true | null {
    const layout = openNativeQueue(view, 'read', queue, feature);
    if (layout.state.lanes === undefined) return null;
    const suspect = layout.firstSuspect(true, version);
    return (
      (suspect?.isSetAside && layout.mayStart(suspect)) ||
      layout.nextRegular(version)?.isSetAside ||
      null
    );
  },
});

/** Where failing would delete an item, it could not be retried, so it waits on. */
export function versionTimeoutOf({
  keepFailed,
  versionTimeoutMs = defaultVersionTimeoutMs,
}: QueueSettings = {}): number {
  const keepsNone =
    keepFailed && Math.min(keepFailed.count, keepFailed.ageMs, keepFailed.bytes) === 0;
  return keepsNone ? Number.POSITIVE_INFINITY : versionTimeoutMs;
}

/** Newer code had no chance while the cluster was down or the queue or the tenant was paused. */
function timeLeftMs(
  { state, view, order }: RecordLayout,
  { tenant }: RecordItem,
  sinceMs: number,
): number {
  const resumedMs = tenant === undefined ? 0 : (order.tenants.get(tenant)!.resumedMs ?? 0);
  const fromMs = Math.max(sinceMs, resumedMs, state.resumedMs ?? 0, view.downtime?.[1] ?? 0);
  return fromMs + versionTimeoutOf(state.settings) - view.nowMs;
}

/** The failure is fatal for parents too: they must not compensate for work that can still go on. */
function expire(layout: RecordLayout, item: RecordItem, error: string): void {
  setFailure(item, { error, errorDetails: mismatchDetails });
  item.failure = failureText(error, 'workflow-mismatch', true);
  layout.fail(item);
  item.failure = undefined;
}

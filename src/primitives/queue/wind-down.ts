/** How the worker of a cancelled item reports that its code has stopped. See `stopping.ts`. */

import type { ByteString } from '../byte-string.ts';
import { outputOnResult } from '../output/item-events.ts';
import { decodeRecord, encodeRecord } from '../records/record-codec.ts';
import { timerKinds } from '../records/timers.ts';
import * as is from '../shape.ts';
import { rule } from '../view.ts';
import { isUnwanted } from '../workflow/child-links.ts';
import {
  editStep,
  endStep,
  failureSizeMax,
  findStep,
  journalLimits,
  journalOf,
  openSteps,
  pageOut,
  stepCount,
} from '../workflow/journal.ts';
import {
  anyRefShape,
  keyOf,
  type Step,
  sizeOfStep,
  stepRefShape,
} from '../workflow/step-record.ts';
import { delayReasonOf } from './delay-reason.ts';
import { resultLengthMax, storedInstance } from './item-texts.ts';
import { type ClaimRef, claimRefShape, type QueueLayout } from './lifecycle.ts';
import { noticeQueueOf, trimmed } from './notices.ts';
import { authorizeQueue, openNativeQueue } from './open-queue.ts';
import { type QueueState, queueKey, type RecordItem } from './queue-state.ts';
import { RecordLayout } from './record-layout.ts';
import {
  checkEveryMs,
  noticeDelayMs,
  type Stopping,
  stoppedChannel,
  stoppingKey,
  stoppingMs,
} from './stopping.ts';

/** `returned`: the handler did its work. `stopped`: it did no more of it. */
export type Ending = NonNullable<NonNullable<RecordItem['stop']>['ending']>;

const lateMs = 1_000;

const textUpTo =
  (lengthMax: number) =>
  (value: unknown): value is string =>
    is.text(value) && value.length <= lengthMax;

const lateStepShape = is.object({
  step: stepRefShape,
  durationMs: is.duration,
  result: is.optional(textUpTo(resultLengthMax)),
  failure: is.optional(textUpTo(failureSizeMax)),
});
export type LateStep = is.Infer<typeof lateStepShape>;

export const reportStopping = rule({
  name: 'stopping',
  since: 'stop-reports',
  args: is.object({
    queue: is.name,
    claim: claimRefShape,
    /** The steps that ended after the cancellation. Absent while one is still running. */
    steps: is.optional(is.list(lateStepShape)),
    /** Absent while the handler is still running. */
    ending: is.optional(is.oneOf(['returned', 'stopped', 'unknown'])),
  }),
  isEssential: () => true,
  run(view, { queue, claim, steps, ending }): null {
    const layout = openNativeQueue(view, 'write', queue, 'cancel()');
    const stopping = editStopping(layout, claim);
    if (stopping === undefined) return null;
    stopping.untilMs = Math.max(stopping.untilMs, view.nowMs + stoppingMs);
    if (steps !== undefined) {
      const late = steps.map(({ step, durationMs, result, failure }): Step => {
        const { kind, name, occurrence, branch } = step;
        const [startedMs, endedMs] = [view.nowMs - durationMs, view.nowMs];
        return { kind, name, occurrence, branch, startedMs, endedMs, result, failure };
      });
      releaseNotice(layout, stopping, late);
      recordLate(layout, claim, late);
    }
    return ending === undefined ? null : endStopping(layout, claim, ending);
  },
});

/** Call it when a worker reports the end of an attempt whose claim is gone. */
export function endStopping(layout: QueueLayout, claim: ClaimRef, ending: Ending): null {
  if (!(layout instanceof RecordLayout)) return null;
  const { view, name } = layout;
  const stopping = editStopping(layout, claim);
  if (stopping === undefined) return null;
  releaseNotice(layout, stopping, []);
  if (stopping.timerMs !== undefined)
    view.timers.delete(stopping.timerMs, timerKinds.stopping, `${name}/${claim.id}`);
  view.records.delete(stoppingKey(name, claim.id));
  view.notify(stoppedChannel);
  const item = cancelledItem(layout, claim);
  if (item === undefined) return null;
  layout.touch(item);
  item.stop!.ending = ending;
  return null;
}

export function onStoppingTimer(layout: RecordLayout, subject: ByteString): void {
  const { view, name } = layout;
  const id = subject.slice(name.length + 1);
  const stopping = view.records.edit<Stopping>(stoppingKey(name, id));
  // A timer is late after an outage, in which the worker could not report.
  const isLate = view.nowMs > stopping.timerMs! + lateMs;
  const untilMs = Math.min(isLate ? Infinity : stopping.untilMs, view.nowMs + stoppingMs);
  stopping.timerMs = undefined;
  if (untilMs <= view.nowMs || !view.hasLease(stopping.lease))
    return void endStopping(layout, { id, token: stopping.token }, 'unknown');
  if (view.has('prompt-stop-checks')) stopping.untilMs = Math.max(stopping.untilMs, untilMs);
  view.timers.arm(
    stopping,
    Math.min(untilMs, view.nowMs + checkEveryMs(view)),
    timerKinds.stopping,
    subject,
  );
  const held = heldNotice(layout, stopping);
  held?.notices.requeueInTurn(held.notice, noticeDelayMs);
}

/**
 * Waits until no code runs any more for these cancelled children or their descendants. Returns how each
 * one ended, or null for one of which the store knows nothing.
 */
export const whenStopped = rule({
  name: 'children-stopped',
  since: 'stop-reports',
  query: true,
  args: is.list(is.object({ queue: is.name, id: is.name })),
  channel: () => stoppedChannel,
  run(view, children): (Ending | null)[] | null {
    for (const { queue } of children) authorizeQueue(view, 'read', queue);
    const endings: (Ending | null)[] = [];
    for (const child of children) {
      const first = openNativeQueue(view, 'read', child.queue, 'run.race()');
      const tree = new Map([[`${child.queue}/${child.id}`, child]]);
      let ending: Ending | null = null;
      for (const each of tree.values()) {
        const layout = first.sibling(each.queue);
        if (first.view.records.get(stoppingKey(each.queue, each.id)) !== undefined) return null;
        const unfinished = layout.unfinished(each.id);
        if (unfinished !== undefined && isUnwanted(layout, unfinished)) return null;
        const item = layout.completedOrCancelled(each.id);
        if (item?.isOrphan !== true) continue;
        const own = item.stop?.ending ?? null;
        if (each === child) ending = own;
        else if ((own ?? 'stopped') !== 'stopped' && ending !== 'returned') ending = 'unknown';
        for (const { child: link } of item.hasChildren ? openSteps(layout, item) : [])
          if (link !== undefined && !tree.has(`${link.queue}/${link.id}`))
            tree.set(`${link.queue}/${link.id}`, link);
      }
      endings.push(ending);
    }
    return endings;
  },
});

function editStopping({ view, name }: RecordLayout, { id, token }: ClaimRef): Stopping | undefined {
  const key = stoppingKey(name, id);
  return view.records.get<Stopping>(key)?.token === token ? view.records.edit(key) : undefined;
}

function cancelledItem(layout: RecordLayout, { id, token }: ClaimRef): RecordItem | undefined {
  const item = layout.completedOrCancelled(id);
  return item?.state === 'cancelled' && item.stop?.token === token ? item : undefined;
}

function heldNotice(layout: RecordLayout, { notice: id }: Stopping) {
  if (id === undefined) return undefined;
  const notices = layout.sibling(noticeQueueOf(layout.name, 'cancelled'));
  const notice = notices.unfinished(id);
  const isHeld = notice && delayReasonOf(notices.name, notice, undefined) === 'held-hook-call';
  return isHeld ? { notices, notice } : undefined;
}

function isRecorded(step: Partial<Step> | null): boolean {
  const { kind, name, occurrence, branch } = step ?? {};
  return anyRefShape({ kind, name, occurrence, branch });
}

function releaseNotice(layout: RecordLayout, stopping: Stopping, late: readonly Step[]): void {
  const held = heldNotice(layout, stopping);
  stopping.notice = undefined;
  if (held === undefined) return;
  const { notices, notice } = held;
  if (late.length === 0) return notices.wakeWithNewTurn(notice);
  const { value, body } = decodeRecord(notices.bodyOf(notice)!);
  // A client with write access can replace a notice with anything.
  const copy: { steps?: unknown } = { ...Object(value) };
  const known: Step[] = Array.isArray(copy.steps) ? copy.steps.filter(isRecorded) : [];
  const steps = new Map(known.map((step) => [keyOf(step), step]));
  for (const step of late)
    if (steps.get(keyOf(step))?.endedMs === undefined) steps.set(keyOf(step), step);
  copy.steps = [...steps.values()];
  const whole = encodeRecord(copy, body);
  const bytes = layout.view.isFull ? trimmed(whole) : whole;
  layout.view.charge(bytes.length);
  notices.remove(notice);
  const { id, trace, incarnation, version } = notice;
  notices.insert({ id, trace, incarnation, version }, bytes, 0);
}

/** Adds the steps to the item's journal, as far as they fit. */
function recordLate(layout: RecordLayout, claim: ClaimRef, late: readonly Step[]): void {
  const item = cancelledItem(layout, claim);
  if (item === undefined) return;
  const { view, name } = layout;
  const max = journalLimits(view);
  for (const ended of late) {
    const known = findStep(layout, item, ended);
    const before = journalOf(layout, item);
    const size = sizeOfStep(ended) - (known ? sizeOfStep(known) : 0);
    const isFull = stepCount(before) >= max.steps || (before?.size ?? 0) + size > max.size;
    if (isFull || known?.endedMs !== undefined || known?.child || ended.kind !== 'step') continue;
    const step = known ?? { ...ended, endedMs: undefined };
    const { bytes } = item;
    const journal = editStep(layout, item, step, size);
    if (!item.isSpared)
      view.records.edit<QueueState>(queueKey(name)).retainedBytes.cancelled += item.bytes - bytes;
    if (known === undefined) journal.steps.push(step);
    const by = item.by && storedInstance(item.by);
    Object.assign(step, { by, failure: ended.failure, retryAtMs: undefined, token: undefined });
    // A parent's retry can resume this item. It must then repeat only the steps that were aborted.
    if (ended.failure === undefined) {
      endStep(journal, step, view.nowMs, ended.result);
      outputOnResult(layout, item, step);
    }
    pageOut(layout, item, journal);
  }
}

/**
 * The store operations for durable steps. A handler that runs again reads the item's journal
 * instead of repeating work.
 */

import { newerOf } from '../../base/behaviours.ts';
import { applyChanges, changesShape, featureOfChanges } from '../changes.ts';
import { checkFence, fenceShape } from '../fence.ts';
import { outputOnResult } from '../output/item-events.ts';
import { isUnseen } from '../queue/item-stamp.ts';
import { storedInstance } from '../queue/item-texts.ts';
import {
  claimRefShape,
  featureOfClaim,
  refundAttempt,
  writingClaimShape,
} from '../queue/lifecycle.ts';
import { noteCall } from '../queue/newer-code.ts';
import { openNativeQueue } from '../queue/open-queue.ts';
import { featureOfTraits } from '../queue/push.ts';
import type { RecordItem } from '../queue/queue-state.ts';
import type { RecordLayout } from '../queue/record-layout.ts';
import { clearSuspicion } from '../queue/suspect-claims.ts';
import { endStopping } from '../queue/wind-down.ts';
import { requireClaim } from '../queue/work.ts';
import * as is from '../shape.ts';
import { rule, type View } from '../view.ts';
import { deliverEvent, eventFields, eventSize, targetOf } from './events.ts';
import {
  checkRoom,
  closeStep,
  editJournal,
  editStep,
  endStep,
  endWait,
  eventOf,
  findStep,
  hasRoom,
  type Journal,
  journalLimits,
  journalOf,
  journalSizeMax,
  pageOut,
  stepsChannel,
  stepsOf,
  touchStep,
} from './journal.ts';
import {
  featureOfRef,
  isMarker,
  keyOf,
  plainRefShape,
  type Step,
  type StepRef,
  sizeOfRef,
  stepRefShape,
  unstorableText,
  wakeBatchShape,
} from './step-record.ts';
import { wakeHandler, wakeMsForUnseen } from './wake-ups.ts';
import { makeRoom } from './yielding-events.ts';

/** The journal state that a handler needs to resume an item. */
export interface Recorded {
  readonly steps: readonly Step[];
  readonly lingerMs?: number | undefined;
  /** The `order` of the step that ended last. */
  readonly ended?: number | undefined;
  /**
   * The previous run crashed, and the crash has not yet been counted as a failed attempt of any
   * step.
   */
  readonly hasCrashed?: boolean | undefined;
}

const feature = 'durable steps';
const ifGiven = (...values: unknown[]) =>
  values.some((value) => value !== undefined) ? 'workflows' : undefined;

export const rivalsMax = 64;

const recordShape = is.object({
  queue: is.name,
  claim: writingClaimShape,
  step: stepRefShape,
  /** How long a step took, or how long a sleep or wait lasts. */
  durationMs: is.optional(is.duration),
  result: is.optional(is.text),
  exact: is.optional(is.text),
  changes: is.optional(changesShape),
  /** The `order` of the latest failed step that the handler had caught when it made this call. */
  caught: is.optional(is.count),
  /** The `occurrence` numbers of the earlier waits that this one replaces, oldest first. */
  supersedes: is.optional(is.list(is.count)),
  /** Waits that begin together in a race. Those with a stored event end first, the oldest event first. */
  rivals: is.optional(
    (refs): refs is readonly StepRef[] => is.list(stepRefShape)(refs) && refs.length <= rivalsMax,
  ),
});

/** Records a step's result with its writes, or starts a sleep or wait. Repeating it changes nothing. */
export const recordStep = rule({
  name: 'step',
  since: 'always',
  args: recordShape,
  needs({ claim, step, caught, supersedes, changes, rivals, exact }) {
    const ofTraits = featureOfTraits(changes?.pushes);
    if (claim.appends !== undefined) return newerOf('output', ofTraits);
    if (exact !== undefined) return newerOf('exact-results', ofTraits);
    if (ofTraits !== undefined) return ofTraits;
    if (rivals !== undefined) return 'branches';
    return featureOfRef(step) ?? featureOfChanges(changes) ?? ifGiven(caught, supersedes);
  },
  isEssential: () => true,
  run(view, args, blobs): Step {
    if (args.rivals !== undefined) takeStoredEvents(view, args, args.rivals);
    const { step, isRepeat } = record(view, args, blobs);
    if (isRepeat) return copyOf(step);
    // Omit a step's result from the response: the worker that sent it already has it.
    if (step.kind !== 'step') return { ...step };
    const isAsSent = step.exact !== undefined && step.exact === args.exact;
    return { ...copyOf(step), result: undefined, ...(isAsSent && { exact: '' }) };
  },
});

/**
 * The short form of {@link recordStep} for a step without writes, which is the most frequent command
 * of a workflow. Returns the step's order, or the step if it had already failed.
 */
export const recordResult = rule({
  name: 'step-result',
  since: 'workflows',
  args: is.tuple(is.name, is.name, is.count, is.text, is.count, is.duration, is.text),
  isEssential: () => true,
  run(view, [queue, id, token, name, occurrence, durationMs, json], blobs): number | Step {
    const ref = { kind: 'step', name, occurrence } as const;
    // An empty string is not valid JSON, so it encodes an undefined result.
    const args = { queue, claim: { id, token }, step: ref, durationMs, result: json || undefined };
    const { step } = record(view, args, blobs);
    return step.failure === undefined ? step.order! : copyOf(step);
  },
});

function takeStoredEvents(
  view: View,
  { queue, claim }: is.Infer<typeof recordShape>,
  rivals: readonly StepRef[],
): void {
  const layout = openNativeQueue(view, 'write', queue, feature);
  const left = [...rivals];
  const { events = [] } = journalOf(layout, requireClaim(layout, claim)) ?? {};
  for (const event of events.toSorted((a, b) => (a.arrival ?? 0) - (b.arrival ?? 0))) {
    const at = left.findIndex(({ kind, name }) => kind === 'wait' && name === event.name);
    if (at >= 0)
      record(view, { queue, claim, step: { ...left.splice(at, 1)[0]!, kind: 'wait' } }, []);
  }
}

/** Records a step. The returned object is the one in the journal, so copy it before saving it. */
function record(
  view: View,
  args: is.Infer<typeof recordShape>,
  blobs: readonly Uint8Array[],
): { readonly step: Step; readonly isRepeat: boolean } {
  const { queue, claim, step: ref, durationMs } = args;
  const layout = openNativeQueue(view, 'write', queue, feature);
  const item = requireClaim(layout, claim);
  const { nowMs } = view;
  const known = findStep(layout, item, ref);
  if (known !== undefined && (known.kind !== 'step' || known.endedMs !== undefined)) {
    const journal = editStep(layout, item, known);
    layout.renew(item);
    if (known.kind === 'wait' && known.endedMs === undefined && args.supersedes !== undefined)
      startWait(layout, item, journal, known, args.supersedes);
    return { step: known, isRepeat: true };
  }
  const { result, exact } = formsToKeep(layout, item, args);
  const refSize = known ? -(known.failure?.length ?? 0) : sizeOfRef(ref);
  const size = refSize + (result?.length ?? 0) + (exact?.length ?? 0);
  checkRoom(layout, item, known ? undefined : 'steps', size);
  view.requireSpace(true);
  applyChanges(view, args.changes, blobs, true);
  const journal = editJournal(layout, item, size);
  if (known !== undefined) touchStep(layout, item, known, size);
  layout.renew(item);
  noteProgress(journal, args.caught);
  noteCall(layout, item);
  if (ref.kind === 'step') {
    const step: Step = known ?? newStep(ref, nowMs - (durationMs ?? 0));
    if (featureOfRef(ref) !== undefined) Object.assign(step, ref);
    step.by = item.by && storedInstance(item.by);
    if (known === undefined) journal.steps.push(step);
    else Object.assign(step, { failure: undefined, retryAtMs: undefined, token: undefined });
    if (exact !== undefined) step.exact = exact;
    endStep(journal, step, nowMs, result);
    outputOnResult(layout, item, step);
    clearSuspicion(layout, item);
    pageOut(layout, item, journal);
    return { step, isRepeat: false };
  }
  const wakeMs = durationMs === undefined ? undefined : nowMs + durationMs;
  const step: Step = { ...ref, startedMs: nowMs, wakeMs };
  journal.steps.push(step);
  if (ref.kind === 'wait') startWait(layout, item, journal, step, args.supersedes ?? []);
  if (step.endedMs === undefined && durationMs === 0) endStep(journal, step, nowMs, undefined);
  pageOut(layout, item, journal);
  return { step, isRepeat: false };
}

/** How much longer than twice its JSON the exact form may be in the second half of a journal. */
const exactSpareSize = 1_024;

/**
 * Steps often return large objects by accident, whose second form must leave room for the later steps. So the
 * second half of a journal keeps one form. The JSON never stands alone, because it would read as emptied.
 */
function formsToKeep(
  layout: RecordLayout,
  item: RecordItem,
  { step, result, exact }: is.Infer<typeof recordShape>,
): Pick<Step, 'result' | 'exact'> {
  if (!exact || step.kind !== 'step') return { result };
  if (result === undefined) return { exact };
  const size = sizeOfRef(step) + exact.length;
  if (hasRoom(layout, item, size + result.length + journalSizeMax / 2)) return { result, exact };
  if (exact.length <= 2 * result.length + exactSpareSize && hasRoom(layout, item, size))
    return { exact };
  const text = `the run has recorded too much to keep the maps, sets or bytes in the result of step "${step.name}": return less`;
  return { exact: unstorableText(text) };
}

/**
 * Creates a step with all the fields of an ended one, because adding fields later is slow in V8.
 */
function newStep({ kind, name, occurrence }: StepRef, startedMs: number): Step {
  return {
    kind,
    name,
    occurrence,
    startedMs,
    by: undefined,
    endedMs: undefined,
    order: undefined,
    result: undefined,
  };
}

/**
 * Suspends an item, which frees its worker, until one of its pending sleeps, waits or steps is
 * ready.
 */
export const suspendItem = rule({
  name: 'suspend',
  since: 'always',
  args: is.object({
    queue: is.name,
    claim: writingClaimShape,
    pending: is.list(plainRefShape),
    /** Replaces `pending`, whose length would make every suspension of a wide run expensive. */
    until: is.optional(
      is.object({
        /** The handler has had all outcomes up to this `order`. Any later one wakes it. */
        seen: is.count,
        wakeMs: is.optional(is.count),
        backsOff: is.flag,
        batch: is.optional(wakeBatchShape),
      }),
    ),
  }),
  needs: ({ claim, until }) =>
    featureOfClaim(claim) ?? (until && (until.batch === undefined ? 'branches' : 'wake-batches')),
  isEssential: () => true,
  run(view, { queue, claim, pending, until }): null {
    const layout = openNativeQueue(view, 'write', queue, feature);
    const item = layout.claimed(claim);
    if (item === undefined) return endStopping(layout, claim, 'stopped');
    const journal = editJournal(layout, item);
    let wakeMs = until?.wakeMs ?? Number.POSITIVE_INFINITY;
    let backsOff = until?.backsOff ?? false;
    if (journal.batch !== until?.batch) journal.batch = until?.batch && { ...until.batch };
    if (until !== undefined) {
      const { token } = claim;
      if (journal.ended > until.seen)
        wakeMs = Math.min(wakeMs, wakeMsForUnseen(layout, item, journal, until.seen));
      journal.epoch ??= token;
      journal.suspended = { token, startedMs: item.startedMs!, seen: until.seen };
    }
    const byRef =
      pending.length > 8
        ? new Map(stepsOf(layout, item).map((step) => [keyOf(step), step]))
        : undefined;
    for (const ref of pending) {
      const step = byRef === undefined ? findStep(layout, item, ref) : byRef.get(keyOf(ref));
      if (step === undefined || step.superseded) continue;
      wakeMs = Math.min(wakeMs, step.endedMs ?? step.wakeMs ?? step.retryAtMs ?? wakeMs);
      backsOff ||= step.retryAtMs !== undefined;
    }
    refundAttempt(item);
    item.crashes = undefined;
    noteProgress(journal, undefined);
    // An item in backoff is `delayed`, not `sleeping`, so it keeps its place in an ordered group.
    if (wakeMs > view.nowMs)
      layout.move(item, backsOff ? 'delayed' : 'sleeping', wakeMs - view.nowMs);
    else layout.wakeWithNewTurn(item);
    journal.backoffMs = backsOff ? item.timerMs : undefined;
    return null;
  },
});

/**
 * Undoes a premature suspension: the handler continued, so it had been awaiting something other
 * than its pending sleeps and waits. Its later runs wait `lingerMs` before they suspend.
 */
export const resumeItem = rule({
  name: 'resume',
  since: 'always',
  args: is.object({ queue: is.name, id: is.name, lingerMs: is.duration }),
  isEssential: () => true,
  run(view, { queue, id, lingerMs }): null {
    const layout = openNativeQueue(view, 'write', queue, feature);
    const item = layout.unfinished(id);
    if (item === undefined) return null;
    const journal = editJournal(layout, item);
    journal.lingerMs = Math.max(journal.lingerMs ?? 0, lingerMs);
    wakeHandler(layout, item, journal);
    return null;
  },
});

/** Delivers or stores an event. Returns false if the item is unknown, completed or cancelled. */
export const sendEvent = rule({
  name: 'send',
  since: 'always',
  args: is.object({ ...eventFields, holding: is.optional(fenceShape), seen: is.optional(is.text) }),
  needs: ({ idempotencyKey, seen }) =>
    seen === undefined ? ifGiven(idempotencyKey) : 'item-stamps',
  run(view, event): boolean {
    const target = targetOf(view, event);
    checkFence(view, event.holding);
    const { layout, item, isRepeat } = target;
    if (isUnseen(item, event.seen)) return false;
    if (item === undefined || isRepeat) return isRepeat;
    checkRoom(layout, item, 'events', eventSize(event));
    view.requireSpace();
    deliverEvent(view, event, target);
    makeRoom(layout, item);
    return true;
  },
});

export const readSteps = rule({
  name: 'steps',
  since: 'always',
  query: true,
  args: is.object({
    queue: is.name,
    claim: claimRefShape,
    /** Leaves out the ended steps whose `order` is at most this. */
    after: is.optional(is.count),
  }),
  needs: ({ after }) => ifGiven(after),
  isEssential: () => true,
  run(view, { queue, claim, after }): Recorded {
    const layout = openNativeQueue(view, 'read', queue, feature);
    const item = requireClaim(layout, claim);
    const { lingerMs, ended, lost } = journalOf(layout, item) ?? {};
    // Workers that read this way know no branches, and would take their steps for their own.
    const steps = stepsOf(layout, item, after || undefined)
      .filter(isPlain)
      .filter(({ order, failure }) =>
        // Only a worker of release 0.3 omits `after`. Hide failed steps from it: it would take them
        // for successes.
        after === undefined ? failure === undefined : order === undefined || order > after,
      );
    return { steps, lingerMs, ended, hasCrashed: lost?.isSettled === false };
  },
});

const isPlain = (step: Step): boolean => step.branch === undefined && !isMarker(step);

/** Waits until a step has ended after the given order, or the claim has ended. */
export const whenStepEnds = rule({
  name: 'step-ended',
  since: 'workflows',
  query: true,
  args: is.object({ queue: is.name, claim: claimRefShape, after: is.count }),
  channel: ({ queue, claim }) => stepsChannel(queue, claim.id),
  run(view, { queue, claim, after }): true | null {
    const layout = openNativeQueue(view, 'read', queue, feature);
    const item = layout.claimed(claim);
    return item === undefined || (journalOf(layout, item)?.ended ?? 0) > after || null;
  },
});

/**
 * Copies a step for a command's result, which is saved for retries and must not change afterwards.
 */
export function copyOf(step: Step): Step {
  const { by, child } = step;
  return { ...step, by: by && storedInstance(by), child: child && { ...child } };
}

export function noteProgress(journal: Journal, caught: number | undefined): void {
  if (journal.lost !== undefined) journal.lost.isSettled = true;
  if (caught !== undefined)
    journal.caught = Math.max(journal.caught ?? 0, Math.min(caught, journal.ended));
}

/**
 * Ends the waits that `wait` supersedes, and puts the events they had received back into the
 * journal. Then gives `wait` the oldest stored event with its name, if any.
 */
function startWait(
  layout: RecordLayout,
  item: RecordItem,
  journal: Journal,
  wait: Step,
  supersedes: readonly number[],
): void {
  const { kind, name, branch } = wait;
  const { nowMs } = layout.view;
  for (const occurrence of [...new Set(supersedes)]
    .slice(-journalLimits(layout.view).steps)
    .reverse()) {
    if (occurrence >= wait.occurrence) continue;
    const earlier = findStep(layout, item, { kind, name, occurrence, branch }, true);
    if (earlier === undefined || earlier.superseded) continue;
    if (earlier.result !== undefined) journal.events.unshift(eventOf(earlier));
    earlier.superseded = true;
    closeStep(journal, earlier, earlier.endedMs ?? nowMs);
    earlier.order = undefined;
    earlier.result = undefined;
  }
  const early = journal.events.findIndex((event) => event.name === name);
  if (early >= 0) endWait(journal, wait, nowMs, journal.events.splice(early, 1)[0]!);
}

/** The store operations that only workflows use: a step's own attempts, and child runs. */

import { clipText } from '../../base/clip-text.ts';
import { QuorateError } from '../../base/errors.ts';
import { toText } from '../byte-string.ts';
import { admitPushes } from '../queue/admission.ts';
import { incarnationOf } from '../queue/incarnation.ts';
import { checkLength, storedInstance } from '../queue/item-texts.ts';
import { backoffShape } from '../queue/item-traits.ts';
import { keptStateOf } from '../queue/kept-ids.ts';
import {
  backoffMsOf,
  claimRefShape,
  crashMessage,
  forgive,
  mayForgive,
} from '../queue/lifecycle.ts';
import { noteCall } from '../queue/newer-code.ts';
import { authorizeQueue, openNativeQueue } from '../queue/open-queue.ts';
import { checkPush, featureOfTraits, pushShape } from '../queue/push.ts';
import { isFinished, type RecordItem } from '../queue/queue-state.ts';
import type { RecordLayout } from '../queue/record-layout.ts';
import { leavesToRunAlone } from '../queue/suspect-claims.ts';
import { requireClaim } from '../queue/work.ts';
import * as is from '../shape.ts';
import { native, requireBlobs, rule } from '../view.ts';
import { cancelChildren, linksOf, parentsMax, takeOutcome } from './child-links.ts';
import {
  checkRoom,
  editStep,
  endStep,
  failureSizeMax,
  failureText,
  findStep,
  type Journal,
  pageOut,
} from './journal.ts';
import { restartChild, startChild } from './start-child.ts';
import { isRenewed } from './step-keys.ts';
import {
  featureOfRef,
  type Step,
  type StepRef,
  sizeOfRef,
  sizeOfStep,
  stepRefShape,
} from './step-record.ts';
import { copyOf, noteProgress } from './steps.ts';

const feature = 'workflows';

const stepFields = {
  queue: is.name,
  claim: claimRefShape,
  step: (ref: unknown): ref is StepRef => stepRefShape(ref) && ref.kind === 'step',
  caught: is.optional(is.count),
};

/** A query that does nothing, but fails if the cluster does not support workflows. */
export const checkWorkflows = rule({
  name: 'workflows',
  since: 'workflows',
  query: true,
  args: is.name,
  // Pushes that were already accepted depend on it.
  isEssential: () => true,
  run(view): null {
    native(view, feature);
    return null;
  },
});

/**
 * Records that an attempt of a step starts, so that a crash can be counted against it. Most first
 * attempts skip this, which keeps a step at one write. The attempt may run if the step comes back
 * with the claim's token.
 */
export const startStep = rule({
  name: 'step-start',
  since: 'workflows',
  args: is.object({
    ...stepFields,
    attempts: is.count,
    /**
     * The step is among the first after a crash, so it may have been running then, without a
     * record.
     */
    isSuspect: is.optional(is.flag),
    crashes: is.optional(is.count),
  }),
  needs: ({ step, crashes }) => (crashes !== undefined ? 'retry-policies' : featureOfRef(step)),
  isEssential: () => true,
  run(view, { queue, claim, step: ref, caught, attempts, isSuspect, crashes }): Step {
    const layout = openNativeQueue(view, 'write', queue, feature);
    const item = requireClaim(layout, claim);
    const known = findStep(layout, item, ref);
    if (known?.endedMs !== undefined) return copyOf(known);
    const step = known ?? { ...ref, startedMs: view.nowMs };
    if (known === undefined) checkRoom(layout, item, 'steps', sizeOfRef(ref));
    view.requireSpace(true);
    const journal = openStep(layout, item, step, known, caught);
    // If no attempt was recorded, this step only may have crashed, so that must not use up the
    // step's last attempt. A real last attempt is always recorded before it runs.
    const hasCrashed =
      known === undefined
        ? isSuspect === true && attempts > 1
        : step.token !== undefined && step.token === journal.lost?.token;
    if (step.branch !== undefined && (step.token ?? claim.token) !== claim.token)
      step.effect = 'unknown';
    const mayRepeat = attempts > 1 || Boolean(crashes);
    const isLast = (): boolean =>
      (step.failures ?? 0) + 1 === attempts && !mayForgive(step, crashes);
    const isExcused = journal.lost?.isExcused && mayRepeat && isLast();
    if (hasCrashed && (isExcused || forgive(step, crashes))) step.token = undefined;
    else if (hasCrashed) countFailure(layout, item, step, failureText(crashMessage));
    if (step.failure !== undefined && step.failures! >= attempts) {
      step.retryAtMs = undefined;
      endStep(journal, step, view.nowMs, undefined);
    } else if (
      hasCrashed &&
      isLast() &&
      !journal.lost?.hasSurvived &&
      leavesToRunAlone(layout, item)
    )
      step.retryAtMs = view.nowMs;
    else if ((step.retryAtMs ?? 0) <= view.nowMs) {
      step.retryAtMs = undefined;
      step.token = claim.token;
    }
    pageOut(layout, item, journal);
    return copyOf(step);
  },
});

/** Records a failed attempt, and either starts the backoff or ends the step. Repeating it changes nothing. */
export const failStep = rule({
  name: 'step-fail',
  since: 'workflows',
  args: is.object({
    ...stepFields,
    attempt: is.count,
    failure: is.text,
    durationMs: is.duration,
    /** Absent if the failure is final. */
    retryMs: is.optional(is.duration),
    jitter: is.optional(is.finite),
    backoff: is.optional(backoffShape),
    /** The attempt timed out or was aborted, so its work may still have been done. */
    isCutOff: is.optional(is.flag),
    /** The handler has already caught this final failure, so a retry of the item replays it. */
    isCaught: is.optional(is.flag),
  }),
  needs({ step, isCutOff, backoff, isCaught }) {
    if (isCaught !== undefined) return 'caught-steps';
    if (backoff !== undefined) return 'retry-policies';
    return isCutOff === undefined ? featureOfRef(step) : 'cut-off-steps';
  },
  isEssential: () => true,
  run(view, args): Step {
    const { queue, claim, step: ref, attempt, failure, retryMs } = args;
    const layout = openNativeQueue(view, 'write', queue, feature);
    const item = requireClaim(layout, claim);
    const known = findStep(layout, item, ref);
    const isRepeat = (known?.failures ?? 0) >= attempt;
    if (known !== undefined && (known.endedMs !== undefined || isRepeat)) return copyOf(known);
    checkLength(view, failure, failureSizeMax);
    const size = failure.length + (known ? -(known.failure?.length ?? 0) : sizeOfRef(ref));
    checkRoom(layout, item, known ? undefined : 'steps', size);
    view.requireSpace(true);
    const step = known ?? { ...ref, startedMs: view.nowMs - args.durationMs };
    const journal = openStep(layout, item, step, known, args.caught);
    countFailure(layout, item, step, failure);
    if (args.isCutOff) step.effect = 'unknown';
    if (retryMs === undefined) endStep(journal, step, view.nowMs, undefined);
    else
      step.retryAtMs =
        view.nowMs +
        backoffMsOf(view, retryMs, args.backoff === 'fixed' ? 1 : step.failures!, args.jitter);
    if (args.isCaught) noteProgress(journal, step.order);
    pageOut(layout, item, journal);
    return copyOf(step);
  },
});

/** Ends an attempt without counting it, and starts the next one after a delay. */
export const postponeStep = rule({
  name: 'step-postpone',
  since: 'postponed-steps',
  args: is.object({
    ...stepFields,
    delayMs: is.duration,
    /** Another step may have asked for this, so the attempt may have done its work. */
    isDoubtful: is.optional(is.flag),
  }),
  needs: ({ isDoubtful }) => (isDoubtful === undefined ? undefined : 'doubtful-steps'),
  isEssential: () => true,
  run(view, { queue, claim, step: ref, caught, delayMs, isDoubtful }): Step {
    const layout = openNativeQueue(view, 'write', queue, feature);
    const item = requireClaim(layout, claim);
    const known = findStep(layout, item, ref);
    if (known?.endedMs !== undefined) return copyOf(known);
    if (known === undefined) checkRoom(layout, item, 'steps', sizeOfRef(ref));
    view.requireSpace(true);
    const step = known ?? { ...ref, startedMs: view.nowMs };
    const journal = openStep(layout, item, step, known, caught);
    step.token = undefined;
    step.retryAtMs = view.nowMs + delayMs;
    if (isDoubtful) step.effect = 'unknown';
    pageOut(layout, item, journal);
    return copyOf(step);
  },
});

/**
 * Ends a step and its child without counting an attempt; see `Step.stoppedBy`. A full journal or
 * store does not prevent it, because the child would run on. It adds a fixed amount per step.
 */
export const stopStep = rule({
  name: 'step-stop',
  since: 'workflows',
  args: is.object({ ...stepFields, stoppedBy: is.count }),
  needs: ({ step }) => featureOfRef(step),
  isEssential: () => true,
  run(view, { queue, claim, step: ref, caught, stoppedBy }): Step {
    const layout = openNativeQueue(view, 'write', queue, feature);
    const item = requireClaim(layout, claim);
    const known = findStep(layout, item, ref);
    if (known?.endedMs !== undefined) return copyOf(known);
    if (known === undefined) checkRoom(layout, item, 'steps', sizeOfRef(ref));
    const step = known ?? { ...ref, startedMs: view.nowMs };
    const journal = openStep(layout, item, step, known, caught);
    const pending = copyOf(step);
    const text = `step "${clipText(ref.name, 100)}" was stopped, because the handler went on without it`;
    countFailure(layout, item, step, failureText(text, 'aborted'));
    Object.assign(step, { stoppedBy, failures: pending.failures, retryAtMs: undefined });
    endStep(journal, step, view.nowMs, undefined);
    // A timer cancels the child, because that can in turn change this item's journal.
    cancelChildren(layout, item, [pending], false);
    pageOut(layout, item, journal);
    return copyOf(step);
  },
});

/** Pushes a child together with the step that waits for it. Repeating it changes nothing. */
export const invokeChild = rule({
  name: 'invoke',
  since: 'workflows',
  args: is.object({ ...stepFields, child: pushShape }),
  needs: ({ step, child }) => featureOfTraits([child]) ?? featureOfRef(step),
  isEssential: () => true,
  run(view, { queue, claim, step: ref, caught, child: given }, blobs): Step {
    const layout = openNativeQueue(view, 'write', queue, feature);
    authorizeQueue(view, 'write', given.queue);
    const item = requireClaim(layout, claim);
    const known = findStep(layout, item, ref);
    const earlier = known?.child;
    if (known !== undefined && (known.endedMs !== undefined || (earlier && !earlier.isDetached)))
      return copyOf(known);
    requireBlobs(blobs, 1);
    checkPush(view, given);
    admitPushes(view, [given], true);
    if (known === undefined) checkRoom(layout, item, 'steps', sizeOfRef(ref));
    view.requireSpace(true);
    const isRerun = earlier?.queue === given.queue;
    const id = isRerun ? earlier.id : given.id;
    const children = layout.sibling(given.queue);
    let child = children.find(id);
    const others = child === undefined ? [] : linksOf(children, child);
    if (child === item || others.length >= parentsMax(view)) {
      const why =
        child === item ? 'is the caller itself' : `already has ${parentsMax(view)} parents`;
      const text = `step "${ref.name}" cannot wait for item "${toText(id)}", which ${why}: give the child another id`;
      throw new QuorateError('step-limit', text);
    }

    const step: Step = known ?? { ...ref, startedMs: view.nowMs };
    const journal = openStep(layout, item, step, known, caught);
    editStep(layout, item, step, sizeOfRef(step) - sizeOfStep(step));
    step.failure = undefined;
    step.retryAtMs = undefined;
    step.child = { queue: given.queue, id };
    item.hasChildren = true;
    const late = isRerun && child === undefined ? earlier.completed : undefined;
    if (late !== undefined && !(earlier!.isCut && late.result === '')) {
      takeOutcome(layout, item, step, { id, state: 'completed', result: late.result });
      return copyOf(step);
    }
    const incarnation =
      !given.chosen && view.has('incarnations') ? incarnationOf(given.id, given) : undefined;
    const isDerived = incarnation !== undefined;
    const request = {
      // A child that keeps its earlier id and is pushed again must not derive its earlier ids too.
      item: {
        ...given,
        id,
        ...(isDerived && (child || id !== given.id) && { incarnation }),
      },
      body: blobs[0]!,
      // An item with a derived id can only come from this call, in a history that is gone.
      isRerun: isRerun || isDerived,
      isCut: earlier?.isCut === true,
      isRenewed: earlier?.isRenewed === true,
    };
    const restarts = given.chosen && !isRerun && isRenewed(layout, item, ref);
    const kept = given.chosen && child === undefined ? keptStateOf(children, id) : undefined;
    // As for a retained child, a retry starts a cancelled one again, and a cut one whose result is gone.
    const runsAgain = restarts || (isRerun && (kept === 'cancelled' || request.isCut));
    if (kept !== undefined && !runsAgain) {
      const text = `item "${toText(id)}" of queue "${toText(given.queue)}" has completed, but its result is no longer retained: raise keepCompleted, or give the child another id`;
      const failure = failureText(text, 'answer-not-kept');
      takeOutcome(
        layout,
        item,
        step,
        kept === 'completed' ? { id, state: 'failed', failure } : { id, state: kept },
      );
      pageOut(layout, item, journal);
      return copyOf(step);
    }
    const isOwner =
      (restarts && restartChild(children, child, request, { queue, item })) ||
      startChild(children, child, request);
    child = children.find(id)!;
    if (isFinished(child.state)) takeOutcome(layout, item, step, child);
    else {
      children.touch(child, ref.name.length + item.id.length);
      const { name, occurrence, branch } = ref;
      const at = branch === undefined ? { name, occurrence } : { name, occurrence, branch };
      others.push({ queue, id: item.id, step: at, isOwner });
      child.parents = others;
      if (view.has('many-parents')) child.invokedBy ??= { queue, id: item.id };
    }
    pageOut(layout, item, journal);
    return copyOf(step);
  },
});

/** Opens the journal for a change to a step, and adds the step unless it is `known`. */
export function openStep(
  layout: RecordLayout,
  item: RecordItem,
  step: Step,
  known: Step | undefined,
  caught: number | undefined,
): Journal {
  const journal = editStep(layout, item, step, known ? 0 : sizeOfRef(step));
  if (known === undefined) journal.steps.push(step);
  step.by = item.by && storedInstance(item.by);
  if (caught !== undefined) step.caught = caught;
  noteProgress(journal, caught);
  noteCall(layout, item);
  layout.renew(item);
  return journal;
}

function countFailure(layout: RecordLayout, item: RecordItem, step: Step, failure: string): void {
  editStep(layout, item, step, failure.length - (step.failure?.length ?? 0));
  step.failure = failure;
  step.failures = (step.failures ?? 0) + 1;
  step.token = undefined;
}

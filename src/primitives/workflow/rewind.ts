/** How `retry()` resets the steps of a failed item. */

import { clipText } from '../../base/clip-text.ts';
import { QuorateError } from '../../base/errors.ts';
import { toText } from '../byte-string.ts';
import { outputOnRewind } from '../output/item-events.ts';
import { type Item, setFailure } from '../queue/lifecycle.ts';
import type { RecordItem } from '../queue/queue-state.ts';
import { cancelChildren } from './child-links.ts';
import { cutsCompensation } from './compensation.ts';
import { withoutDeadlines } from './deadlines.ts';
import {
  editJournal,
  eventOf,
  type Items,
  type Journal,
  journalOf,
  rewriteSteps,
  stepsOf,
} from './journal.ts';
import { type Cut, cutsOf, rivalTest, stepsFrom, withRivals } from './rewind-cut.ts';
import { type KeyChoice, noteCut } from './step-keys.ts';
import { addSize, groupPath, hasSucceeded, holdsEvent, labelOf, type Step } from './step-record.ts';

/** @throws QuorateError `invalid-name` */
export function checkRewind(items: Items, item: RecordItem, from: string | undefined): void {
  if (from === undefined || from === item.failedStep) return;
  if (cutsOf(stepsOf(items, item), from).length > 0) return;
  throw new QuorateError(
    'invalid-name',
    `item "${toText(item.id)}" has no step "${from}" to retry from: get() lists its steps`,
  );
}

/** How many steps the error of {@link checkKeyChoice} names in its message, and in its details. */
const listedMax = { message: 20, details: 200 };

/** Call it for a retry with `from` and without `keys`. @throws QuorateError `invalid-config` */
export function checkKeyChoice(items: Items, item: RecordItem, from: string): void {
  const { steps, cutSteps } = planRewind(items, item, from);
  if (cutSteps.length === 0 || !cutsCompensation(steps, cutSteps, journalOf(items, item)!)) return;
  const labels = cutSteps.filter(hasSucceeded).map((step) => clipText(labelOf(step), 200));
  const rest = labels.length - listedMax.message;
  const list = `"${labels.slice(0, listedMax.message).join('", "')}"${rest > 0 ? ` and ${rest} more` : ''}`;
  throw new QuorateError(
    'invalid-config',
    `item "${toText(item.id)}" went on after a failure, so it may have undone steps that a retry from "${clipText(from, 200)}" repeats. These succeeded: ${list}. Pass keys: 'new' to do all of them again, also any that were not undone, or keys: 'same' if none was undone`,
    {
      details: { setting: 'keys', steps: labels.slice(0, listedMax.details), count: labels.length },
    },
  );
}

/** Applies {@link planRewind}. Call it once the item has left the failed state. */
export function rewind(
  items: Items,
  item: RecordItem,
  from: string | undefined,
  keys?: KeyChoice,
): void {
  const plan = planRewind(items, item, from);
  const { removed, cutSteps } = plan;
  item.failedStep = undefined;
  if (cutSteps.length > 0 && items.view.has('step-keys')) noteCut(items, item, plan, keys);
  if (items.view.has('incarnations')) {
    item.retries = (item.retries ?? 0) + 1;
    if (cutSteps.length > 0) item.cuts = (item.cuts ?? 0) + 1;
  }
  const journal = journalOf(items, item);
  if (journal === undefined) return;
  if (removed.length > 0) removeSteps(items, item, journal, plan);
  if ((journal.epoch ?? journal.reruns) !== undefined)
    Object.assign(editJournal(items, item), {
      epoch: undefined,
      suspended: undefined,
      reruns: undefined,
    });
  if (journal.failedBranches !== undefined) editJournal(items, item).failedBranches = undefined;
  cancelChildren(items, item, cutSteps, true);
}

function removeSteps(items: Items, item: RecordItem, journal: Journal, plan: RewindPlan): void {
  const { steps, kept, removed, cutSteps, cuts } = plan;
  const left = withoutDeadlines(kept, removed);
  const returned = keptEventWaits(steps, cuts, cutSteps);
  const freed = steps.reduce(addSize, 0) - [...left, ...returned].reduce(addSize, 0);
  rewriteSteps(items, item, left, freed);
  outputOnRewind(items, item, removed);
  journal.events.unshift(...Array.from(returned, eventOf));
  const consumed = cutSteps.filter((step) => !returned.has(step));
  forgetEvents(journal, consumed);
  if (items.view.has('branches')) editJournal(items, item).passed = journal.ended;
}

interface RewindPlan extends Readonly<Record<'steps' | 'kept' | 'removed', readonly Step[]>> {
  /** Where `from` cuts, and the steps from there on. */
  readonly cuts: readonly Cut[];
  readonly cutSteps: readonly Step[];
}

/**
 * What a retry removes so that it runs again: failed steps, unless the handler caught the failure and
 * went on; the step named `from` and what followed it; and what a removed race had stopped.
 */
export function planRewind(items: Items, item: RecordItem, from: string | undefined): RewindPlan {
  const { failedStep } = item;
  const journal = journalOf(items, item);
  if (journal === undefined) return { steps: [], kept: [], removed: [], cutSteps: [], cuts: [] };
  const steps = stepsOf(items, item);
  // A queue that is not a workflow records no failed steps. If `from` names the step that failed,
  // nothing was recorded after it, so nothing is cut.
  const isUnrecorded = from === failedStep && !steps.some(({ failure }) => failure !== undefined);
  const failed = items.view.has('failed-branches') ? (journal.failedBranches ?? []) : undefined;
  const cuts =
    isUnrecorded || from === undefined ? [] : cutsOf(steps, from, journal.reruns, failed);
  const following = stepsFrom(steps, cuts);
  const cutSteps = failed === undefined ? following : withRivals(steps, cuts, following);
  const [named, later] = [new Set(cuts.map(({ at }) => steps[at])), new Set(cutSteps)];
  const isNeeded = neededFailureTest(items, journal, failedStep, cutSteps);
  const isReopened = reopenedTest(journal, steps, later);
  const kept: Step[] = [];
  const removed: Step[] = [];
  for (const step of steps) {
    const { kind, failure, stoppedBy, child, effect } = step;
    // A patch is kept, so that a run stays with the code that it chose.
    const isCut =
      kind !== 'patch' && (named.has(step) || (later.has(step) && stoppedBy === undefined));
    // A child has an exact form only if its result could not be stored, which changed code may fix.
    const isUnusable = failure !== undefined || (child !== undefined && step.exact !== undefined);
    const isRerun =
      (isCut && isUnusable) || (failure !== undefined && isNeeded(step)) || isReopened(step);
    (isCut || isRerun ? removed : kept).push(step);
    if (isRerun && (child ?? effect) !== undefined) kept.push(remnantOf(step, isCut));
  }
  return { steps, kept, removed, cutSteps, cuts };
}

/** Tells whether the handler needs a failed step to run again. */
function neededFailureTest(
  items: Items,
  journal: Journal,
  failedStep: string | undefined,
  cutSteps: readonly Step[],
): (step: Step) => boolean {
  const { caught = 0 } = journal;
  const reruns = new Set(journal.reruns);
  const cutOrders = new Set(cutSteps.map(({ order }) => order));
  const isUncaught = (step: Step): boolean => {
    if (step.order === undefined) return step.lostIn === undefined;
    if (step.branch !== undefined) return reruns.has(step.order);
    // A plain queue's handler can rethrow a failure that was recorded as caught.
    if (reruns.has(step.order) && items.view.has('caught-steps')) return true;
    // A step that began before the handler last caught a failure was left behind, like the other
    // members of a rejected `Promise.all`. Nothing awaits it now.
    const isLeft = (step.caught ?? 0) < caught && step.name !== failedStep;
    return step.order > caught && !isLeft;
  };
  return (step) => {
    if (step.stoppedBy === undefined) return isUncaught(step);
    // A stopped step runs again only if the handler needed it after all, or its cause runs again.
    return (step.name === failedStep && isUncaught(step)) || cutOrders.has(step.stoppedBy);
  };
}

/** Tells whether a step is a race that runs again, or has lost such a race. */
function reopenedTest(
  journal: Journal,
  steps: readonly Step[],
  cut: ReadonlySet<Step>,
): (step: Step) => boolean {
  const reruns = new Set<number | undefined>(journal.reruns);
  const runsAgain = (step: Step): boolean =>
    step.kind === 'race' && (reruns.has(step.order) || cut.has(step));
  const paths = new Set<string | undefined>(steps.filter(runsAgain).map(groupPath));
  for (const step of steps.toReversed())
    if (step.kind === 'race' && paths.has(step.lostIn)) paths.add(groupPath(step));
  return (step) => paths.has(step.lostIn) || runsAgain(step);
}

/**
 * What stays of a step that runs again: its link, so that the same child is retried and its completed steps
 * do not run again, and its effect, which the race must report if another branch now wins.
 */
function remnantOf(step: Step, isCut: boolean): Step {
  const { kind, name, occurrence, branch, startedMs, child, effect } = step;
  return {
    kind,
    name,
    occurrence,
    ...(branch !== undefined && { branch }),
    startedMs,
    ...(child !== undefined && { child: { ...child, isDetached: true, isCut } }),
    ...(effect !== undefined && { effect }),
  };
}

/**
 * The cut waits whose events of send-or-start go back to the run, oldest first. One that beat the cut
 * step in a race does not, because it would win again at once.
 */
function keptEventWaits(
  steps: readonly Step[],
  cuts: readonly Cut[],
  cutSteps: readonly Step[],
): Set<Step> {
  const waits = cutSteps.filter((step) => step.kept !== undefined && holdsEvent(step));
  if (waits.length === 0) return new Set();
  const isRival = rivalTest(steps, cuts);
  return new Set(waits.filter((wait) => !isRival(wait)).sort((a, b) => a.order! - b.order!));
}

/** Lets the events that the removed waits had consumed be sent again, with the same keys. */
function forgetEvents(journal: Journal, removed: readonly Step[]): void {
  if (journal.sent === undefined) return;
  const consumed = new Set(
    removed.flatMap(({ name, eventKey, superseded, lostIn }) =>
      eventKey === undefined || superseded || lostIn !== undefined ? [] : `${eventKey}/${name}`,
    ),
  );
  journal.sent = journal.sent.filter(([name, key]) => !consumed.has(`${key}/${name}`));
}

/** Gives a failed item all its attempts again, in either layout. */
export function resetAttempts(item: Item): void {
  item.attempts = 0;
  if (item.forgiven !== undefined) item.forgiven = undefined;
  setFailure(item);
}

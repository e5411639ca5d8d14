/** How `retry()` resets the steps of a failed item. */
import { QuorateError } from '../../base/errors.ts';
import { toText } from '../byte-string.ts';
import { cancelChildren } from './child-links.ts';
import { withoutDeadlines } from './deadlines.ts';
import {
  addSize,
  type Items,
  type Journal,
  journalOf,
  rewriteSteps,
  type Step,
  stepsOf,
} from './journal.ts';
import { type Item, setFailure } from './lifecycle.ts';
import type { RecordItem } from './queue-state.ts';

/** @throws QuorateError `invalid-name` */
export function checkRewind(items: Items, item: RecordItem, from: string | undefined): void {
  if (from === undefined || from === item.failedStep) return;
  if (stepsOf(items, item).some(({ name }) => name === from)) return;
  throw new QuorateError(
    'invalid-name',
    `item "${toText(item.id)}" has no step "${from}" to retry from: get() lists its steps`,
  );
}

/**
 * Removes failed steps so that they run again, unless the handler caught the failure and went on.
 * Also removes the latest step named `from` and all later ones. Call it once the item has left the
 * failed state.
 */
export function rewind(items: Items, item: RecordItem, from: string | undefined): void {
  const { failedStep } = item;
  item.failedStep = undefined;
  const journal = journalOf(items, item);
  if (journal === undefined) return;
  const steps = stepsOf(items, item);
  const { caught = 0 } = journal;
  // A queue that is not a workflow records no failed steps. If `from` names the step that failed,
  // nothing was recorded after it, so nothing is cut.
  const isUnrecorded = from === failedStep && !steps.some(({ failure }) => failure !== undefined);
  const cut = isUnrecorded ? -1 : steps.findLastIndex(({ name }) => name === from);
  const cutSteps = cut < 0 ? [] : steps.slice(cut);
  const cutOrders = new Set(cutSteps.map(({ order }) => order));
  const kept: Step[] = [];
  const removed: Step[] = [];
  for (const [at, step] of steps.entries()) {
    const { kind, name, occurrence, startedMs, failure, child, order, stoppedBy } = step;
    const isCut = at === cut || (cut >= 0 && at > cut && stoppedBy === undefined);
    // A step that began before the handler last caught a failure was left behind, like the other
    // members of a rejected `Promise.all`. Nothing awaits it now, so it is not rerun if it failed.
    const isLeft = (step.caught ?? 0) < caught && name !== failedStep;
    const isUncaught = order === undefined || (order > caught && !isLeft);
    // A stopped step runs again only if the handler needed it after all, or its cause runs again.
    const isNeeded =
      stoppedBy === undefined
        ? isUncaught
        : (name === failedStep && isUncaught) || cutOrders.has(stoppedBy);
    const isRerun = failure !== undefined && (isCut || isNeeded);
    if (!isCut && !isRerun) {
      kept.push(step);
      continue;
    }
    removed.push(step);
    if (!isRerun || child === undefined) continue;
    // Keep the link, so that the same child is retried and its completed steps do not run again.
    kept.push({
      kind,
      name,
      occurrence,
      startedMs,
      child: { ...child, isDetached: true, isCut },
    });
  }
  if (removed.length === 0) return;
  const left = withoutDeadlines(kept, removed);
  rewriteSteps(items, item, left, steps.reduce(addSize, 0) - left.reduce(addSize, 0));
  forgetEvents(journal, cutSteps);
  cancelChildren(items, item, cutSteps, true);
}

/** Lets the events that the removed waits had consumed be sent again, with the same keys. */
function forgetEvents(journal: Journal, removed: readonly Step[]): void {
  if (journal.sent === undefined) return;
  const consumed = new Set(
    removed.flatMap(({ name, eventKey, superseded }) =>
      eventKey === undefined || superseded ? [] : `${eventKey}/${name}`,
    ),
  );
  journal.sent = journal.sent.filter(([name, key]) => !consumed.has(`${key}/${name}`));
}

/** Gives a failed item all its attempts again, in either layout. */
export function resetAttempts(item: Item): void {
  item.attempts = 0;
  setFailure(item);
}

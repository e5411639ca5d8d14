/**
 * Links the items of `run.invoke()`: a child that ends notifies its parents, and a parent that ends
 * cancels its children. A child's outcome is copied into its parent's journal in the same command,
 * so the child's retention does not matter.
 */

import { type ByteString, toText } from '../byte-string.ts';
import { mayResume, type ParentLink, type RecordItem } from '../queue/queue-state.ts';
import { stoppedChannel } from '../queue/stopping.ts';
import { timerKinds } from '../records/timers.ts';
import type { View } from '../view.ts';
import {
  editJournal,
  editStep,
  endStep,
  failureText,
  findStep,
  hasRoom,
  type Items,
  journalLimits,
  openSteps,
  type Step,
} from './journal.ts';
import { unstorableText } from './step-record.ts';
import { wakeHandler } from './wake-ups.ts';

type Outcome = Pick<RecordItem, 'id' | 'state' | 'result' | 'failure' | 'error'>;

/** The parents that a finished child has yet to notify, because the log entry's budget ran out. */
interface Unnotified {
  readonly outcome: Outcome;
  parents: readonly ParentLink[];
  formerParents: readonly ParentLink[];
}

/** The most parents per child. It is bounded because the child's record lists them. */
export const parentsMax = (view: View): number => (view.has('many-parents') ? 10_000 : 16);
/** So many parents are always notified at once, and checked whenever another one joins. */
const fewParents = 16;
/** Deeper descendants are cancelled by timers, which bounds the stack. */
const inlineDepthMax = 8;
let depth = 0;

/** Call it after an item has entered a final state. */
export function onItemFinished(items: Items, item: RecordItem): void {
  if (item.parents !== undefined || item.formerParents !== undefined) notifyParents(items, item);
  // A failed parent can be retried, and then still needs its children.
  if (item.hasChildren && item.state !== 'failed')
    cancelChildren(items, item, openSteps(items, item), true);
}

/**
 * Call it before an item is deleted, to cancel its children. Its parents need no notification: they
 * already have its outcome, or now wait for its replacement.
 */
export function onItemRemoved(items: Items, item: RecordItem): void {
  if (item.hasChildren) cancelChildren(items, item, openSteps(items, item), false);
}

/**
 * Cancels the children that these steps pushed and still wait for. Once the log entry's work budget
 * is spent, timers cancel the rest.
 */
export function cancelChildren(
  items: Items,
  parent: RecordItem,
  steps: readonly Step[],
  mayInline: boolean,
): void {
  const { view } = items;
  for (const { child, endedMs } of [...steps]) {
    if (child === undefined || endedMs !== undefined) continue;
    const subject = `${child.queue}/${child.id}/${items.name}/${parent.id}`;
    if (!mayInline || depth >= inlineDepthMax || view.isOverBudget) {
      view.timers.add(view.nowMs, timerKinds.orphan, subject);
      continue;
    }
    depth++;
    try {
      cancelOrphan(items.sibling(child.queue), subject);
    } finally {
      depth--;
    }
  }
}

/** @param subject the child's queue and id, followed by the parent's */
export function cancelOrphan(children: Items, subject: ByteString): void {
  const [, childId, queue, ...id] = subject.split('/');
  children.view.notify(stoppedChannel);
  const child = children.unfinished(childId!);
  if (child?.parents === undefined) return;
  const { parents } = child;
  const isLinked = parents.some((link) => link.queue === queue && link.id === id.join('/'));
  if (!isLinked || !isUnwanted(children, child)) return;
  child.isOrphan = true;
  const hasLevel = children.view.has('yielding-events');
  if (hasLevel && isGivenUp(children.sibling(queue!), id.join('/'))) child.isAbandoned = true;
  children.move(child, 'cancelled');
}

/** Whether the parent was deleted, or ended by `cancel()` of itself or of an ancestor. */
function isGivenUp(parents: Items, id: ByteString): boolean {
  const parent = parents.unfinished(id) ?? parents.failed(id) ?? parents.completedOrCancelled(id);
  return parent === undefined || (parent.state === 'cancelled' && !mayResume(parent));
}

/** A child keeps running if its parents only joined it and did not push it, or if one still waits. */
export function isUnwanted(children: Items, child: RecordItem): boolean {
  const { parents = [] } = child;
  if (!parents.some(({ isOwner }) => isOwner)) return false;
  return !parents.some((link) => waiterOf(children, child, link) !== undefined);
}

/** The links to a child. A long list is checked for parents that no longer wait only when it is full. */
export function linksOf(children: Items, child: RecordItem): ParentLink[] {
  const { parents = [] } = child;
  if (parents.length > fewParents && parents.length < parentsMax(children.view)) return parents;
  return parents.filter((link) => waiterOf(children, child, link));
}

/** The linked parent and its step, if the step still waits for this child. */
function waiterOf(
  children: Items,
  child: Pick<RecordItem, 'id'>,
  link: ParentLink,
): { readonly items: Items; readonly parent: RecordItem; readonly step: Step } | undefined {
  const items = children.sibling(link.queue);
  const parent = items.unfinished(link.id) ?? items.failed(link.id);
  const step = parent && findStep(items, parent, { kind: 'step', ...link.step });
  const isWaiting =
    step?.child?.queue === children.name &&
    step.child.id === child.id &&
    step.endedMs === undefined &&
    !step.child.isDetached;
  return isWaiting ? { items, parent: parent!, step } : undefined;
}

/** Ends a pending step with the outcome of its child, which has finished. */
export function takeOutcome(items: Items, parent: RecordItem, step: Step, child: Outcome): void {
  const subject = `item "${toText(child.id)}" of queue "${toText(step.child!.queue)}"`;
  let failure = failureOf(child, subject);
  let result = failure === undefined ? child.result : undefined;
  let exact: string | undefined;
  if (child.state === 'completed' && child.result === '' && items.view.has('unstorable-children'))
    [failure, exact] = [undefined, unstorableText(notKeptText(subject))];
  const size = (failure ?? result ?? exact)?.length ?? 0;
  if (!hasRoom(items, parent, size)) {
    const text = `the outcome of step "${step.name}" does not fit into the ${journalLimits(items.view).size} characters that one item may record: store large data under a key`;
    failure = failureText(text, 'step-limit');
    result = exact = undefined;
  }
  items.view.charge(size);
  const journal = editStep(items, parent, step, (failure ?? result ?? exact)?.length);
  step.failure = failure;
  if (exact !== undefined) step.exact = exact;
  endStep(journal, step, items.view.nowMs, result);
  wakeHandler(items, parent, journal, step);
}

function failureOf(
  { state, result, failure, error = '' }: Outcome,
  subject: string,
): string | undefined {
  if (state === 'failed') return failure ?? failureText(error);
  if (state !== 'completed') return failureText(`${subject} was cancelled`, 'item-cancelled');
  if (result !== '') return undefined;
  return failureText(notKeptText(subject), 'answer-not-kept');
}

const notKeptText = (subject: string): string =>
  `${subject} has completed, but its result was too large or not JSON`;

function notifyParents(children: Items, child: RecordItem): void {
  const { view, name } = children;
  const { id, state, result, failure, error, parents = [], formerParents = [] } = child;
  if (child.parents !== undefined) child.parents = undefined;
  if (state === 'failed' && parents.length > 0)
    child.formerParents = [...formerParents, ...parents].slice(-parentsMax(view));
  if (state === 'completed' && formerParents.length > 0) child.formerParents = undefined;
  const left: Unnotified = {
    outcome: { id, state, result, failure, error },
    parents,
    formerParents: state === 'completed' ? formerParents : [],
  };
  if (notifySome(children, left)) return;
  const subject = `${name}/${view.records.increment('#tokens')}`;
  view.records.set(`#unnotified/${subject}`, left);
  view.timers.add(view.nowMs, timerKinds.parents, subject);
}

/** Continues to notify the parents of a finished child. */
export function onParentsTimer(children: Items, subject: ByteString): void {
  const { records, timers, nowMs } = children.view;
  const key = `#unnotified/${subject}`;
  if (notifySome(children, records.edit<Unnotified>(key))) records.delete(key);
  else timers.add(nowMs + 1, timerKinds.parents, subject);
}

/** Returns whether no parent is left. */
function notifySome(children: Items, left: Unnotified): boolean {
  const { outcome } = left;
  const notifyEach = (links: readonly ParentLink[], notify: (link: ParentLink) => void) => {
    let at = 0;
    while (at < links.length && (at < fewParents || !children.view.isOverBudget))
      notify(links[at++]!);
    return links.slice(at);
  };
  left.parents = notifyEach(left.parents, (link) => {
    const waiter = waiterOf(children, outcome, link);
    if (waiter !== undefined) takeOutcome(waiter.items, waiter.parent, waiter.step, outcome);
  });
  left.formerParents = notifyEach(left.formerParents, (link) =>
    leaveResult(children, outcome, link),
  );
  return left.parents.length + left.formerParents.length === 0;
}

/** Leaves the result with a parent that saw a failure, because the child may be gone by its retry. */
function leaveResult(children: Items, child: Outcome, link: ParentLink): void {
  const items = children.sibling(link.queue);
  const parent = items.unfinished(link.id) ?? items.failed(link.id);
  if (parent === undefined) return;
  const ref = { kind: 'step', ...link.step } as const;
  const { child: known, failure } = findStep(items, parent, ref) ?? {};
  if (known?.queue !== children.name || known.id !== child.id || known.completed) return;
  if (failure === undefined && !known.isDetached) return;
  const result = hasRoom(items, parent, child.result?.length ?? 0) ? child.result : '';
  items.view.charge(result?.length ?? 0);
  editJournal(items, parent, result?.length);
  findStep(items, parent, ref, true)!.child!.completed = { result };
}

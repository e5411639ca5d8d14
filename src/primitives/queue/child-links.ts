/**
 * Links the items of `run.invoke()`: a child that ends notifies its parents, and a parent that ends
 * cancels its children. A child's outcome is copied into its parent's journal in the same command,
 * so the child's retention does not matter.
 */
import { type ByteString, toText } from '../byte-string.ts';
import { timerKinds } from '../records/timers.ts';
import {
  editJournal,
  endStep,
  failureText,
  findStep,
  hasRoom,
  type Items,
  journalOf,
  journalSizeMax,
  type Step,
  wakeHandler,
} from './journal.ts';
import type { ParentLink, RecordItem } from './queue-state.ts';

type Outcome = Pick<RecordItem, 'id' | 'state' | 'result' | 'failure' | 'error'>;

/** The most parents per child. It is bounded because one command copies the child's result to each. */
export const parentsMax = 16;
/** Deeper descendants are cancelled by timers, which bounds the stack. */
const inlineDepthMax = 8;
let depth = 0;

/** Call it after an item has entered a final state. */
export function onItemFinished(items: Items, item: RecordItem): void {
  notifyParents(items, item);
  if (item.state === 'completed') notifyFormerParents(items, item);
  // A failed parent can be retried, and then still needs its children.
  if (item.hasChildren && item.state !== 'failed')
    cancelChildren(items, item, journalOf(items, item)?.steps ?? [], true);
}

/**
 * Call it before an item is deleted, to cancel its children. Its parents need no notification: they
 * already have its outcome, or now wait for its replacement.
 */
export function onItemRemoved(items: Items, item: RecordItem): void {
  if (item.hasChildren) cancelChildren(items, item, journalOf(items, item)?.steps ?? [], false);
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
  const child = children.get('waiting', childId!);
  if (child?.parents === undefined) return;
  const { parents } = child;
  const isLinked = parents.some((link) => link.queue === queue && link.id === id.join('/'));
  // A child keeps running if its parents only joined it and did not push it, or if one still waits.
  if (!isLinked || !parents.some(({ isOwner }) => isOwner)) return;
  if (parents.some((link) => waiterOf(children, child, link) !== undefined)) return;
  child.isOrphan = true;
  children.move(child, 'cancelled');
}

/** The linked parent and its step, if the step still waits for this child. */
export function waiterOf(
  children: Items,
  child: RecordItem,
  link: ParentLink,
): { readonly items: Items; readonly parent: RecordItem; readonly step: Step } | undefined {
  const items = children.sibling(link.queue);
  const parent = items.get('waiting', link.id) ?? items.get('failed', link.id);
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
  const size = (failure ?? result)?.length ?? 0;
  if (!hasRoom(items, parent, size)) {
    const text = `the outcome of step "${step.name}" does not fit into the ${journalSizeMax} characters that one item may record: store large data under a key`;
    failure = failureText(text, 'step-limit');
    result = undefined;
  }
  items.view.charge(size);
  const journal = editJournal(items, parent, (failure ?? result)?.length);
  step.failure = failure;
  endStep(journal, step, items.view.nowMs, result);
  wakeHandler(items, parent, journal);
}

function failureOf(
  { state, result, failure, error = '' }: Outcome,
  subject: string,
): string | undefined {
  if (state === 'failed') return failure ?? failureText(error);
  if (state !== 'completed') return failureText(`${subject} was cancelled`, 'item-cancelled');
  if (result !== '') return undefined;
  const text = `${subject} has completed, but its result was too large or not JSON`;
  return failureText(text, 'answer-not-kept');
}

function notifyParents(children: Items, child: RecordItem): void {
  const { parents } = child;
  if (parents === undefined) return;
  child.parents = undefined;
  if (child.state === 'failed')
    child.formerParents = [...(child.formerParents ?? []), ...parents].slice(-parentsMax);
  for (const link of parents) {
    const waiter = waiterOf(children, child, link);
    if (waiter !== undefined) takeOutcome(waiter.items, waiter.parent, waiter.step, child);
  }
}

/** Leaves the result with the parents that saw a failure, because the child may be gone by their retry. */
function notifyFormerParents(children: Items, child: RecordItem): void {
  const { formerParents } = child;
  if (formerParents === undefined) return;
  child.formerParents = undefined;
  for (const link of formerParents) {
    const items = children.sibling(link.queue);
    const parent = items.get('waiting', link.id) ?? items.get('failed', link.id);
    if (parent === undefined) continue;
    const ref = { kind: 'step', ...link.step } as const;
    const { child: known, failure } = findStep(items, parent, ref) ?? {};
    if (known?.queue !== children.name || known.id !== child.id || known.completed) continue;
    if (failure === undefined && !known.isDetached) continue;
    const result = hasRoom(items, parent, child.result?.length ?? 0) ? child.result : '';
    items.view.charge(result?.length ?? 0);
    editJournal(items, parent, result?.length);
    findStep(items, parent, ref, true)!.child!.completed = { result };
  }
}

/** Decides whether `run.invoke()` pushes a child, resumes one, or only waits for an existing item. */

import { compareBytes } from '../../base/compare-bytes.ts';
import { crc32c } from '../../base/crc32c.ts';
import { type Push, push } from '../queue/push.ts';
import type { RecordItem } from '../queue/queue-state.ts';
import type { RecordLayout } from '../queue/record-layout.ts';
import { editJournal, journalOf, openSteps, stepsOf, touchStep } from './journal.ts';
import { resetAttempts, rewind } from './rewind.ts';
import { inheritStepKeys, stepKeysOf } from './step-keys.ts';
import { hasSucceeded } from './step-record.ts';

export interface ChildRequest {
  readonly item: Push;
  readonly body: Uint8Array;
  /** The parent was retried, and this step had invoked the same child before. */
  readonly isRerun: boolean;
  /** That retry was `from` this step or an earlier one. */
  readonly isCut: boolean;
  /** That retry asked for new keys. */
  readonly isRenewed: boolean;
}

/**
 * For a step that had succeeded, and is retried with new keys. Its chosen id would find the finished child,
 * or give a new one the same keys. Returns false if the id belongs to an item that it must wait for instead.
 */
export function restartChild(
  children: RecordLayout,
  known: RecordItem | undefined,
  { item, body }: ChildRequest,
  parent: { readonly queue: string; readonly item: RecordItem },
): boolean {
  const { queue, id } = known?.invokedBy ?? {};
  const isOwn = queue === parent.queue && (id === parent.item.id || id === parent.item.formerId);
  if (known !== undefined && !(isOwn && known.state === 'completed')) return false;
  push(children.view, { ...item, ifExists: 'replace' }, body, 'parent');
  return true;
}

/** Returns whether it started the child, which makes the parent its owner. */
export function startChild(
  children: RecordLayout,
  known: RecordItem | undefined,
  request: ChildRequest,
): boolean {
  const { item, body, isRerun } = request;
  const action = known === undefined ? 'push' : actionFor(children, known, request);
  if (action === 'resume') resume(children, known!);
  if (action !== 'push') return action === 'resume';
  const origin = known && journalOf(children, known)?.origin;
  const repeatsWork = request.isRenewed && known && stepsOf(children, known).some(hasSucceeded);
  // Those of a child that has continued as new belong to another history.
  const stepKeys = known && origin === undefined ? stepKeysOf(children, known) : undefined;
  push(children.view, { ...item, ifExists: known && 'replace' }, body, 'parent');
  // Idempotency keys stay the same through a retry, unless it asks for new ones.
  if (known === undefined || !isRerun || repeatsWork) return true;
  const child = children.find(item.id)!;
  child.generation = (origin ?? known).generation;
  if (stepKeys !== undefined) inheritStepKeys(children, child, stepKeys);
  return true;
}

function actionFor(
  children: RecordLayout,
  child: RecordItem,
  { body, isRerun, isCut }: ChildRequest,
): 'push' | 'resume' | 'wait' {
  const { state, isOrphan, result } = child;
  if (!isRerun) return isOrphan ? 'push' : 'wait';
  // An empty result could not be stored, so only a new run can produce one.
  if (state === 'completed') return isCut && result === '' ? 'push' : 'wait';
  if (state !== 'failed' && state !== 'cancelled') return 'wait';
  const stored = children.bodyOf(child);
  if (stored === undefined) return 'push';
  const { origin } = journalOf(children, child) ?? {};
  const isOutdated =
    isCut && (origin ? origin.checksum !== crc32c(body) : compareBytes(stored, body) !== 0);
  return isOutdated || (state === 'cancelled' && !isOrphan) ? 'push' : 'resume';
}

function resume(children: RecordLayout, child: RecordItem): void {
  const { isOrphan } = child;
  child.isOrphan = undefined;
  if (child.isAbandoned) child.isAbandoned = undefined;
  if (child.stop !== undefined) child.stop = undefined;
  resetAttempts(child);
  children.requeueInTurn(child, 0);
  rewind(children, child, undefined);
  if (!isOrphan || !child.hasChildren) return;
  // Its own children were cancelled with it, so it must invoke them again.
  editJournal(children, child);
  for (const step of openSteps(children, child)) {
    if (step.child === undefined) continue;
    touchStep(children, child, step);
    step.child.isDetached = true;
  }
}

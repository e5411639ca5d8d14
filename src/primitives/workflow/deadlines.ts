/**
 * Sleeps and timeouts that race a step. When a retry reruns the step, they start again, because one
 * that has expired meanwhile would beat the new attempt at once.
 */

import type { RecordItem } from '../queue/queue-state.ts';
import * as is from '../shape.ts';
import { editJournal, findStep, type Items, type Step } from './journal.ts';
import { plainRefShape, type StepRef } from './step-record.ts';

/** Each can cost a page of the journal to read and write. */
export const deadlinesMax = 64;

/** `lostTo` is the `order` of the step whose outcome ended the race. */
export const deadlineShape = is.object({ step: plainRefShape, lostTo: is.count });
export interface Deadline {
  readonly step: StepRef;
  readonly lostTo: number;
}

/** Stores what only the failing handler knows: which deadline belongs to which step. */
export function markDeadlines(items: Items, item: RecordItem, given: readonly Deadline[]): void {
  editJournal(items, item);
  for (const { step: ref, lostTo } of given.slice(-deadlinesMax)) {
    const step = findStep(items, item, ref, true);
    if (step?.wakeMs !== undefined) step.lostTo = lostTo;
  }
}

/** Drops the deadlines of the removed steps. A wait that has received an event keeps it. */
export function withoutDeadlines(kept: readonly Step[], removed: readonly Step[]): Step[] {
  const orders = new Set(removed.map(({ order }) => order));
  return kept.filter(
    ({ lostTo, result, superseded }) =>
      lostTo === undefined || !orders.has(lostTo) || result !== undefined || superseded,
  );
}

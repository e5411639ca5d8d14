/**
 * The rules of durable steps. An item's journal holds the results of its steps, its sleeps and waits,
 * and events that arrived early. A handler that runs again reads the journal instead of repeating work.
 */
import { QuorateError } from '../../base/errors.ts';
import { toText } from '../byte-string.ts';
import { applyChanges, changesShape } from '../changes.ts';
import { checkFence, fenceShape } from '../fence.ts';
import * as is from '../shape.ts';
import { rule } from '../view.ts';
import { claimRefShape, refundAttempt } from './lifecycle.ts';
import { openNativeQueue } from './open-queue.ts';
import { journalKey, type RecordItem } from './queue-state.ts';
import type { RecordLayout } from './record-layout.ts';
import { requireClaim } from './work.ts';

export const stepsMax = 1_000;
/** Measured in characters of JSON. */
export const stepResultSizeMax = 256 * 1024;
export const journalSizeMax = 2 * 2 ** 20;

const stepRefShape = is.object({
  kind: is.oneOf(['step', 'sleep', 'wait']),
  name: is.text,
  /** Counts uses of the same kind and name, from 0. */
  occurrence: is.count,
});
export type StepRef = is.Infer<typeof stepRefShape>;

export interface Step extends StepRef {
  readonly startedMs: number;
  readonly by?: string | undefined;
  /** When a sleep ends or a wait times out. */
  readonly wakeMs?: number | undefined;
  endedMs?: number;
  /** The order in which steps ended, so that a replayed race has the same winner. */
  order?: number;
  /** JSON. */
  result?: string | undefined;
}

interface Journal {
  readonly steps: Step[];
  readonly events: { readonly name: string; readonly value: string }[];
  ended: number;
  size: number;
  /** How long an idle handler waits before it suspends. See {@link resumeItem}. */
  lingerMs?: number;
}

/** What a handler needs to continue. */
export interface Recorded {
  readonly steps: readonly Step[];
  readonly lingerMs?: number | undefined;
}

const feature = 'durable steps';

/** Records a step's result with its writes, or starts a sleep or wait. Repeating it changes nothing. */
export const recordStep = rule({
  name: 'step',
  args: is.object({
    queue: is.name,
    claim: claimRefShape,
    step: stepRefShape,
    /** How long a step took, or how long a sleep or wait lasts. */
    durationMs: is.optional(is.duration),
    result: is.optional(is.text),
    changes: is.optional(changesShape),
  }),
  run(view, { queue, claim, step: ref, durationMs, result, changes }, blobs): Step {
    const layout = openNativeQueue(view, 'write', queue, feature);
    const item = requireClaim(layout, claim);
    const { nowMs } = view;
    const known = findStep(stepsOf(layout, item), ref);
    if (known !== undefined) {
      editJournal(layout, item, 0);
      layout.renew(item);
      return { ...known };
    }
    const size = ref.name.length + (result?.length ?? 0);
    checkRoom(layout, item, 'steps', size);
    view.requireSpace(true);
    applyChanges(view, changes, blobs, true);
    const journal = editJournal(layout, item, size);
    layout.renew(item);
    if (ref.kind === 'step') {
      const step: Step = { ...ref, startedMs: nowMs - (durationMs ?? 0), by: item.by };
      journal.steps.push(step);
      end(journal, step, nowMs, result);
      // The caller has the result already.
      return { ...step, result: undefined };
    }
    const wakeMs = durationMs === undefined ? undefined : nowMs + durationMs;
    const step: Step = { ...ref, startedMs: nowMs, wakeMs };
    journal.steps.push(step);
    const early =
      ref.kind === 'wait' ? journal.events.findIndex(({ name }) => name === ref.name) : -1;
    if (early >= 0) end(journal, step, nowMs, journal.events.splice(early, 1)[0]!.value);
    else if (durationMs === 0) end(journal, step, nowMs, undefined);
    return { ...step };
  },
});

/** Frees the worker until one of the pending sleeps or waits ends. */
export const suspendItem = rule({
  name: 'suspend',
  args: is.object({ queue: is.name, claim: claimRefShape, pending: is.list(stepRefShape) }),
  run(view, { queue, claim, pending }): null {
    const layout = openNativeQueue(view, 'write', queue, feature);
    const item = layout.claimed(claim);
    if (item === undefined) return null;
    const { steps } = editJournal(layout, item, 0);
    let wakeMs = Number.POSITIVE_INFINITY;
    for (const ref of pending) {
      const step = findStep(steps, ref);
      wakeMs = Math.min(wakeMs, step?.endedMs ?? step?.wakeMs ?? wakeMs);
    }
    refundAttempt(item);
    item.crashes = undefined;
    if (wakeMs <= view.nowMs) layout.move(item, 'waiting');
    else layout.move(item, 'sleeping', wakeMs - view.nowMs);
    return null;
  },
});

/**
 * Undoes a suspension that came too early: the handler went on, so it had been awaiting something
 * other than its pending sleeps and waits. Its later runs get `lingerMs` to do so.
 */
export const resumeItem = rule({
  name: 'resume',
  args: is.object({ queue: is.name, id: is.name, lingerMs: is.duration }),
  run(view, { queue, id, lingerMs }): null {
    const layout = openNativeQueue(view, 'write', queue, feature);
    const item = layout.get('waiting', id);
    if (item === undefined) return null;
    const journal = editJournal(layout, item, 0);
    journal.lingerMs = Math.max(journal.lingerMs ?? 0, lingerMs);
    if (item.state === 'sleeping') layout.move(item, 'waiting');
    return null;
  },
});

/** Delivers or stores an event. Returns false if the item is unknown, completed or cancelled. */
export const sendEvent = rule({
  name: 'send',
  args: is.object({
    queue: is.name,
    id: is.name,
    name: is.text,
    value: is.text,
    holding: is.optional(fenceShape),
  }),
  run(view, { queue, id, name, value, holding }): boolean {
    const layout = openNativeQueue(view, 'write', queue, 'send()');
    checkFence(view, holding);
    const item = layout.get('waiting', id) ?? layout.failed(id);
    if (item === undefined) return false;
    const size = name.length + value.length;
    checkRoom(layout, item, 'events', size);
    view.requireSpace();
    const journal = editJournal(layout, item, size);
    const waiting = journal.steps.find(
      (step) => step.kind === 'wait' && step.name === name && step.endedMs === undefined,
    );
    if (waiting === undefined) journal.events.push({ name, value });
    else {
      end(journal, waiting, view.nowMs, value);
      if (item.state === 'sleeping') layout.move(item, 'waiting');
    }
    return true;
  },
});

export const readSteps = rule({
  name: 'steps',
  query: true,
  args: is.object({ queue: is.name, claim: claimRefShape }),
  run(view, { queue, claim }): Recorded {
    const layout = openNativeQueue(view, 'read', queue, feature);
    const journal = journalOf(layout, requireClaim(layout, claim));
    return { steps: journal?.steps ?? [], lingerMs: journal?.lingerMs };
  },
});

export function stepsOf(layout: RecordLayout, item: RecordItem): readonly Step[] {
  return journalOf(layout, item)?.steps ?? [];
}

function journalOf({ view, name }: RecordLayout, item: RecordItem): Journal | undefined {
  return item.hasSteps ? view.records.get(journalKey(name, item.id)) : undefined;
}

function findStep(steps: readonly Step[], { kind, name, occurrence }: StepRef): Step | undefined {
  return steps.find(
    (step) => step.occurrence === occurrence && step.name === name && step.kind === kind,
  );
}

/** @throws QuorateError `step-limit` */
function checkRoom(
  layout: RecordLayout,
  item: RecordItem,
  list: 'steps' | 'events',
  size: number,
): void {
  const journal = journalOf(layout, item);
  const id = toText(item.id);
  if ((journal?.[list].length ?? 0) >= stepsMax) {
    const text = `item "${id}" already has the maximum of ${stepsMax} ${list}: continue in a new item`;
    throw new QuorateError('step-limit', text);
  }
  if ((journal?.size ?? 0) + size > journalSizeMax) {
    const text = `the step results and events of item "${id}" would exceed ${journalSizeMax} characters of JSON: store large data under a key and pass the key`;
    throw new QuorateError('step-limit', text);
  }
}

/** Opens the journal for a change, after ending the sleeps and waits whose time is up. */
function editJournal(layout: RecordLayout, item: RecordItem, addedSize: number): Journal {
  const { records, nowMs } = layout.view;
  const key = journalKey(layout.name, item.id);
  if (!item.hasSteps) records.set<Journal>(key, { steps: [], events: [], ended: 0, size: 0 });
  item.hasSteps = true;
  // A failed item's size is part of the retained total, and must stay what was added to it.
  if (item.state !== 'failed') item.bytes += addedSize;
  layout.touch(item);
  const journal = records.edit<Journal>(key, addedSize);
  journal.size += addedSize;
  const due = journal.steps.filter(
    ({ endedMs, wakeMs }) => endedMs === undefined && wakeMs !== undefined && wakeMs <= nowMs,
  );
  for (const step of due.sort((a, b) => a.wakeMs! - b.wakeMs!))
    end(journal, step, step.wakeMs!, undefined);
  return journal;
}

function end(journal: Journal, step: Step, atMs: number, result: string | undefined): void {
  step.endedMs = atMs;
  step.order = ++journal.ended;
  step.result = result;
}

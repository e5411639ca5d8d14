/**
 * An item's journal: its steps, sleeps and waits, and events that arrived early. The stored layout
 * must stay compatible.
 *
 * The main record (the head) holds what is pending or recent. Ended steps move to pages, so that
 * recording a step costs the same however many came before it.
 */
import { clipText } from '../../base/clip-text.ts';
import { QuorateError } from '../../base/errors.ts';
import { stringifyJson } from '../../base/json.ts';
import { type ByteString, toText } from '../byte-string.ts';
import * as is from '../shape.ts';
import type { NativeView } from '../view.ts';
import { resultLengthMax } from './item-texts.ts';
import type { ItemState } from './lifecycle.ts';
import { journalKey, type QueueState, queueKey, type RecordItem } from './queue-state.ts';

export const stepsMax = 1_000;
/** Measured in characters of JSON. */
export const stepResultSizeMax = resultLengthMax;
export const journalSizeMax = 2 * 2 ** 20;
export const failureSizeMax = 16 * 1024;
const pageSteps = 32;
const pageSize = 32 * 1024;
/** The work-budget charge, in bytes, for each step scanned in the journal's main record. */
const scannedStepBytes = 200;

export const stepRefShape = is.object({
  kind: is.oneOf(['step', 'sleep', 'wait']),
  name: is.text,
  /** Counts uses of the same kind and name, from 0. */
  occurrence: is.count,
});
export type StepRef = is.Infer<typeof stepRefShape>;

export interface Step extends StepRef {
  readonly startedMs: number;
  by?: string | undefined;
  /** When a sleep ends or a wait times out. */
  readonly wakeMs?: number | undefined;
  endedMs?: number | undefined;
  /** The order in which steps ended, so that a replayed race has the same winner. */
  order?: number | undefined;
  /** The step's result, as JSON text. */
  result?: string | undefined;
  /** JSON. The failure is final if the step has ended. */
  failure?: string | undefined;
  /** Attempts that failed or crashed. */
  failures?: number | undefined;
  /** The `order` of the latest failed step that the handler had caught when it called this step. */
  caught?: number | undefined;
  /** The `order` of the step whose outcome made this one unneeded, so that it ended as failed. */
  stoppedBy?: number | undefined;
  /** When the backoff ends. */
  retryAtMs?: number | undefined;
  /**
   * The token of the claim that is running this step. Set by `startStep` until the attempt ends.
   */
  token?: number | undefined;
  child?: ChildLink | undefined;
  /** For a sleep or wait: the `order` of the step that it raced. See `deadlines.ts`. */
  lostTo?: number | undefined;
  /** The idempotency key of the event that ended this wait. */
  eventKey?: string | undefined;
  /** A later `waitFor` replaced this one, which therefore never returns to the handler. */
  superseded?: boolean | undefined;
  /**
   * The step's index in the order of recording. Assigned when steps move to pages, so the latest
   * lack it.
   */
  position?: number | undefined;
}

/** The child item whose outcome ends a step. */
export interface ChildLink {
  readonly queue: ByteString;
  readonly id: ByteString;
  /** The step failed, and `retry()` asked to run the child again. */
  isDetached?: boolean;
  /** That retry had `from`, so the child's payload may change. */
  isCut?: boolean;
  /** The failed child was retried alone and completed, so a retry of the parent must not repeat it. */
  completed?: { readonly result: string | undefined };
}

export interface Journal {
  steps: Step[];
  readonly events: {
    readonly name: string;
    readonly value: string;
    readonly key?: string | undefined;
  }[];
  ended: number;
  size: number;
  /** How long an idle handler waits before it suspends. */
  lingerMs?: number;
  /** One summary per page of ended steps: their key hashes, highest `order` and total size. */
  pages?: { readonly hashes: number[]; readonly order: number; readonly size: number }[];
  /** The name and idempotency key of each event received, to drop duplicate `send()` calls. */
  sent?: [name: string, key: string][];
  /** The handler caught the failures of steps up to this `order`, and continued. */
  caught?: number;
  /**
   * The latest run that crashed (lost its session). `isSettled`: the item has made progress since.
   */
  lost?: { readonly token: number; isSettled: boolean; isExcused?: boolean };
  /** When the item wakes, if it is suspended until a failed step's next attempt. */
  backoffMs?: number | undefined;
}

/** The part of `RecordLayout` that this module needs. Importing the class would create a cycle. */
export interface Items {
  readonly view: NativeView;
  readonly name: ByteString;
  get(state: ItemState, id: ByteString): RecordItem | undefined;
  touch(item: RecordItem): void;
  wake(item: RecordItem): void;
  move(item: RecordItem, state: ItemState): void;
  sibling(name: ByteString): Items;
}

export const stepsChannel = (queue: ByteString, id: ByteString): string => `steps/${queue}/${id}`;
export const keyOf = ({ kind, name, occurrence }: StepRef): string =>
  `${kind}/${occurrence}/${name}`;

const pageKey = ({ name }: Items, { id }: RecordItem, page: number): ByteString =>
  `#step-page/${page}/${name}/${id}`;

export function journalOf({ view, name }: Items, item: RecordItem): Journal | undefined {
  return item.hasSteps ? view.records.get(journalKey(name, item.id)) : undefined;
}

/**
 * The steps in the order in which they were recorded. Pages in which no step has an `order` above
 * `after` are skipped.
 */
export function stepsOf(items: Items, item: RecordItem, after = -1): readonly Step[] {
  const { steps = [], pages = [] } = journalOf(items, item) ?? {};
  if (pages.length === 0) return steps;
  return pages
    .flatMap(({ order }, page) => (order > after ? readPage(items, item, page) : []))
    .concat(steps)
    .sort((a, b) => (a.position ?? stepsMax) - (b.position ?? stepsMax));
}

/** @param edits the caller may change the step, and has called {@link editJournal} */
export function findStep(
  items: Items,
  item: RecordItem,
  ref: StepRef,
  edits = false,
): Step | undefined {
  const { steps = [], pages = [] } = journalOf(items, item) ?? {};
  const matches = (step: Step): boolean =>
    step.occurrence === ref.occurrence && step.name === ref.name && step.kind === ref.kind;
  const recent = steps.find(matches);
  if (recent !== undefined || pages.length === 0) return recent;
  const hash = hashOf(ref);
  for (let page = 0; page < pages.length; page++) {
    const step = pages[page]!.hashes.includes(hash) && readPage(items, item, page).find(matches);
    if (!step) continue;
    if (edits) items.view.records.edit(pageKey(items, item, page));
    return step;
  }
  return undefined;
}

export function hasRoom(items: Items, item: RecordItem, size: number): boolean {
  return (journalOf(items, item)?.size ?? 0) + size <= journalSizeMax;
}

/**
 * @param list the list that gets another entry, if any
 * @throws QuorateError `step-limit`
 */
export function checkRoom(
  items: Items,
  item: RecordItem,
  list: 'steps' | 'events' | undefined,
  size: number,
): void {
  const journal = journalOf(items, item);
  const paged = list === 'steps' ? pagedCount(journal) : 0;
  if (list !== undefined && paged + (journal?.[list].length ?? 0) >= stepsMax) {
    const text = `item "${toText(item.id)}" already has the maximum of ${stepsMax} ${list}: continue in a new item`;
    throw new QuorateError('step-limit', text);
  }
  if ((journal?.size ?? 0) + size > journalSizeMax) {
    const text = `the step results and events of item "${toText(item.id)}" would exceed ${journalSizeMax} characters of JSON: store large data under a key and pass the key`;
    throw new QuorateError('step-limit', text);
  }
}

/** Opens the journal for a change, after ending the sleeps and waits whose time is up. */
export function editJournal(items: Items, item: RecordItem, addedSize = 0): Journal {
  const { records, nowMs } = items.view;
  const key = journalKey(items.name, item.id);
  // The journal can be missing: release 0.3 could store two items with one id, and deleted their
  // shared journal along with the first.
  const isLost = item.hasSteps && records.get(key) === undefined && items.view.has('store-guards');
  if (!item.hasSteps || isLost)
    records.set<Journal>(key, { steps: [], events: [], ended: 0, size: 0 });
  item.hasSteps = true;
  if (item.state !== 'failed') item.bytes = Math.max(0, item.bytes + addedSize);
  else if (addedSize > 0 && items.view.has('workflows')) {
    // A failed item's size is part of its queue's total. Release 0.3 changed neither.
    item.bytes += addedSize;
    records.edit<QueueState>(queueKey(items.name)).retainedBytes.failed += addedSize;
  }
  items.touch(item);
  const journal = records.edit<Journal>(key, addedSize);
  journal.size += addedSize;
  // Charge for the scan: pending steps never move to pages, and a wide `Promise.all` makes many.
  if (journal.steps.length > pageSteps && items.view.has('workflows'))
    items.view.charge(journal.steps.length * scannedStepBytes);
  endDueSteps(journal, nowMs);
  return journal;
}

function endDueSteps(journal: Journal, nowMs: number): void {
  const { steps } = journal;
  const due: Step[] = [];
  for (let at = 0; at < steps.length; at++) {
    const { endedMs, wakeMs } = steps[at]!;
    if (endedMs === undefined && wakeMs !== undefined && wakeMs <= nowMs) due.push(steps[at]!);
  }
  if (due.length === 0) return;
  for (const step of due.sort((a, b) => a.wakeMs! - b.wakeMs!))
    endStep(journal, step, step.wakeMs!, undefined);
}

export function endStep(
  journal: Journal,
  step: Step,
  atMs: number,
  result: string | undefined,
): void {
  step.endedMs = atMs;
  step.order = ++journal.ended;
  step.result = result;
}

/** Notifies the handler of a step that ended outside its worker, as by an event or a child item. */
export function wakeHandler(items: Items, item: RecordItem, { backoffMs }: Journal): void {
  const backsOff =
    item.state === 'delayed' && backoffMs !== undefined && backoffMs === item.timerMs;
  if (item.state === 'sleeping' || backsOff) items.wake(item);
  else if (item.state === 'running') items.view.notify(stepsChannel(items.name, item.id));
}

/**
 * Moves ended steps from the journal's main record to pages, once they fill one. The journal must
 * be open for a change.
 */
export function pageOut(items: Items, item: RecordItem, journal: Journal): void {
  const { view } = items;
  const { steps } = journal;
  const isSmall =
    steps.length < pageSteps && (journal.size < pageSize || steps.reduce(addSize, 0) < pageSize);
  if (isSmall || !view.has('workflows')) return;
  let page: Step[] = [];
  let size = 0;
  const paged = new Set<Step>();
  let position = pagedCount(journal);
  for (const step of journal.steps) {
    if (step.endedMs === undefined) continue;
    size += sizeOfStep(step);
    if (page.push(step) < pageSteps && size < pageSize) continue;
    if (paged.size === 0) {
      for (const each of journal.steps) {
        each.position ??= position;
        position++;
      }
    }
    journal.pages ??= [];
    const key = pageKey(items, item, journal.pages.length);
    view.records.set(key, page);
    view.records.edit(key, size);
    const order = Math.max(...page.map((each) => each.order ?? 0));
    journal.pages.push({ hashes: page.map(hashOf), order, size });
    item.pagedBytes = (item.pagedBytes ?? 0) + size;
    for (const each of page) paged.add(each);
    page = [];
    size = 0;
  }
  if (paged.size > 0) journal.steps = journal.steps.filter((step) => !paged.has(step));
}

/** Replaces all steps. */
export function rewriteSteps(items: Items, item: RecordItem, steps: Step[], freed: number): void {
  deletePages(items, item);
  const journal = editJournal(items, item, -freed);
  for (const step of steps) step.position = undefined;
  journal.steps = steps;
  journal.pages = [];
  item.pagedBytes = undefined;
  pageOut(items, item, journal);
}

export function deleteJournal(items: Items, item: RecordItem): void {
  deletePages(items, item);
  if (item.hasSteps) items.view.records.delete(journalKey(items.name, item.id));
}

export const addSize = (sum: number, step: Step): number => sum + sizeOfStep(step);

export function sizeOfStep({ name, result, failure, child }: Step): number {
  return name.length + ((result ?? child?.completed?.result)?.length ?? 0) + (failure?.length ?? 0);
}

/** A failure that the store itself reports, in the form in which workers record theirs. */
export function failureText(message: string, code?: string): string {
  const name = code === undefined ? 'Error' : 'QuorateError';
  return stringifyJson({ name, message: clipText(message, 2_000), fields: { code } });
}

function deletePages(items: Items, item: RecordItem): void {
  if (item.pagedBytes === undefined) return;
  const { pages = [] } = journalOf(items, item) ?? {};
  for (let page = 0; page < pages.length; page++)
    items.view.records.delete(pageKey(items, item, page));
}

function readPage(items: Items, item: RecordItem, page: number): Step[] {
  items.view.charge(journalOf(items, item)!.pages![page]!.size);
  return items.view.records.get<Step[]>(pageKey(items, item, page))!;
}

function pagedCount(journal: Journal | undefined): number {
  return journal?.pages?.reduce((sum, { hashes }) => sum + hashes.length, 0) ?? 0;
}

/** FNV-1a, cut to a small integer. A collision only costs reading a page. */
function hashOf(ref: StepRef): number {
  const key = keyOf(ref);
  let hash = 0x811c9dc5;
  for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193);
  return hash >>> 8;
}

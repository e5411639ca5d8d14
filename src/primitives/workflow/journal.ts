/**
 * An item's journal: its steps, sleeps and waits, and events that arrived early. The stored layout
 * must stay compatible.
 *
 * The main record (the head) holds the recent steps. Older ones move to pages, so that recording a
 * step costs the same however many came before it. Release 0.4 moved only ended steps, and listed
 * their hashes in the head. Later pages also take pending steps, and are found through an index.
 */
import { assert } from '../../base/assert.ts';
import { clipText } from '../../base/clip-text.ts';
import { QuorateError } from '../../base/errors.ts';
import { stringifyJson } from '../../base/json.ts';
import { type ByteString, toText } from '../byte-string.ts';
import { resultLengthMax } from '../queue/item-texts.ts';
import type { ItemState } from '../queue/lifecycle.ts';
import {
  isFinished,
  journalKey,
  type QueueState,
  queueKey,
  type RecordItem,
} from '../queue/queue-state.ts';
import type { NativeView, View } from '../view.ts';
import { hashOf, JournalIndex } from './journal-index.ts';
import {
  addSize,
  isMarker,
  type Kept,
  keyOf,
  type Step,
  type StepRef,
  sizeOfStep,
  type WakeBatch,
} from './step-record.ts';

export type { Step, StepRef } from './step-record.ts';

/** How many steps, and how many characters of JSON, one item may record. */
export function journalLimits(view: Pick<View, 'has'>): { steps: number; size: number } {
  return view.has('long-journals') ? currentLimits : releasedLimits;
}
export const journalSizeMax = 32 * 2 ** 20;
export const currentLimits = { steps: 10_000, size: journalSizeMax };
export const releasedLimits = { steps: 1_000, size: 2 * 2 ** 20 };
/** For the events that no wait has taken yet. They stay in the head. */
export const eventsMax = 1_000;
export const eventsSizeMax = 2 * 2 ** 20;
/** Measured in characters of JSON. */
export const stepResultSizeMax = resultLengthMax;
export const failureSizeMax = 16 * 1024;
/** Each branch of the widest map can have several. */
const markersMax = 40_000;
/** Sorts after every position. */
const unpaged = 2 ** 30;
const pageSteps = 32;
const pageSize = 32 * 1024;
/** The work-budget charge, in bytes, for each step scanned in the journal's main record. */
const scannedStepBytes = 200;

export interface StoredEvent {
  readonly name: string;
  readonly value: string;
  readonly key?: string | undefined;
  /** Grows with each event. The list keeps the order only within a name, once a wait has given one back. */
  readonly arrival?: number | undefined;
  kept?: Kept | undefined;
}

export type SentKey = [name: string, key: string, isKept?: true];

interface PageSummary {
  /** The key hashes of its steps. Empty if the page is indexed. */
  readonly hashes: number[];
  /** The highest `order` in it. */
  order: number;
  size: number;
  /** Only if it is indexed: how many of its steps are pending, and the `version` of its last change. */
  open?: number;
  version?: number;
}

export interface Journal {
  steps: Step[];
  readonly events: StoredEvent[];
  ended: number;
  size: number;
  /** It began at level 0.10 or later, so its handler cannot rely on `run.postpone()` in a step. */
  readonly isMarked?: true;
  /** How long an idle handler waits before it suspends. */
  lingerMs?: number;
  pages?: PageSummary[];
  /** The number of steps in pages. Set once a page is indexed. */
  paged?: number | undefined;
  /** How many of its records are races and patches. They have a limit of their own. */
  markers?: number | undefined;
  /** Counts the changes to indexed pages. */
  version?: number;
  /** Identifies this history: a worker's copy with the same epoch only lacks later changes. */
  epoch?: number | undefined;
  /** The last suspension: its claim, when that began, and the last `order` that the handler had. */
  suspended?:
    | { readonly token: number; readonly startedMs: number; readonly seen: number }
    | undefined;
  /** The `order` of each race, and of each failed step in a branch, that a retry runs again. */
  reruns?: number[] | undefined;
  /** The branches of maps that had failed when the item did. */
  failedBranches?: readonly string[] | undefined;
  /** The last `order` before a retry removed steps. The handler had gone on from all outcomes up to it. */
  passed?: number;
  /** For a child that has continued as new: the checksum of its first payload, and that `generation`. */
  origin?: { readonly checksum: number; readonly generation: string | undefined };
  /** The name and idempotency key of each event received, to drop duplicate `send()` calls. */
  sent?: SentKey[] | undefined;
  /** The run read an event before it continued as new. */
  hasRead?: true;
  /** The handler caught the failures of steps up to this `order`, and continued. */
  caught?: number;
  /**
   * The latest run that crashed (lost its session). `isSettled`: the item has made progress since.
   */
  lost?: { readonly token: number; isSettled: boolean; isExcused?: boolean; hasSurvived?: boolean };
  /** When the item wakes, if it is suspended until a failed step's next attempt. */
  backoffMs?: number | undefined;
  /** Set by the latest suspension. */
  batch?: WakeBatch | undefined;
}

/** The part of `RecordLayout` that this module needs. Importing the class would create a cycle. */
export interface Items {
  readonly view: NativeView;
  readonly name: ByteString;
  unfinished(id: ByteString): RecordItem | undefined;
  completedOrCancelled(id: ByteString): RecordItem | undefined;
  failed(id: ByteString): RecordItem | undefined;
  touch(item: RecordItem): void;
  wakeWithNewTurn(item: RecordItem): void;
  move(item: RecordItem, state: ItemState): void;
  sibling(name: ByteString): Items;
}

export const stepsChannel = (queue: ByteString, id: ByteString): string => `steps/${queue}/${id}`;

const pageKey = ({ name }: Items, { id }: RecordItem, page: number): ByteString =>
  `#step-page/${page}/${name}/${id}`;

export function journalOf({ view, name }: Items, item: RecordItem): Journal | undefined {
  return item.hasSteps ? view.records.get(journalKey(name, item.id)) : undefined;
}

/**
 * The steps in the order in which they were recorded. Pages in which no step is pending or has an
 * `order` above `after` are skipped.
 */
export function stepsOf(items: Items, item: RecordItem, after = -1): readonly Step[] {
  const { steps = [], pages = [] } = journalOf(items, item) ?? {};
  if (pages.length === 0) return steps;
  return pages
    .flatMap(({ order, open }, page) => (order > after || open ? readPage(items, item, page) : []))
    .concat(steps)
    .sort((a, b) => (a.position ?? unpaged) - (b.position ?? unpaged));
}

/** The steps that have not ended. */
export function openSteps(items: Items, item: RecordItem): Step[] {
  const { steps = [], pages = [] } = journalOf(items, item) ?? {};
  return pages
    .flatMap(({ open }, page) => (open ? readPage(items, item, page) : []))
    .concat(steps)
    .filter(isPending);
}

/** The pending wait that gets the next event with this name. The journal must be open for a change. */
export function firstWait(
  items: Items,
  item: RecordItem,
  journal: Journal,
  name: string,
): Step | undefined {
  const isWait = (step: Step): boolean => step.kind === 'wait' && isPending(step);
  if (journal.paged !== undefined) {
    const index = indexOf(items, item);
    for (const page of index.pagesWithWait(name)) {
      const waits = readPage(items, item, page).filter(isWait);
      const names = waits.map((step) => step.name);
      if (names.includes(name)) return waits[names.indexOf(name)];
      index.dropWait(name, page, names);
    }
  }
  return journal.steps.find((step) => step.name === name && isWait(step));
}

/** @param edits the caller may change the step, and has called {@link editJournal} */
export function findStep(
  items: Items,
  item: RecordItem,
  ref: StepRef,
  edits = false,
): Step | undefined {
  const { steps = [], pages = [], paged } = journalOf(items, item) ?? {};
  const matches = (step: Step): boolean =>
    step.occurrence === ref.occurrence &&
    step.name === ref.name &&
    step.kind === ref.kind &&
    step.branch === ref.branch;
  const recent = steps.find(matches);
  if (recent !== undefined || pages.length === 0) return recent;
  for (const page of paged === undefined ? [] : indexOf(items, item).pagesWithStep(ref)) {
    const step = readPage(items, item, page).find(matches);
    if (step === undefined) continue;
    if (edits) touchStep(items, item, step);
    return step;
  }
  const hash = hashOf(keyOf(ref));
  for (let page = 0; page < pages.length && pages[page]!.open === undefined; page++) {
    const step = pages[page]!.hashes.includes(hash) && readPage(items, item, page).find(matches);
    if (!step) continue;
    if (edits) items.view.records.edit(pageKey(items, item, page));
    return step;
  }
  return undefined;
}

export function hasRoom(items: Items, item: RecordItem, size: number): boolean {
  return (journalOf(items, item)?.size ?? 0) + size <= journalLimits(items.view).size;
}

/**
 * @param list the list that gets another entry, if any
 * @throws QuorateError `step-limit`
 */
export function checkRoom(
  items: Items,
  item: RecordItem,
  list: 'steps' | 'events' | 'races and patches' | undefined,
  size: number,
): void {
  const journal = journalOf(items, item);
  const max = journalLimits(items.view);
  const events = list === 'events' ? firmEventsOf(items, item) : [];
  const [count = 0, countMax] =
    list === 'steps'
      ? [stepCount(journal), max.steps]
      : list === 'events'
        ? [events.length, eventsMax]
        : [journal?.markers, markersMax];
  if (list !== undefined && count >= countMax) {
    const text = `item "${toText(item.id)}" already has the maximum of ${countMax} ${list}: continue in a new item`;
    throw new QuorateError('step-limit', text);
  }
  if ((journal?.size ?? 0) + size > max.size) {
    const text = `the step results and events of item "${toText(item.id)}" would exceed ${max.size} characters of JSON: store large data under a key and pass the key`;
    throw new QuorateError('step-limit', text);
  }
  if (list !== 'events' || max === releasedLimits) return;
  if (events.reduce(addEventSize, size) <= eventsSizeMax) return;
  const text = `the unconsumed events of item "${toText(item.id)}" would exceed ${eventsSizeMax} characters of JSON: send smaller ones, or wait until it has consumed some`;
  throw new QuorateError('step-limit', text);
}

/** The event that a wait holds. */
export function eventOf({ name, result, eventKey, arrival, kept }: Step): StoredEvent {
  const event = { name, value: result!, key: eventKey };
  return { ...event, ...(arrival !== undefined && { arrival }), ...(kept && { kept }) };
}

/** Ends a wait with an event. Call {@link editStep} first. */
export function endWait(journal: Journal, wait: Step, atMs: number, event: StoredEvent): void {
  if (event.key !== undefined) wait.eventKey = event.key;
  if (event.arrival !== undefined) wait.arrival = event.arrival;
  if (event.kept !== undefined) wait.kept = event.kept;
  endStep(journal, wait, atMs, event.value);
}

/** Whether a send may drop the event to make room. See `yielding-events.ts`. */
export function givesWay({ kept }: StoredEvent, holder: RecordItem): boolean {
  return kept?.yields === true && (kept.isLeftOver === true || isFinished(holder.state));
}

/** The events that count towards the limits of the inbox. */
export function firmEventsOf(items: Items, item: RecordItem): StoredEvent[] {
  return journalOf(items, item)?.events.filter((event) => !givesWay(event, item)) ?? [];
}

export const addEventSize = (sum: number, { name, value }: StoredEvent): number =>
  sum + name.length + value.length;

export function stepCount(journal: Journal | undefined): number {
  return pagedCount(journal) + (journal?.steps.length ?? 0) - (journal?.markers ?? 0);
}

/** Opens the journal for a change, after ending the sleeps and waits whose time is up. */
export function editJournal(items: Items, item: RecordItem, addedSize = 0): Journal {
  const { records, nowMs } = items.view;
  const key = journalKey(items.name, item.id);
  // The journal can be missing: release 0.3 could store two items with one id, and deleted their
  // shared journal along with the first.
  const isLost =
    item.hasSteps && records.get(key) === undefined && items.view.has('checked-item-ids');
  if (!item.hasSteps || isLost) {
    const empty: Journal = { steps: [], events: [], ended: 0, size: 0 };
    records.set(key, items.view.has('marked-journals') ? { ...empty, isMarked: true } : empty);
  }
  item.hasSteps = true;
  if (item.state !== 'failed') item.bytes = Math.max(0, item.bytes + addedSize);
  else if (addedSize > 0 && items.view.has('item-weights')) {
    // A failed item's size is part of its queue's total. Release 0.3 changed neither.
    item.bytes += addedSize;
    if (!item.isSpared)
      records.edit<QueueState>(queueKey(items.name)).retainedBytes.failed += addedSize;
  }
  items.touch(item);
  const journal = records.edit<Journal>(key, addedSize);
  journal.size += addedSize;
  // Charge for the scan: release 0.4 keeps all pending steps in the head.
  if (journal.steps.length > pageSteps && items.view.has('work-budget'))
    items.view.charge(journal.steps.length * scannedStepBytes);
  endDueSteps(items, item, journal, nowMs);
  return journal;
}

/** Like {@link editJournal}, for a change to this step. */
export function editStep(items: Items, item: RecordItem, step: Step, addedSize = 0): Journal {
  const journal = editJournal(items, item, addedSize);
  touchStep(items, item, step, addedSize);
  return journal;
}

/** Marks the step's page as changed, if it has one. The journal must be open for a change. */
export function touchStep(items: Items, item: RecordItem, { page }: Step, addedSize = 0): void {
  if (page === undefined) return;
  const journal = journalOf(items, item)!;
  const summary = journal.pages![page]!;
  items.view.records.edit(pageKey(items, item, page), addedSize);
  summary.version = ++journal.version!;
  summary.size += addedSize;
  item.pagedBytes! += addedSize;
}

function endDueSteps(items: Items, item: RecordItem, journal: Journal, nowMs: number): void {
  let { steps } = journal;
  if (journal.paged !== undefined) {
    const pages = [...indexOf(items, item).takeDue(nowMs)].sort((a, b) => a - b);
    steps = pages.flatMap((page) => readPage(items, item, page)).concat(steps);
  }
  const due: Step[] = [];
  for (let at = 0; at < steps.length; at++) {
    const { endedMs, wakeMs } = steps[at]!;
    if (endedMs === undefined && wakeMs !== undefined && wakeMs <= nowMs) due.push(steps[at]!);
  }
  if (due.length === 0) return;
  for (const step of due.sort((a, b) => a.wakeMs! - b.wakeMs!)) {
    touchStep(items, item, step);
    endStep(journal, step, step.wakeMs!, undefined);
  }
}

/** Gives a step its outcome and the next `order`. Call {@link editStep} first. */
export function endStep(
  journal: Journal,
  step: Step,
  atMs: number,
  result: string | undefined,
): void {
  closeStep(journal, step, atMs);
  step.order = ++journal.ended;
  step.result = result;
  if (step.page !== undefined) journal.pages![step.page]!.order = step.order;
}

/** Ends a step without an outcome for the handler. Call {@link editStep} first. */
export function closeStep(journal: Journal, step: Step, atMs: number): void {
  if (step.page !== undefined && isPending(step)) journal.pages![step.page]!.open!--;
  step.endedMs = atMs;
}

/**
 * Moves steps from the journal's main record to pages, once they fill one. The journal must
 * be open for a change.
 */
export function pageOut(items: Items, item: RecordItem, journal: Journal): void {
  const { view } = items;
  const { steps } = journal;
  const isSmall =
    steps.length < pageSteps && (journal.size < pageSize || steps.reduce(addSize, 0) < pageSize);
  if (isSmall || !view.has('paged-journals')) return;
  if (view.has('long-journals')) return pageOutAll(items, item, journal);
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
    journal.pages.push({ hashes: page.map(keyOf).map(hashOf), order, size });
    item.pagedBytes = (item.pagedBytes ?? 0) + size;
    for (const each of page) paged.add(each);
    page = [];
    size = 0;
  }
  if (paged.size > 0) journal.steps = journal.steps.filter((step) => !paged.has(step));
}

function pageOutAll(items: Items, item: RecordItem, journal: Journal): void {
  const { records } = items.view;
  const index = indexOf(items, item);
  const { steps } = journal;
  const first = pagedCount(journal);
  journal.pages ??= [];
  journal.version = (journal.version ?? 0) + 1;
  const { pages, version } = journal;
  for (let at = 0; at < steps.length;) {
    const page: Step[] = [];
    const summary = { hashes: [], order: 0, size: 0, open: 0, version };
    while (at < steps.length && page.length < pageSteps && summary.size < pageSize) {
      const step = steps[at]!;
      step.position ??= first + at;
      step.page = pages.length;
      index.add(step, step.page);
      summary.order = Math.max(summary.order, step.order ?? 0);
      summary.size += sizeOfStep(step);
      if (isPending(step)) summary.open++;
      page.push(step);
      at++;
    }
    const key = pageKey(items, item, pages.length);
    records.set(key, page);
    records.edit(key, summary.size);
    pages.push(summary);
    item.pagedBytes = (item.pagedBytes ?? 0) + summary.size;
  }
  journal.paged = first + steps.length;
  journal.steps = [];
}

/** Replaces all steps. */
export function rewriteSteps(items: Items, item: RecordItem, steps: Step[], freed: number): void {
  deletePages(items, item);
  const journal = editJournal(items, item, -freed);
  for (const step of steps) {
    step.position = undefined;
    if (step.page !== undefined) step.page = undefined;
  }
  if (journal.paged !== undefined) journal.paged = undefined;
  if (journal.markers !== undefined) journal.markers = steps.filter(isMarker).length;
  journal.steps = steps;
  journal.pages = [];
  item.pagedBytes = undefined;
  pageOut(items, item, journal);
}

export function deleteJournal(items: Items, item: RecordItem): void {
  deletePages(items, item);
  if (item.hasSteps) items.view.records.delete(journalKey(items.name, item.id));
}

/** A failure that the store itself reports, in the form in which workers record theirs. */
export function failureText(message: string, code?: string, isFatal?: true): string {
  const name = code === undefined ? 'Error' : 'QuorateError';
  return stringifyJson({ name, message: clipText(message, 2_000), fields: { code }, isFatal });
}

function deletePages(items: Items, item: RecordItem): void {
  if (item.pagedBytes === undefined) return;
  const { pages = [], paged } = journalOf(items, item) ?? {};
  if (paged !== undefined) indexOf(items, item).clear();
  for (let page = 0; page < pages.length; page++)
    items.view.records.delete(pageKey(items, item, page));
}

export function readPage(items: Items, item: RecordItem, page: number): Step[] {
  const summary = journalOf(items, item)?.pages?.[page];
  assert(summary !== undefined, 'a journal lists each of its pages');
  items.view.charge(summary.size);
  return items.view.records.get<Step[]>(pageKey(items, item, page))!;
}

function pagedCount(journal: Journal | undefined): number {
  return journal?.paged ?? journal?.pages?.reduce((sum, { hashes }) => sum + hashes.length, 0) ?? 0;
}

const isPending = ({ endedMs }: Step): boolean => endedMs === undefined;

const indexOf = ({ view, name }: Items, { id }: RecordItem): JournalIndex =>
  new JournalIndex(view.records, name, id);

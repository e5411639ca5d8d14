/**
 * Decides which idempotency keys a run's steps get after `retry(id, { from, keys })`.
 *
 * Such a retry *cuts* the history: it removes the step `from` and what followed it. If a removed step had
 * succeeded, another system knows its key. Running it again with that key must have no effect if the work
 * still stands, but work that was undone needs a new key. The caller says which, and this file remembers it.
 *
 * Two things identify a step's work, and both are computed by the worker:
 *
 * - Its key names the run, the step and its occurrence, and ends in `~RENEWAL` once it has been renewed.
 * - The ids of its children and pushes are hashes that include the item's `cuts`, which counts the
 *   retries that have cut steps. So by default, a step that runs again pushes new items.
 *
 * For example, the step `charge` of `orders/42` succeeds, and the run is then retried three times from it:
 *
 * | Retry | `keys`   | Stored for `charge`               | Its next key           | Its pushes hash `cuts` as |
 * |-------|----------|-----------------------------------|------------------------|---------------------------|
 * |       |          | nothing                           | `orders/42/charge/0`   | 0                         |
 * | 1     | `'new'`  | `{ renewal: 1, isRenewed: true }` | `orders/42/charge/0~1` | 1, the item's count       |
 * | 2     | `'same'` | `{ renewal: 1, cuts: 1 }`         | `orders/42/charge/0~1` | 1, as stored              |
 * | 3     | unset    | `{ renewal: 1 }`                  | `orders/42/charge/0~1` | 3, the item's count       |
 *
 * Keys in a `map()` contain their branch's number, or *slot*. If a map over [a, b] is cut and runs again over
 * [b, c], numbering by position would give b the key of a. So the record also has a digest of each slot's
 * item: b keeps slot 1, and c gets the new slot 2.
 *
 * The record is stored beside the journal, and only for a run that has begun a map or been cut. Its field
 * names are a stored format.
 */
import { releaseOf } from '../../base/behaviours.ts';
import { QuorateError } from '../../base/errors.ts';
import { type ByteString, toText } from '../byte-string.ts';
import type { RecordItem } from '../queue/queue-state.ts';
import * as is from '../shape.ts';
import { editJournal, type Items, journalOf } from './journal.ts';
import {
  groupsOf,
  hasSucceeded,
  isRewound,
  keyOf,
  type Step,
  type StepRef,
} from './step-record.ts';

export const keyChoices = ['new', 'same'] as const;
export type KeyChoice = (typeof keyChoices)[number];

/** Which item of a map has which slot. Until the map is cut, an item's slot is its index. */
export const mapListShape = is.object({
  path: is.text,
  /** For each slot that was ever used, the digest of its item. */
  digests: is.list(is.text),
  /** The slot of each item in the latest list. Absent if that is its index. */
  slots: is.optional(is.list(is.count)),
});

export type MapList = is.Infer<typeof mapListShape> & {
  /** A retry has cut all of the map, so its next list may differ, and finds its slots by value. */
  isOpen?: true;
};

/** What retries have decided for a step that had succeeded. */
export interface StepKey {
  /** The key's suffix: the number of the latest retry with `keys: 'new'` that cut this step. */
  readonly renewal?: number | undefined;
  /** No later retry has cut it, so a child with a chosen id must start over too. */
  readonly isRenewed?: true;
  /** After `keys: 'same'`: the item's `cuts` when the step ran, which its pushes use instead of the current count. */
  readonly cuts?: number | undefined;
  /** After `keys: 'same'`: the id of the child that the step had invoked. */
  readonly child?: ByteString | undefined;
}

export interface StepKeys {
  /** By `keyOf`. */
  readonly steps: Record<string, StepKey>;
  /** By path. */
  readonly maps: Record<string, MapList>;
  /** The characters that `maps` takes. */
  mapsSize?: number | undefined;
  /** For each cut, the `order` of the journal's latest outcome. It tells which cuts came after a step. */
  readonly cutsAt: number[];
}

const recordKey = ({ name }: Items, { id }: RecordItem): ByteString => `#step-keys/${name}/${id}`;

export function stepKeysOf(items: Items, item: RecordItem): StepKeys | undefined {
  return item.hasStepKeys ? items.view.records.get<StepKeys>(recordKey(items, item)) : undefined;
}

export function setStepKeys(items: Items, item: RecordItem, keys: StepKeys): StepKeys {
  items.touch(item);
  item.hasStepKeys = true;
  return items.view.records.set(recordKey(items, item), keys);
}

export function editStepKeys(items: Items, item: RecordItem, addedSize: number): StepKeys {
  if (stepKeysOf(items, item) === undefined)
    setStepKeys(items, item, { steps: {}, maps: {}, cutsAt: [] });
  return items.view.records.edit<StepKeys>(recordKey(items, item), addedSize);
}

export function deleteStepKeys(items: Items, item: RecordItem): void {
  if (item.hasStepKeys) items.view.records.delete(recordKey(items, item));
}

/** Whether the latest retry that cut this step, after it had succeeded, asked for a new key. */
export function isRenewed(items: Items, item: RecordItem, ref: StepRef): boolean {
  return stepKeysOf(items, item)?.steps[keyOf(ref)]?.isRenewed === true;
}

/**
 * For a worker before release 0.7, which derives every key from the item's id and the step's position.
 * @throws QuorateError `native-store-required` if that gives other keys, so that its attempt fails
 */
export function rejectIfKeysDiffer(items: Items, item: RecordItem): void {
  const { steps = {}, maps = {} } = stepKeysOf(items, item) ?? {};
  const hasChosenKeys = Object.values(steps).some(
    ({ renewal, cuts }) => renewal !== undefined || cuts !== undefined,
  );
  const hasMovedItems = Object.values(maps).some(({ slots }) =>
    slots?.some((slot, index) => slot !== index),
  );
  if (!hasChosenKeys && !hasMovedItems && item.formerId === undefined) return;
  throw new QuorateError(
    'native-store-required',
    `this worker would use the wrong idempotency keys for the retried item "${toText(item.id)}": upgrade it to Quorate 0.7, and retry the item`,
    { details: { feature: releaseOf('step-keys') } },
  );
}

/** Records a retry's choice for the steps that it cuts. Call it before the item's `retries` and `cuts` rise. */
export function noteCut(
  items: Items,
  item: RecordItem,
  plan: Readonly<Record<'kept' | 'removed' | 'cutSteps', readonly Step[]>>,
  choice: KeyChoice | undefined,
): void {
  const cut = new Set(plan.cutSteps);
  const succeeded = plan.removed.filter((step) => cut.has(step) && hasSucceeded(step));
  const size = succeeded.reduce((sum, step) => sum + keyOf(step).length, 0);
  const keys = editStepKeys(items, item, size);
  for (const step of succeeded) {
    const key = nextKeyOf(item, keys, step, choice);
    if (key !== undefined) keys.steps[keyOf(step)] = key;
  }
  keys.cutsAt.push(journalOf(items, item)!.ended);
  openCutMaps(keys, plan.kept);
  if (choice === 'new') renewFailedChildren(plan.kept);
}

/** A map of which no step remains may come back with another list. */
function openCutMaps({ maps }: StepKeys, kept: readonly Step[]): void {
  const remainingGroups = kept.filter(isReplayed).flatMap(groupsOf);
  const remainingPaths = new Set(remainingGroups.map(({ path }) => path));
  for (const list of Object.values(maps)) if (!remainingPaths.has(list.path)) list.isOpen = true;
}

/** A failed child that starts over, because its payload has changed, repeats its succeeded steps too. */
function renewFailedChildren(kept: readonly Step[]): void {
  for (const { child } of kept) if (child?.isDetached && child.isCut) child.isRenewed = true;
}

/** What to store for a succeeded step that is cut. Undefined if there is nothing to remember. */
function nextKeyOf(
  item: RecordItem,
  keys: StepKeys,
  step: Step,
  choice: KeyChoice | undefined,
): StepKey | undefined {
  const earlier = keys.steps[keyOf(step)];
  switch (choice) {
    case 'new':
      return { renewal: (item.retries ?? 0) + 1, isRenewed: true };
    case 'same': {
      const cuts = earlier?.cuts ?? (item.cuts ?? 0) - countCutsAfter(step, keys);
      return { renewal: earlier?.renewal, cuts, child: step.child?.id };
    }
    case undefined:
      return earlier && { renewal: earlier.renewal };
  }
}

/** How many earlier retries cut the run at a later step, after this one had ended. */
function countCutsAfter({ order = Number.POSITIVE_INFINITY }: Step, { cutsAt }: StepKeys): number {
  const cutsBefore = cutsAt.findLastIndex((latestOrder) => latestOrder < order) + 1;
  return cutsAt.length - cutsBefore;
}

/** False for what a retry leaves in the journal even inside a cut: patches, stopped steps and links to failed children. */
function isReplayed(step: Step): boolean {
  return step.kind !== 'patch' && step.stoppedBy === undefined && !isRewound(step);
}

/**
 * Gives an item that starts over with the keys of a failed one, and another payload, that one's decisions
 * about them. Its pushes derive from a new incarnation, so nothing about those applies.
 */
export function inheritStepKeys(items: Items, item: RecordItem, earlier: StepKeys): void {
  // A worker reads the keys with the journal.
  editJournal(items, item);
  const steps = Object.entries(earlier.steps).map(([key, { renewal }]) => [key, { renewal }]);
  // Copied, because the failed item may live on under another id, and records must share nothing that changes.
  const maps: StepKeys['maps'] = {};
  for (const list of Object.values(earlier.maps)) maps[list.path] = { ...list, isOpen: true };
  setStepKeys(items, item, {
    steps: Object.fromEntries(steps),
    maps,
    mapsSize: earlier.mapsSize,
    cutsAt: [],
  });
}

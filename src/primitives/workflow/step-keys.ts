/**
 * What keeps one idempotency key to one effect when a retry cuts steps. It is a record beside the journal,
 * which only runs have that began a map, or were retried `from` a step. The stored layout must stay compatible.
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

/** A branch of a map has a *slot*, which is in its path and so in its keys. At first, that is its index. */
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
  /** The number of the latest retry that gave it a new key. */
  readonly renewal?: number | undefined;
  /** The latest retry that cut it had `keys: 'new'`. */
  readonly isRenewed?: true;
  /** After `keys: 'same'`: the item's `cuts` from which its pushes derive their ids, and its child. */
  readonly cuts?: number | undefined;
  readonly child?: ByteString | undefined;
}

export interface StepKeys {
  /** By `keyOf`. */
  readonly steps: Record<string, StepKey>;
  /** By path. */
  readonly maps: Record<string, MapList>;
  /** The characters that `maps` takes. */
  mapsSize?: number | undefined;
  /** The journal's last `order` at each retry that cut steps. */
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

/** Call it when a retry cuts steps, before the item's `retries` and `cuts` count it. */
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
  const replayed = new Set(
    plan.kept
      .filter(isReplayed)
      .flatMap(groupsOf)
      .map(({ path }) => path),
  );
  for (const list of Object.values(keys.maps)) if (!replayed.has(list.path)) list.isOpen = true;
  if (choice !== 'new') return;
  // A failed child that starts over, because its payload has changed, repeats its succeeded steps too.
  for (const { child } of plan.kept) if (child?.isDetached && child.isCut) child.isRenewed = true;
}

function nextKeyOf(
  { retries = 0, cuts = 0 }: RecordItem,
  { steps, cutsAt }: StepKeys,
  step: Step,
  choice: KeyChoice | undefined,
): StepKey | undefined {
  if (choice === 'new') return { renewal: retries + 1, isRenewed: true };
  const known = steps[keyOf(step)];
  if (choice === undefined) return known && { renewal: known.renewal };
  const { order = Number.POSITIVE_INFINITY, child } = step;
  const cutsSince = cutsAt.length - 1 - cutsAt.findLastIndex((ended) => ended < order);
  return { renewal: known?.renewal, cuts: known?.cuts ?? cuts - cutsSince, child: child?.id };
}

/** A retry also keeps patches, stopped steps and the links of failed children, although it cuts them. */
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

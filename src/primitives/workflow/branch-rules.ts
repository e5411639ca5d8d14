/** The store operations behind `run.race()`, `run.map()` and `run.patched()`. */

import { QuorateError } from '../../base/errors.ts';
import { outputOnRace } from '../output/item-events.ts';
import { claimRefShape } from '../queue/lifecycle.ts';
import { noteCall } from '../queue/newer-code.ts';
import { openNativeQueue } from '../queue/open-queue.ts';
import type { RecordItem } from '../queue/queue-state.ts';
import type { RecordLayout } from '../queue/record-layout.ts';
import { requireClaim } from '../queue/work.ts';
import * as is from '../shape.ts';
import { rule } from '../view.ts';
import { cancelChildren } from './child-links.ts';
import { markDeadlines } from './deadlines.ts';
import { offerEvent } from './events.ts';
import {
  checkRoom,
  closeStep,
  editJournal,
  editStep,
  endStep,
  eventOf,
  failureSizeMax,
  failureText,
  findStep,
  type Journal,
  journalLimits,
  pageOut,
  type StoredEvent,
} from './journal.ts';
import { rewind } from './rewind.ts';
import { editStepKeys, type MapList, mapListShape, stepKeysOf } from './step-keys.ts';
import {
  anyRefShape,
  groupPath,
  holdsEvent,
  type Step,
  type StepRef,
  sizeOfRef,
  sizeOfStep,
  stepRefShape,
} from './step-record.ts';
import { copyOf } from './steps.ts';
import { openStep } from './workflow-steps.ts';

const feature = 'workflows';
const since = 'branches';
/** Each can cost a page of the journal, and the cancellation of a child. */
export const losersPerCall = 64;
export const failedBranchesSizeMax = 384 * 1024;

const markerFields = (kind: StepRef['kind']) => ({
  queue: is.name,
  claim: claimRefShape,
  step: (ref: unknown): ref is StepRef => anyRefShape(ref) && ref.kind === kind,
  caught: is.optional(is.count),
});

const loserShape = is.object({
  step: anyRefShape,
  /** What the worker has learned about the step's work. */
  effect: is.optional(is.oneOf(['done', 'unknown', 'none'])),
});
export type Loser = is.Infer<typeof loserShape>;

/**
 * Records the winner of a race, and stops calls of the other branches. The worker repeats it until nothing
 * of theirs runs, and then `ends` the race. The first winner stays.
 */
export const decideRace = rule({
  name: 'race',
  since,
  args: is.object({
    ...markerFields('race'),
    winner: is.text,
    seen: is.count,
    /** What the winner threw, unless that is the recorded failure of a step. */
    failure: is.optional((json): json is string => is.text(json) && json.length <= failureSizeMax),
    losers: (list): list is readonly Loser[] =>
      is.list(loserShape)(list) && list.length <= losersPerCall,
    ends: is.flag,
  }),
  isEssential: () => true,
  run(view, { queue, claim, step: ref, caught, winner, seen, failure, losers, ends }): Step {
    const layout = openNativeQueue(view, 'write', queue, feature);
    const item = requireClaim(layout, claim);
    const known = findStep(layout, item, ref);
    if (known?.endedMs !== undefined) return copyOf(known);
    const race = known ?? { ...ref, startedMs: view.nowMs, winner, seen, failure };
    // A full store does not prevent this, because the losers would run on.
    if (known === undefined) checkRoom(layout, item, 'races and patches', sizeOfStep(race));
    const journal = openStep(layout, item, race, known, caught);
    if (known === undefined) {
      editJournal(layout, item, sizeOfStep(race) - sizeOfRef(ref));
      journal.markers = (journal.markers ?? 0) + 1;
    }
    const orphans = stopLosers(layout, item, journal, groupPath(ref), losers);
    if (ends) outputOnRace(layout, item, race);
    if (ends) endStep(journal, race, view.nowMs, undefined);
    pageOut(layout, item, journal);
    const result = copyOf(race);
    // This comes last, because cancelling a child can in turn change this item.
    cancelChildren(layout, item, orphans, true);
    return result;
  },
});

/** Returns the steps with children, as they were while pending. */
function stopLosers(
  layout: RecordLayout,
  item: RecordItem,
  journal: Journal,
  race: string,
  losers: readonly Loser[],
): Step[] {
  const orphans: Step[] = [];
  const taken: Step[] = [];
  for (const { step: ref, effect } of losers) {
    const step = findStep(layout, item, ref, true);
    if (step === undefined || !step.branch?.startsWith(`${race}/`)) continue;
    const isPending = step.endedMs === undefined;
    if (!isPending && step.lostIn === undefined && step.kind !== 'sleep' && step.kind !== 'wait')
      continue;
    if (holdsEvent(step)) taken.push(step);
    step.lostIn ??= race;
    if (isPending && step.child !== undefined) {
      const child = layout.sibling(step.child.queue).unfinished(step.child.id);
      const isOwn = child?.parents?.some((link) => link.isOwner && link.id === item.id);
      if (isOwn && (child!.state === 'running' || child!.crashes)) step.effect = 'unknown';
      orphans.push(copyOf(step));
    }
    if (isPending && step.token !== undefined && effect === undefined) step.effect = 'unknown';
    if (effect === 'done' || effect === 'unknown') step.effect = effect;
    // That only says that the latest attempt did nothing. An earlier one may have been cut off.
    else if (effect === 'none' && step.child !== undefined) step.effect = undefined;
    if (!isPending) continue;
    if (step.kind === 'step' && step.failure === undefined) {
      step.failure = failureText('the step was stopped, because its branch lost a race', 'aborted');
      step.failures ??= 0;
      editStep(layout, item, step, step.failure.length);
    }
    Object.assign(step, { token: undefined, retryAtMs: undefined });
    closeStep(journal, step, layout.view.nowMs);
  }
  // The wait keeps its copy, which the loser gets again on a replay.
  const left: StoredEvent[] = [];
  for (const event of taken.sort((a, b) => a.order! - b.order!).map(eventOf)) {
    editJournal(layout, item, event.value.length);
    if (!offerEvent(layout, item, journal, event)) left.push(event);
  }
  journal.events.unshift(...left);
  return orphans;
}

/** Records the answer of `patched()`. It has no `order`, because a replay needs it when it is called. */
export const recordPatch = rule({
  name: 'patch',
  since,
  args: is.object({ ...markerFields('patch'), isPatched: is.flag }),
  isEssential: () => true,
  run(view, { queue, claim, step: ref, isPatched }): Step {
    const layout = openNativeQueue(view, 'write', queue, feature);
    const item = requireClaim(layout, claim);
    const known = findStep(layout, item, ref);
    if (known !== undefined) return copyOf(known);
    const result = String(isPatched);
    checkRoom(layout, item, 'races and patches', sizeOfRef(ref) + result.length);
    view.requireSpace(true);
    const step = { ...ref, startedMs: view.nowMs, endedMs: view.nowMs, result };
    const journal = editJournal(layout, item, sizeOfStep(step));
    journal.steps.push(step);
    journal.markers = (journal.markers ?? 0) + 1;
    layout.renew(item);
    noteCall(layout, item);
    pageOut(layout, item, journal);
    return copyOf(step);
  },
});

/** Before a run fails, stores what only its handler knows: which failures in branches it did not catch. */
export const markReruns = rule({
  name: 'reruns',
  since,
  args: is.object({
    queue: is.name,
    claim: claimRefShape,
    orders: is.list(is.count),
    deadlines: is.list(is.object({ step: stepRefShape, lostTo: is.count })),
    /** The item has another attempt, which should run them again as a retry would. */
    rewinds: is.optional(is.flag),
    /** The branches of maps that have failed, even if the handler caught that. */
    branches: is.optional(
      (paths): paths is readonly string[] =>
        is.list(is.text)(paths) && paths.join().length <= failedBranchesSizeMax,
    ),
  }),
  needs: ({ branches }) => branches && 'failed-branches',
  isEssential: () => true,
  run(view, { queue, claim, orders, deadlines, rewinds, branches }): null {
    const layout = openNativeQueue(view, 'write', queue, feature);
    const item = requireClaim(layout, claim);
    markDeadlines(layout, item, deadlines);
    editJournal(layout, item).reruns = orders.slice(0, 2 * journalLimits(view).steps);
    if (branches !== undefined) editJournal(layout, item).failedBranches = [...branches];
    if (rewinds) rewind(layout, item, undefined);
    return null;
  },
});

/** The most characters that the lists of one run's maps may take. */
const mapListsSizeMax = 4 * 2 ** 20;

function sizeOfList({ path, digests, slots = [] }: MapList): number {
  return digests.reduce(
    (sum, { length }) => sum + length + 3,
    2 * path.length + 7 * slots.length + 40,
  );
}

/** Stores which item each branch of a map has. See `step-keys.ts`. */
export const recordMapList = rule({
  name: 'map-list',
  since: 'step-keys',
  args: is.object({
    queue: is.name,
    claim: claimRefShape,
    // A path has a slash, so it cannot name a property that every object has.
    list: (list): list is MapList => mapListShape(list) && list.path.includes('/'),
  }),
  isEssential: () => true,
  run(view, { queue, claim, list }): null {
    const layout = openNativeQueue(view, 'write', queue, feature);
    const item = requireClaim(layout, claim);
    const { path, digests, slots } = list;
    const { maps, mapsSize = 0 } = stepKeysOf(layout, item) ?? {};
    const known = maps?.[path];
    const addedSize = Math.max(0, sizeOfList(list) - (known ? sizeOfList(known) : 0));
    if (mapsSize + addedSize > mapListsSizeMax) {
      const text = `the lists of this run's maps would exceed ${mapListsSizeMax} characters: use fewer items in one run`;
      throw new QuorateError('step-limit', text);
    }
    view.requireSpace(true);
    const keys = editStepKeys(layout, item, addedSize);
    keys.maps[path] = { path, digests: [...digests], slots: slots && [...slots] };
    keys.mapsSize = mapsSize + addedSize;
    layout.renew(item);
    return null;
  },
});

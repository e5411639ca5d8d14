/** The store operations that end a run with steps, and account for the events that it has not consumed. */

import { newerOf } from '../../base/behaviours.ts';
import { crc32c } from '../../base/crc32c.ts';
import { applyChanges, changesShape } from '../changes.ts';
import { checkLength, resultLengthMax } from '../queue/item-texts.ts';
import { traitFields, traitsOf } from '../queue/item-traits.ts';
import { claimRefShape, featureOfClaim, writingClaimShape } from '../queue/lifecycle.ts';
import { noteCall } from '../queue/newer-code.ts';
import { openNativeQueue } from '../queue/open-queue.ts';
import { featureOfTraits } from '../queue/push.ts';
import type { RecordItem } from '../queue/queue-state.ts';
import type { RecordLayout } from '../queue/record-layout.ts';
import { endStopping } from '../queue/wind-down.ts';
import { completeClaim } from '../queue/work.ts';
import * as is from '../shape.ts';
import { requireBlobs, rule } from '../view.ts';
import { fillInbox, giveBack, hasReadEvent, setStarter, starterOf } from './inbox.ts';
import {
  eventOf,
  findStep,
  type Journal,
  journalOf,
  type StoredEvent,
  stepsOf,
} from './journal.ts';
import { holdsEvent, type Step, stepRefShape } from './step-record.ts';

const feature = 'durable steps';
const since = 'run-endings';
const namesReportedMax = 10;

const endingFields = {
  queue: is.name,
  claim: claimRefShape,
  changes: is.optional(changesShape),
  /** The handler has had the outcomes up to this `order`, except those of the `unread` waits. */
  seen: is.count,
  unread: is.optional(is.list(stepRefShape)),
};
const endingShape = is.object(endingFields);
type Ending = is.Infer<typeof endingShape>;

export interface Unconsumed {
  readonly count: number;
  readonly names: readonly string[];
  /** Some are from send-or-start, and wait in the item for the id's next run. */
  readonly areKept?: true;
}

/** Like `completeItem`. Returns false if the claim has ended, or else the unconsumed events, if any. */
export const completeRun = rule({
  name: 'run-complete',
  since,
  args: is.object({ ...endingFields, claim: writingClaimShape, result: is.optional(is.text) }),
  needs: ({ claim, changes }) => newerOf(featureOfClaim(claim), featureOfTraits(changes?.pushes)),
  isEssential: () => true,
  run(view, args, blobs): boolean | Unconsumed {
    const { queue, claim, result, changes } = args;
    const layout = openNativeQueue(view, 'write', queue, feature);
    const suspended = suspendedBy(layout, claim);
    const item = suspended ?? layout.claimed(claim);
    let events = item?.hasSteps ? unconsumed(layout, item, args) : [];
    const keepEvents = (): void => {
      if (item === undefined || (!item.hasStarter && item.formerId === undefined)) return;
      giveBack(layout, item, unreadWaits(layout, item, args));
      const hasNextRun = item.hasSuccessor || (item.hasStarter && hasReadEvent(layout, item));
      if (hasNextRun) events = events.filter(({ kept }) => kept === undefined);
    };
    if (suspended !== undefined) {
      checkLength(view, result, resultLengthMax);
      applyChanges(view, changes, blobs, true);
      keepEvents();
      suspended.attempts++;
      layout.complete(suspended, result);
    } else if (!completeClaim(view, args, blobs, keepEvents)) return false;
    if (events.length === 0) return true;
    const names = [...new Set(events.map(({ name }) => name))].slice(0, namesReportedMax);
    const areKept = events.some(({ kept }) => kept !== undefined);
    return { count: events.length, names, ...(areKept && { areKept }) };
  },
});

/** Replaces the item with one that has the last blob as its payload. Returns false if the claim has ended. */
export const continueRun = rule({
  name: 'run-continue',
  since,
  args: is.object({ ...endingFields, incarnation: traitFields.incarnation }),
  needs: ({ changes, incarnation }) =>
    featureOfTraits(changes?.pushes) ?? (incarnation === undefined ? undefined : 'incarnations'),
  isEssential: () => true,
  run(view, args, blobs): boolean {
    const { queue, claim, changes } = args;
    const layout = openNativeQueue(view, 'write', queue, feature);
    const item = layout.claimed(claim);
    if (item === undefined) return endStopping(layout, claim, 'stopped') ?? false;
    requireBlobs(blobs, 1);
    view.requireSpace(true);
    applyChanges(view, changes, blobs.slice(0, -1), true);
    const events = unconsumed(layout, item, args);
    const { sent = [], lingerMs } = journalOf(layout, item) ?? {};
    const origin = originOf(layout, item);
    const { id, priority, group, trace, attemptsMax } = item;
    const starter = starterOf(layout, item);
    const hasRead = starter && hasReadEvent(layout, item, new Set(unreadWaits(layout, item, args)));
    noteCall(layout, item);
    layout.remove(item);
    const traits = { ...traitsOf(item), incarnation: args.incarnation };
    const pushed = {
      id,
      priority,
      group,
      trace,
      attemptsMax,
      ...traits,
      ifExists: 'replace',
    } as const;
    const next = layout.insert(pushed, blobs.at(-1)!, 0);
    for (const field of [
      'tickets',
      'parents',
      'formerParents',
      'invokedBy',
      'hasSuccessor',
      'formerId',
      'eventMode',
      'startedMs',
      'firstStartedMs',
    ] as const)
      if (item[field] !== undefined) Object.assign(next, { [field]: item[field] });
    if (starter !== undefined) setStarter(layout, next, starter);
    const journal = fillInbox(layout, next, { events, sent });
    if (hasRead) journal.hasRead = true;
    if (lingerMs !== undefined) journal.lingerMs = lingerMs;
    if (origin !== undefined) journal.origin = origin;
    return true;
  },
});

function originOf(layout: RecordLayout, item: RecordItem): Journal['origin'] {
  const { origin } = journalOf(layout, item) ?? {};
  if (origin !== undefined || item.invokedBy === undefined) return origin;
  return { checksum: crc32c(layout.bodyOf(item)!), generation: item.generation };
}

/** The item, if this claim suspended it and no worker has started it since. */
function suspendedBy(layout: RecordLayout, { id, token }: { id: string; token: number }) {
  const item = layout.unfinished(id);
  if (item === undefined || item.state === 'running') return undefined;
  const { suspended } = journalOf(layout, item) ?? {};
  return suspended?.token === token && suspended.startedMs === item.startedMs ? item : undefined;
}

/** In the order in which they arrived. */
function unconsumed(layout: RecordLayout, item: RecordItem, ending: Ending): StoredEvent[] {
  const { events = [] } = journalOf(layout, item) ?? {};
  return unreadWaits(layout, item, ending).map(eventOf).concat(events);
}

/** The waits that hold an event which the handler has not had, in the order in which they ended. */
function unreadWaits(
  layout: RecordLayout,
  item: RecordItem,
  { seen, unread = [] }: Ending,
): Step[] {
  const { ended = 0 } = journalOf(layout, item) ?? {};
  const waits = new Set<Step>();
  if (ended > seen)
    for (const step of stepsOf(layout, item, seen)) if ((step.order ?? 0) > seen) waits.add(step);
  for (const ref of unread) {
    const step = findStep(layout, item, ref);
    if (step !== undefined) waits.add(step);
  }
  return [...waits].filter(holdsEvent).sort((a, b) => a.order! - b.order!);
}

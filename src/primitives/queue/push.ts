/** Adds an item to a queue, as one of the changes of a write. */

import type { RuleBehaviour } from '../../base/behaviours.ts';
import { queuePrefix } from '../record-keys.ts';
import * as is from '../shape.ts';
import { type NativeView, native, type View } from '../view.ts';
import type { NextRun } from '../workflow/inbox.ts';
import { startNextRun } from '../workflow/next-run.ts';
import { bounded, boundOf, isPastBound } from './debounce.ts';
import { traitFields, traitsOf } from './item-traits.ts';
import { keptStateOf } from './kept-ids.ts';
import { KeyLayout } from './key-layout.ts';
import { hasFailedByWaiting, type QueueLayout } from './lifecycle.ts';
import { hasOwnRetention, isFinished, type NewItem, type RecordItem } from './queue-state.ts';
import { RecordLayout } from './record-layout.ts';
import { priorityMax } from './start-order.ts';
import { delayOf, setSuccessor, successorOf, takeSuccessor } from './successors.ts';
import { dropUnclaimed, mergeTickets } from './tickets.ts';

export const pushShape = is.object({
  queue: is.name,
  id: is.name,
  /** The caller chose the id, so an item with it may exist. The library generates unique ids. */
  chosen: is.optional(is.flag),
  delayMs: is.optional(is.duration),
  priority: is.optional(is.between(-priorityMax, priorityMax)),
  group: is.optional(is.name),
  trace: is.optional(is.text),
  /** By default, a push of a known id does nothing. */
  ifExists: is.optional(is.oneOf(['replace', 'replace-finished', 'throw'])),
  attemptsMax: is.optional(is.between(1, Number.MAX_SAFE_INTEGER)),
  /** See `debounce.ts`. */
  delayMaxMs: is.optional(is.duration),
  /** A stored schedule pushes it, so its tenant's `sizeMax` does not apply. */
  isScheduled: is.optional(is.oneOf([true])),
  ...traitFields,
});
export type Push = is.Infer<typeof pushShape>;

export function featureOfPush(item: Push): RuleBehaviour | undefined {
  const { ifExists, attemptsMax } = item;
  if ((item.tenant ?? item.isScheduled) !== undefined) return 'tenants';
  if (item.delayMaxMs !== undefined) return 'bounded-delays';
  if (item.retryDefaults !== undefined) return 'producer-retries';
  if (ifExists === 'replace-finished' || traitsOf(item) !== undefined) return 'item-traits';
  return ifExists === undefined && attemptsMax === undefined ? undefined : 'push-options';
}

export function checkPush(view: View, item: Push): void {
  const { queue, id, chosen, priority, group, ifExists, attemptsMax } = item;
  if (view.checksAccess) view.authorize('write', `${queuePrefix}${queue}/waiting/${id}`);
  if (!view.native)
    for (const name of Object.keys(traitsOf(item) ?? {})) native(view, `the option \`${name}\``);
  if (item.delayMaxMs !== undefined) native(view, 'the push option `delayMaxMs`');
  if (ifExists !== undefined) native(view, 'the push option `ifExists`');
  if (attemptsMax !== undefined) native(view, 'the push option `attempts`');
  if (chosen) native(view, 'the push option `id`');
  if (priority) native(view, 'the push option `priority`');
  if (group !== undefined) native(view, 'the push option `group`');
}

/**
 * Who pushes. A `parent` replaces its child on purpose, even if that waits for newer code. A `sender` of
 * send-or-start leaves a failed item retrievable.
 */
type Pusher = 'producer' | 'parent' | 'sender';

export function push(view: View, item: Push, body: Uint8Array, pusher: Pusher = 'producer'): void {
  // A generated id starts with the due time, which is all that the key layout needs.
  if (!view.native) return new KeyLayout(view, item.queue).insert(item.id, body);
  const layout = RecordLayout.of(view, item.queue);
  // Check generated ids too: a faulty client could repeat one, which would corrupt the indexes.
  const checksAll = item.chosen || view.has('checked-item-ids');
  const known = checksAll ? layout.find(item.id) : layout.unfinished(item.id);
  const mayBeKept =
    known === undefined && item.chosen && item.ifExists === undefined && pusher !== 'parent';
  if (mayBeKept && keptStateOf(layout, item.id) !== undefined) return;
  if (
    known === undefined &&
    item.chosen &&
    view.has('result-tickets') &&
    hasOwnRetention(layout.state)
  )
    dropUnclaimed(view, item.queue, item.id);
  const next = runOf(view, item, body);
  if (known === undefined) return void layout.insert(next.push, body, next.delayMs);
  if (
    item.ifExists === 'replace' ||
    (item.ifExists === 'replace-finished' && isFinished(known.state))
  )
    replace(layout, known, next, pusher);
}

function runOf(view: NativeView, item: Push, body: Uint8Array): NextRun {
  const { delayMs = 0, delayMaxMs } = item;
  const run = { push: item, body, delayMs };
  return delayMaxMs === undefined ? run : bounded(view, run, view.nowMs + delayMaxMs);
}

/**
 * Call it when an attempt has ended. If the item now waits for a retry, replaces it with its
 * successor (a push of the same id during the attempt), as a push arriving now would. Otherwise the
 * successor could wait forever behind a payload that always fails.
 */
export function yieldToSuccessor(layout: QueueLayout, item: RecordItem): void {
  if (!(layout instanceof RecordLayout) || item.state !== 'delayed' || isInProgress(item)) return;
  const { view, name } = layout;
  const next = takeSuccessor(view, name, item);
  if (next === undefined) return;
  item.tickets = mergeTickets(view, name, item, next);
  replace(layout, item, { push: next, body: next.body, delayMs: delayOf(view, next) }, 'producer');
}

function replace(layout: RecordLayout, known: RecordItem, next: NextRun, pusher: Pusher): void {
  const { view, name } = layout;
  const isProtected =
    pusher !== 'parent' && view.has('waiting-for-newer-code') && awaitsCode(known, next.push);
  if (isInProgress(known) || isProtected || (pusher !== 'parent' && isPastBound(view, known))) {
    const { push, body, delayMs } = bounded(view, next, successorOf(view, name, known)?.latestMs);
    setSuccessor(view, name, known, push, body, delayMs);
    return layout.touch(known);
  }
  // Callers and parents that wait for an item that will never finish get the result of its replacement.
  const isOver = isFinished(known.state);
  const successor =
    isOver && !view.has('waiting-for-newer-code') ? undefined : takeSuccessor(view, name, known);
  const tickets = mergeTickets(view, name, isOver ? undefined : known, successor);
  const { parents } = known;
  if (parents !== undefined) known.parents = undefined;
  const run = bounded(view, next, boundOf(known) ?? successor?.latestMs);
  const replacement = startNextRun(layout, known, run, pusher === 'sender');
  if (tickets !== undefined) replacement.tickets = tickets;
  if (parents !== undefined) replacement.parents = parents;
}

/** Whether the item waits for code that is newer than the pusher's, or has failed by waiting. */
function awaitsCode(item: RecordItem, { version = 0 }: NewItem): boolean {
  if (item.state === 'failed') return hasFailedByWaiting(item);
  return item.isSetAside === true && item.version! > version;
}

/**
 * Also true between two steps of an item, because replacing it then would leave its work half done.
 */
function isInProgress({ state, hasSteps, startedMs }: RecordItem): boolean {
  if (state === 'running' || state === 'sleeping') return true;
  return !isFinished(state) && hasSteps === true && startedMs !== undefined;
}

/** For the commands that are newer than every other option of a push. */
export function featureOfTraits(pushes: readonly Push[] | undefined): RuleBehaviour | undefined {
  const needed = pushes?.map(featureOfPush);
  return (['tenants', 'bounded-delays', 'producer-retries', 'item-traits'] as const).find((each) =>
    needed?.includes(each),
  );
}

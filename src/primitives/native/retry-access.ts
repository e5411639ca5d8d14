/**
 * Authorizes a retried call, whose result was saved in a receipt. The call's operation does not run
 * again, but the caller may have lost its permissions since, and a response can include current
 * state.
 */
import { dropCacheKeys, setCacheKey } from '../cache-keys.ts';
import { authorizeCache, writeCache } from '../cache-rules.ts';
import { authorizeChanges, type Changes } from '../changes.ts';
import { addToCounter, freeCounters, setCounter } from '../counter.ts';
import type { FenceArgs } from '../fence.ts';
import { countHits } from '../hit-count.ts';
import { deleteRange, putKey, write } from '../keys.ts';
import { resetLimit, takeLimit, takeQuota } from '../limit.ts';
import { acquireLock, authorizeLock, openSession, releaseLock, tryLocks } from '../lock.ts';
import { openOutput } from '../output/rules.ts';
import { awaitItems, stopAwaiting } from '../queue/awaiting.ts';
import { authorizeQueue } from '../queue/open-queue.ts';
import { pushItem } from '../queue/push-item.ts';
import { authorizeTopic, lastOffset, publish } from '../topic.ts';
import type { AnyRule, Rule, View } from '../view.ts';
import { recordResult } from '../workflow/steps.ts';
import { invokeChild } from '../workflow/workflow-steps.ts';

type Check = (view: View, args: unknown) => void;

function check<Args>(
  rule: Rule<Args, unknown, unknown>,
  authorize: (view: View, args: Args) => void,
): [string, Check] {
  return [rule.name, authorize as Check];
}

const checks: ReadonlyMap<string, Check> = new Map([
  check(putKey, (view, [key]) => view.authorize('write', key)),
  check(pushItem, (view, item) => authorizeChanges(view, { pushes: [item] })),
  check(write, (view, { changes, holding, unchanged = [], counters = [], exists }) => {
    for (const key of [holding?.key, exists]) if (key !== undefined) view.authorize('read', key);
    for (const { key } of [...unchanged, ...counters]) view.authorize('read', key);
    authorizeChanges(view, changes);
  }),
  check(deleteRange, (view, { key, end, holding }) => {
    view.authorize('write', key, end);
    if (holding !== undefined) view.authorize('read', holding.key);
  }),
  check(addToCounter, (view, [key]) => {
    view.authorize('read', key);
    view.authorize('write', key);
  }),
  check(setCounter, (view, [key]) => view.authorize('write', key)),
  check(freeCounters, (view, { head }) => view.authorize('write', head)),
  check(setCacheKey, (view, [slot]) => {
    view.authorize('read', slot);
    view.authorize('write', slot);
  }),
  check(writeCache, (view, [cache]) => authorizeCache(view, 'write', cache)),
  check(dropCacheKeys, (view, cache) => view.authorize('write', `${cache}k`, `${cache}l`)),
  // Only check read access: a call that changes nothing, such as a denied one, needs no more.
  check(takeLimit, (view, [key]) => view.authorize('read', key)),
  check(takeQuota, (view, [key]) => view.authorize('read', key)),
  check(resetLimit, (view, key) => view.authorize('write', key)),
  check(countHits, (view, { key, action }) => {
    view.authorize('read', key);
    if (action !== 'read') view.authorize('write', key);
  }),
  check(acquireLock, (view, [key]) => authorizeLock(view, key)),
  check(tryLocks, (view, [keys]) => {
    for (const key of keys) authorizeLock(view, key);
  }),
  check(releaseLock, (view, [key]) => view.authorize('write', key)),
  check(invokeChild, (view, { queue, child }) => {
    authorizeQueue(view, 'write', queue);
    authorizeQueue(view, 'write', child.queue);
  }),
  check(recordResult, (view, [queue]) => authorizeQueue(view, 'write', queue)),
  check(openSession, () => {}),
  check(awaitItems, (view, { queue }) => authorizeQueue(view, 'read', queue)),
  check(stopAwaiting, (view, { queue }) => authorizeQueue(view, 'read', queue)),
  check(openOutput, (view, { queue }) => authorizeQueue(view, 'read', queue)),
  check(publish, (view, { topic }) => authorizeTopic(view, 'write', topic)),
  check(lastOffset, (view, topic) => authorizeTopic(view, 'read', topic)),
]);

/** What the arguments of the queue operations have in common. */
interface QueueArgs {
  readonly queue?: string;
  readonly changes?: Changes;
  readonly holding?: FenceArgs;
}

/**
 * @throws QuorateError `access-denied`. An operation with no check here needs write access to all
 * keys.
 */
export function authorizeRetry(view: View, rule: AnyRule, args: unknown): void {
  const own = checks.get(rule.name);
  if (own !== undefined) return own(view, args);
  const { queue, changes, holding } = args as QueueArgs;
  if (queue === undefined) return view.authorize('write', '\0', '\0');
  authorizeQueue(view, 'write', queue);
  if (holding !== undefined) view.authorize('read', holding.key);
  if (changes !== undefined) authorizeChanges(view, changes);
}

/** Turns the options of one item into its id and the arguments of its push. */

import { checkNumber, durationMsMax, wireDuration } from '../../base/check-number.ts';
import { QuorateError } from '../../base/errors.ts';
import { wrongValue } from '../../base/known-options.ts';
import { getter } from '../../base/prototypes.ts';
import type { RetryDefaults, Traits } from '../../primitives/queue/item-traits.ts';
import type { Core } from '../runtime/core.ts';
import { handlerContext } from '../runtime/handler-context.ts';
import { HandlerSignal } from '../runtime/handler-signal.ts';
import { activeTrace } from '../runtime/tracing.ts';
import type { ItemOptions } from '../writes/item-options.ts';
import type { PreparedPush } from '../writes/write-buffer.ts';
import { itemIdsOf } from './item-ids.ts';
import {
  checkTenant,
  ifGiven,
  itemNameOf,
  keepOf,
  limitOf,
  nameOf,
  optionOf,
  priorityOf,
  retryMsOf,
  timeOf,
} from './options.ts';
import type { QueueContext } from './queue-context.ts';

/** Do not copy `push` before it is sent: `runAt` and `attempts` make some of its fields getters. */
export function describePush(
  context: QueueContext,
  options: ItemOptions,
): Omit<PreparedPush, 'body'> {
  const { core, name, queue, retryDefaults } = context;
  const { version } = context.newerPolicy;
  const { clock } = core;
  HandlerSignal.notePush();
  const leastMs = options.delayMs ?? 0;
  checkNumber('delayMs', leastMs, { max: durationMsMax });
  const runAtMs = ifGiven('runAt', options.runAt, (_, at) => timeOf(at, clock.wallMs()));
  const ifExists = options.ifExists === 'ignore' ? undefined : options.ifExists;
  const attemptsMax = ifGiven('attempts', options.attempts, limitOf);
  const delayNow = (): number =>
    runAtMs === undefined ? leastMs : Math.max(leastMs, runAtMs - clock.wallMs());
  const delayMs = delayNow();
  const chosenId = ifGiven('id', options.id, nameOf);
  if (chosenId !== undefined && options.ifExists === undefined)
    rejectOwnId(context, chosenId, options.id!);
  const priority = ifGiven('priority', options.priority, priorityOf);
  const group = ifGiven('group', options.group, nameOf);
  checkTenant(context, options);
  const tenant = ifGiven('tenant', options.tenant, nameOf);
  const inOrder = !delayMs && !priority && (group ?? tenant) === undefined;
  const id = chosenId === undefined ? itemIdsOf(core).next(delayMs, inOrder) : options.id!;
  const push = {
    queue,
    id: chosenId ?? id,
    chosen: chosenId !== undefined || undefined,
    delayMs: wireDuration(delayMs) || undefined,
    priority,
    group,
    trace: activeTrace(),
    ifExists: chosenId === undefined ? undefined : ifExists,
    attemptsMax,
  };
  // Compute the delay when the push is sent, which can be much later: a handler's writes wait until
  // it returns, and any push may wait for the cluster.
  if (runAtMs !== undefined)
    defineGetter(push, 'delayMs', () => wireDuration(delayNow()) || undefined);
  if (tenant !== undefined) Object.assign(push, { tenant });
  if (options.delayMaxMs !== undefined) Object.assign(push, { delayMaxMs: delayMaxMsOf(options) });
  if (version !== undefined) Object.assign(push, { version });
  if (retryDefaults !== undefined) addRetryDefaults(context, push, options);
  const { retryMs, backoff, keepCompleted, keepFailed } = options;
  if ((options.name ?? retryMs ?? backoff ?? keepCompleted ?? keepFailed) !== undefined)
    addTraits(core, name, push, {
      name: ifGiven('name', options.name, itemNameOf),
      retryMs: ifGiven('retryMs', retryMs, retryMsOf),
      backoff,
      keepCompleted: keepOf(keepCompleted),
      keepFailed: keepOf(keepFailed),
    });
  return { id, push };
}

function delayMaxMsOf({ delayMaxMs, delayMs = 0, id, ifExists }: ItemOptions): number {
  checkNumber('delayMaxMs', delayMaxMs, { min: delayMs });
  if (id === undefined || ifExists !== 'replace')
    throw wrongValue(
      'delayMaxMs',
      delayMaxMs,
      "left out, or come with `id` and ifExists: 'replace'",
    );
  return wireDuration(delayMaxMs!);
}

/** Ignoring the push would end the job's chain, and replacing the item would make a crawler loop on a self-link. */
function rejectOwnId({ core, name, queue }: QueueContext, wireId: string, id: string): void {
  const job = handlerContext.current.work?.job;
  if (job?.init.item?.id !== wireId || job.init.item.queue !== queue) return;
  if (!job.isRunning || job.init.start.client !== core.client) return;
  throw new QuorateError(
    'item-exists',
    `item "${id}" of queue "${name}" pushes its own id: pass ifExists: 'replace' to run it again, or 'ignore' to do nothing`,
  );
}

/** The queue's retry options that the push has not set itself. */
export function retryDefaultsOf(
  { retryDefaults = {} }: QueueContext,
  options: ItemOptions,
): RetryDefaults | undefined {
  const left = Object.entries(retryDefaults).filter(
    ([name]) => options[name as keyof RetryDefaults] === undefined,
  );
  return left.length === 0 ? undefined : Object.fromEntries(left);
}

function addRetryDefaults(context: QueueContext, push: object, options: ItemOptions): void {
  const { cluster } = context.core.executor;
  const retryDefaults = retryDefaultsOf(context, options);
  if (retryDefaults === undefined) return;
  // A new store learns the cluster's level only before it sends its first call.
  const usable = () => (cluster.has('producer-retries') ? retryDefaults : undefined);
  if (cluster.mode === undefined) defineGetter(push, 'retryDefaults', usable);
  else Object.assign(push, { retryDefaults: usable() });
}

/** Plain etcd rejects all of them but `name`, which is harmless to drop. */
function addTraits(core: Core, queue: string, push: object, traits: Traits): void {
  const { cluster } = core.executor;
  for (const [name, value] of Object.entries(traits)) {
    if (value === undefined) continue;
    if (name !== 'name' || cluster.isNative) Object.assign(push, { [name]: value });
    else
      defineGetter(push, name, () =>
        cluster.mode === undefined || cluster.mayUse('native', optionOf(queue, name))
          ? value
          : undefined,
      );
  }
}

function defineGetter(target: object, name: string, get: () => unknown): void {
  Object.defineProperty(target, name, getter(get));
}

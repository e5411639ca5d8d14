/**
 * Runs `onFailed` and `onCancelled`, each with its own worker on a hidden queue. That queue's
 * items, called notices, are copies of the failed or cancelled items.
 */
import { QuorateError } from '../../base/errors.ts';
import { subscribeHook } from '../../primitives/queue/hooks.ts';
import type { Described } from '../../primitives/queue/inspect.ts';
import { type HookState, noticeQueueOf } from '../../primitives/queue/notices.ts';
import { decodeRecord } from '../../primitives/records/record-codec.ts';
import { name as isName } from '../../primitives/shape.ts';
import type { Limits } from '../backends/calls/deadline.ts';
import { hasCode } from '../backends/calls/failures.ts';
import type { ItemRun } from '../items/item-run.ts';
import { functionOf, type OptionReader, warnUnsupported } from '../items/options.ts';
import type { QueueContext } from '../items/queue-context.ts';
import { bytes } from '../keys/formats.ts';
import { itemInfo } from './item-info.ts';
import type { ItemHook, QueueWorkOptions } from './work-options.ts';
import { Worker, type WorkerOptions } from './worker.ts';

export interface Hook<Value> {
  readonly name: string;
  readonly state: HookState;
  readonly run: ItemHook<Value>;
  isSubscribed?: boolean;
}

/**
 * Hooks have their own retry policy, so that a queue's `attempts: 1` cannot lose a hook to one
 * crash. These retries span about eight hours.
 */
const retries = { attempts: 20, retryMs: 1_000 };
const visibilityMsMin = 30_000;
const resubscribeMs = 10_000;

export function hooksOf<Value>(
  options: QueueWorkOptions<Value>,
  read: OptionReader,
): Hook<Value>[] {
  const onFailed = read('onFailed', options.onFailed, functionOf);
  const onCancelled = read('onCancelled', options.onCancelled, functionOf);
  const hooks: Hook<Value>[] = [];
  if (onFailed) hooks.push({ name: 'onFailed', state: 'failed', run: onFailed });
  if (onCancelled) hooks.push({ name: 'onCancelled', state: 'cancelled', run: onCancelled });
  return hooks;
}

/**
 * Makes the cluster record the items that the hook must run for. If the cluster does not support
 * that yet, it only warns, so that the worker still starts.
 * @throws QuorateError `native-store-required` with `strict`
 */
export async function subscribe<Value>(
  { core, name, queue }: QueueContext,
  hook: Hook<Value>,
  limits: Limits,
): Promise<void> {
  const { state } = hook;
  if (!isName(noticeQueueOf(queue, state)))
    throw new QuorateError(
      'invalid-name',
      'the name of this queue is too long for hooks: shorten it',
    );
  try {
    while (!(await core.executor.run(subscribeHook, { queue, state }, limits)).value);
    hook.isSubscribed = true;
  } catch (error) {
    if (core.isStrict || !hasCode(error, 'native-store-required')) throw error;
    warnUnsupported(name, hook.name);
  }
}

/** Waits until the cluster supports hooks, then runs this one, also for recently finished items. */
export async function runHook<Value>(
  context: QueueContext<Value>,
  hook: Hook<Value>,
  options: WorkerOptions,
): Promise<void> {
  const { client } = context.core;
  const { quit } = options;
  const task = { action: 'start a hook', fields: { queue: context.name }, signal: quit };
  while (!hook.isSubscribed) {
    await client.rest(resubscribeMs, quit);
    if (quit.aborted) return;
    await client.persist(task, () => subscribe(context, hook, { signal: quit }));
  }
  await hookWorker(context, hook, options).run();
}

function hookWorker<Value>(
  context: QueueContext<Value>,
  hook: Hook<Value>,
  options: WorkerOptions,
): Worker {
  const { core, name, queue, policy } = context;
  const notices = {
    ...context,
    name: `${name}:${hook.name}`,
    queue: noticeQueueOf(queue, hook.state),
    format: bytes,
    workflow: undefined,
    newerPolicy: { version: context.newerPolicy.version },
    policy: { ...retries, visibilityMs: Math.max(policy.visibilityMs, visibilityMsMin) },
  };
  const handle = async (notice: unknown, run: ItemRun): Promise<void> => {
    const { value, body } = decodeRecord(notice as Uint8Array);
    const described = { ...(value as Described), blob: body && 0 };
    // The cached cluster time is fresh, because the response to the claim has just updated it.
    const reply = { blobs: body ? [body] : [], nowMs: core.executor.cluster.nowMs };
    const item = await itemInfo(context, described, reply);
    await hook.run(item, { attempt: run.attempt, signal: run.signal, writes: run.writes });
  };
  return new Worker(notices, handle, options);
}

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
import type { ItemRun } from '../items/item-run.ts';
import type { QueueContext } from '../items/queue-context.ts';
import { signalOf, withSignal } from '../runtime/handler-signal.ts';
import { bytes } from '../values/formats.ts';
import { itemInfo } from './item-info.ts';
import type { ItemHook, QueueWorkOptions } from './work-options.ts';
import { Worker, type WorkerOptions } from './worker.ts';

export interface Hook<Value> {
  readonly name: string;
  readonly state: HookState;
  readonly run: ItemHook<Value>;
}

/**
 * Hooks have their own retry policy, so that a queue's `attempts: 1` cannot lose a hook to one
 * crash. These retries span about eight hours.
 */
const retries = { attempts: 20, retryMs: 1_000 };
const visibilityMsMin = 30_000;

export function hooksOf<Value>({ onFailed, onCancelled }: QueueWorkOptions<Value>): Hook<Value>[] {
  const hooks: Hook<Value>[] = [];
  if (onFailed) hooks.push({ name: 'onFailed', state: 'failed', run: onFailed });
  if (onCancelled) hooks.push({ name: 'onCancelled', state: 'cancelled', run: onCancelled });
  return hooks;
}

/** Makes the cluster record the items that the hook must run for. @throws QuorateError `native-store-required` */
export async function subscribe<Value>(
  { core, queue }: QueueContext,
  hook: Hook<Value>,
  limits: Limits,
): Promise<void> {
  const { state } = hook;
  if (!isName(noticeQueueOf(queue, state)))
    throw new QuorateError(
      'invalid-name',
      'the name of this queue is too long for hooks: shorten it',
    );
  while (!(await core.executor.run(subscribeHook, { queue, state }, limits)).value);
}

/** Runs the hook, also for recently finished items. */
export function hookWorker<Value>(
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
    const { attempt, writes, finish } = run;
    await hook.run(item, withSignal({ attempt, writes, finish }, signalOf(run)));
  };
  return new Worker(notices, { handler: handle }, options);
}

/** Items and queues as the API reports them. */

import { countOfWire } from '../../base/check-number.ts';
import { ordinary } from '../../base/prototypes.ts';
import { toText } from '../../primitives/byte-string.ts';
import { type Described, listQueues, queueStats } from '../../primitives/queue/inspect.ts';
import type { ItemState } from '../../primitives/queue/lifecycle.ts';
import { isFinished } from '../../primitives/queue/queue-state.ts';
import { type JournalPart, readJournal } from '../../primitives/workflow/journal-reads.ts';
import { keyOf, type Step } from '../../primitives/workflow/step-record.ts';
import { nameOfWire } from '../backends/key-layout.ts';
import { decodeDetails, type ErrorDetails } from '../items/error-details.ts';
import type { QueueContext } from '../items/queue-context.ts';
import { failureMessage } from '../items/recorded-failure.ts';
import type { Reply } from '../runtime/calls.ts';
import type { Core } from '../runtime/core.ts';
import type { CallOptions } from '../runtime/options.ts';
import { decoded, type Json } from '../values/formats.ts';
import { attemptsOf, labelsOf, parentsOf, refOf } from './item-links.ts';

/** A dead-lettered item. */
export interface FailedItem<Value> extends ErrorDetails {
  readonly id: string;
  /** The `name` that it was pushed with, if any. */
  readonly name?: string;
  /** The `tenant` that it was pushed with, if any. */
  readonly tenant?: string;
  /** Undefined if the payload does not match the queue's format. */
  readonly value: Value | undefined;
  readonly attempts: number;
  /** The message of the last failure. */
  readonly error: string;
}

/** A recorded step, sleep or wait. */
export interface StepInfo {
  readonly name: string;
  readonly kind: 'step' | 'sleep' | 'wait';
  /** Inside `run.race()` or `run.map()`: `name/occurrence/key` for each of them, outermost first. */
  readonly branch?: string;
  /** The name of the application instance that ran the step. */
  readonly by: string | undefined;
  readonly startedAt: Date;
  /** When the step ended. Undefined while it sleeps or waits. */
  readonly endedAt: Date | undefined;
  /** When the sleep ends or the wait times out. */
  readonly wakeAt: Date | undefined;
  readonly result: Json | undefined;
  /** The message of a workflow step's last failure, which is final if the step has ended. */
  readonly error?: string;
  /** If any attempt has failed: how many have ended, including one that succeeded. */
  readonly attempts?: number;
  /** When the step's next attempt is due. */
  readonly retryAt?: Date;
  /** The item that `run.invoke()` waits for. */
  readonly child?: { readonly queue: string; readonly id: string };
}

/** An item in any state. Its dates are derived from cluster time and this process's clock. */
export interface ItemInfo<Value> extends ErrorDetails {
  readonly id: string;
  /** The `name` that it was pushed with. */
  readonly name?: string;
  /** The `tenant` that it was pushed with. */
  readonly tenant?: string;
  /** Set for a failed run whose id the next run has taken: the id that it had, and that its handler still sees. */
  readonly formerId?: string;
  /** The lowest `version` of a worker that may start it. Absent for 0. */
  readonly version?: number;
  /** Set while it waits, because a worker's code was too old for it. */
  readonly awaitsCode?: true;
  readonly state: ItemState;
  /** Undefined if the payload does not match the queue's format, or was dropped in a full store. */
  readonly value: Value | undefined;
  readonly attempts: number;
  /** The `attempts`, `retryMs` and `backoff` of its push. Once it has started, also those from its producer's queue. */
  readonly attemptsMax?: number;
  readonly retryMs?: number;
  readonly backoff?: 'fixed' | 'exponential';
  readonly priority: number;
  readonly group: string | undefined;
  /** The name of the application instance that ran the latest attempt. */
  readonly by: string | undefined;
  readonly progress: Json | undefined;
  readonly result: Json | undefined;
  /** The message and stack of the last failure. */
  readonly error: string | undefined;
  readonly stack: string | undefined;
  /** The step whose error failed the item. */
  readonly failedStep?: string;
  /**
   * Set for a failed item whose `retry()` would only replay recorded outcomes, as after
   * a compensation. Pass `from` to run steps again.
   */
  readonly retryRunsNoStep?: true;
  /** The items that called `run.invoke()` for this one. Once it has completed, only the first. */
  readonly parents?: readonly { readonly queue: string; readonly id: string }[];
  readonly steps: readonly StepInfo[];
  /** The events that no wait has taken, oldest first. Absent if there are none. */
  readonly events?: readonly { readonly name: string; readonly value: Json | undefined }[];
  /** When the item was pushed. Undefined on plain etcd. */
  readonly pushedAt: Date | undefined;
  readonly startedAt: Date | undefined;
  readonly finishedAt: Date | undefined;
  /** When a delayed or sleeping item becomes due. */
  readonly dueAt: Date | undefined;
}

/** The state of a whole queue. */
export interface QueueInfo {
  readonly name: string;
  /** Retained items by state. */
  readonly counts: Readonly<Record<ItemState, number>>;
  /** Items that ever reached each final state. Always 0 on plain etcd. */
  readonly totals: Readonly<Record<'completed' | 'failed' | 'cancelled', number>>;
  /** How long the oldest waiting item has been due. It leaves out what a tenant's pause or limit, or a group's backoff, holds. */
  readonly oldestAgeMs: number;
  readonly paused: boolean;
  /** How many tenants are paused, or have items that their limits hold. Absent if the queue has had no tenant. */
  readonly heldTenants?: number;
  /** How many items wait for newer code. Absent if none do. */
  readonly awaitingCode?: number;
  /** How many events of the send-or-start transaction were ever dropped unread. Absent if none were. */
  readonly droppedEvents?: number;
  /** How many chosen ids were ever freed early, for lack of space. Absent if none were. */
  readonly freedIds?: number;
}

export async function queueInfo(
  { executor }: Core,
  queue: string,
  options: CallOptions,
): Promise<QueueInfo> {
  const {
    counts,
    totals,
    oldestAgeMs,
    settings,
    awaitingCode,
    droppedEvents,
    freedIds,
    heldTenants,
  } = (await executor.run(queueStats, queue, options)).value;
  const paused = settings.paused === true;
  return ordinary({
    name: nameOfWire(queue),
    counts,
    totals,
    oldestAgeMs,
    paused,
    ...(heldTenants !== undefined && { heldTenants }),
    ...(awaitingCode && { awaitingCode }),
    ...(droppedEvents && { droppedEvents }),
    ...(freedIds && { freedIds }),
  });
}

export async function allQueues(core: Core, options: CallOptions): Promise<QueueInfo[]> {
  const queues: QueueInfo[] = [];
  for (let after: string | undefined; ;) {
    const names: readonly string[] = (await core.executor.run(listQueues, { after }, options))
      .value;
    if (names.length === 0) return queues;
    queues.push(...(await Promise.all(names.map((name) => queueInfo(core, name, options)))));
    after = names.at(-1);
  }
}

export async function itemInfo<Value>(
  context: QueueContext<Value>,
  item: Described,
  reply: Pick<Reply<unknown>, 'nowMs' | 'blobs'>,
): Promise<ItemInfo<Value>> {
  const { core, format, name } = context;
  const offsetMs = core.clock.wallMs() - reply.nowMs;
  const dateOf = (timeMs: number | undefined): Date | undefined =>
    timeMs === undefined ? undefined : new Date(timeMs + offsetMs);
  const { state, attempts, priority = 0, by, error, stack, blob, events } = item;
  const steps = (await unabridged(context, item)).filter(
    (step): step is Step & Pick<StepInfo, 'kind'> => step.kind !== 'race' && step.kind !== 'patch',
  );
  const parents = parentsOf(item);
  const value =
    blob === undefined
      ? undefined
      : await decoded(format, toText(item.id), reply.blobs[blob]!).catch((err: unknown) => {
          core.logger.debug({ err, queue: name }, 'an item is listed without its payload');
          return undefined;
        });
  return {
    id: nameOfWire(item.id),
    ...labelsOf(item),
    state,
    value,
    attempts,
    ...(item.attemptsMax !== undefined && { attemptsMax: countOfWire(item.attemptsMax) }),
    ...(item.retryMs !== undefined && { retryMs: item.retryMs }),
    ...(item.backoff !== undefined && { backoff: item.backoff }),
    priority,
    group: item.group && nameOfWire(item.group),
    by,
    progress: parsed(item.progress),
    result: parsed(item.result),
    error,
    stack,
    ...decodeDetails(item.errorDetails),
    ...(item.failedStep !== undefined && { failedStep: item.failedStep }),
    ...(item.retryRunsNoStep && { retryRunsNoStep: true }),
    ...(parents.length > 0 && { parents }),
    steps: steps.map((step) => ({
      name: step.name,
      kind: step.kind,
      ...(step.branch !== undefined && { branch: step.branch }),
      by: step.by,
      startedAt: dateOf(step.startedMs)!,
      endedAt: dateOf(step.endedMs),
      wakeAt: dateOf(step.wakeMs),
      result: parsed(step.result),
      ...(step.failures && { attempts: attemptsOf(step) }),
      ...(step.failure !== undefined && {
        error: failureMessage(step.failure),
        attempts: step.failures ?? 1,
      }),
      ...(step.retryAtMs !== undefined && { retryAt: dateOf(step.retryAtMs)! }),
      ...(step.child && { child: refOf(step.child) }),
    })),
    ...(events && { events: events.map(({ name, value }) => ({ name, value: parsed(value) })) }),
    pushedAt: dateOf(item.pushedMs),
    startedAt: dateOf(item.startedMs),
    finishedAt: isFinished(state) ? dateOf(item.sinceMs) : undefined,
    dueAt: state === 'running' || item.isSetAside ? undefined : dateOf(item.timerMs),
  };
}

/** Fetches the outcomes that did not fit into the item's description, as far as the store still has them. */
async function unabridged<Value>(
  { core, queue }: QueueContext<Value>,
  { id, steps = [] }: Described,
): Promise<readonly Step[]> {
  if (!steps.some(({ isAbridged }) => isAbridged)) return steps;
  const whole = new Map<string, Step>();
  for (let page: number | undefined = 0; page !== undefined;) {
    const part: JournalPart = (await core.executor.run(readJournal, { queue, id, page })).value;
    for (const step of part.steps) whole.set(keyOf(step), step);
    page = part.next;
  }
  return steps.map((step) => {
    const found = step.isAbridged ? whole.get(keyOf(step)) : undefined;
    return found?.startedMs === step.startedMs ? found : step;
  });
}

function parsed(json: string | undefined): Json | undefined {
  return json ? (JSON.parse(json) as Json) : undefined;
}

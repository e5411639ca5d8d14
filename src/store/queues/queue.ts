/**
 * A job queue with at-least-once delivery. A handler's `writes` commit together with the completion of
 * its item, so they take effect exactly once.
 */

import { QuorateError } from '../../base/errors.ts';
import { readOptions, wrongValue } from '../../base/known-options.ts';
import { has } from '../../base/prototypes.ts';
import { write } from '../../primitives/keys.ts';
import { getItem } from '../../primitives/queue/inspect.ts';
import type { ItemState } from '../../primitives/queue/lifecycle.ts';
import {
  cancelItem,
  configureQueue,
  discardItem,
  retryItem,
} from '../../primitives/queue/manage.ts';
import type { ItemEvent } from '../../primitives/workflow/events.ts';
import type { SendOutcome } from '../../primitives/workflow/send-or-start.ts';
import { sendEvent } from '../../primitives/workflow/steps.ts';
import { escaped, wireName } from '../backends/key-layout.ts';
import type { ItemRun, Jsonified } from '../items/item-run.ts';
import {
  idText,
  itemOptionNames,
  type PushOptions,
  pushOptionNames,
  type QueueOptions,
  queueConfigOf,
  type RetryOptions,
  readId,
  type SendOptions,
} from '../items/options.ts';
import { describePush } from '../items/push-args.ts';
import type { QueueContext } from '../items/queue-context.ts';
import { followOutput, outputSoFar } from '../output/output-reader.ts';
import type { OutputOptions, OutputReader, OutputSoFar } from '../output/types.ts';
import type { Core } from '../runtime/core.ts';
import {
  type CallOptions,
  callOptionNames,
  fenceOf,
  noOptions,
  type WriteOptions,
  writeOptionNames,
} from '../runtime/options.ts';
import { checkWork } from '../runtime/task-tracker.ts';
import { tracePush } from '../runtime/tracing.ts';
import { Schedules } from '../stored-schedules/schedules.ts';
import {
  encodeForCall,
  encodeValue,
  type Format,
  type FormatLike,
  formatOf,
  type Json,
} from '../values/formats.ts';
import type { ItemOptions } from '../writes/item-options.ts';
import {
  type EncodedWrites,
  type EventOptions,
  type PreparedPush,
  WriteBuffer,
} from '../writes/write-buffer.ts';
import type { ItemHandler } from './attempt-owner.ts';
import type { BatchHandler } from './batch.ts';
import {
  type BatchItem,
  type BatchRun,
  type BatchWorkOptions,
  readBatchOptions,
} from './batch-options.ts';
import { describeEvent } from './describe-event.ts';
import {
  type FailedItem,
  type ItemInfo,
  itemInfo,
  type QueueInfo,
  queueInfo,
} from './item-info.ts';
import { type ListedItem, type ListOptions, listOf } from './listing.ts';
import { PendingPush } from './pending-push.ts';
import { type PurgeOptions, purgeQueue } from './purge.ts';
import { type RescheduleOptions, reschedule } from './reschedule.ts';
import { resultOf } from './result-watch.ts';
import { runWorker } from './run-worker.ts';
import { type SendOrStartOptions, sendOrStartRun } from './send-or-start.ts';
import { StoredSettings } from './stored-settings.ts';
import { Tenant } from './tenant.ts';
import { type QueueWorkOptions, workOptionNames } from './work-options.ts';

/** A job queue that any instance can push to and work on. */
export class Queue<Value, Given = Value, Chunk = unknown, GivenChunk = unknown> {
  /** The name given to `store.queue()`. */
  readonly name: string;
  readonly #context: QueueContext<Value>;
  readonly #format: Format<Value, Given>;
  readonly #settings: StoredSettings;
  #schedules: Schedules<Value, Given> | undefined;

  /** Use `Store.queue`. */
  constructor(
    core: Core,
    name: string,
    format: FormatLike<Value, Given>,
    options: QueueOptions,
    workflow?: QueueContext['workflow'],
  ) {
    const config = queueConfigOf(options);
    this.name = name;
    this.#format = formatOf(format);
    const policy = workflow ? { ...config.policy, isWorkflow: true } : config.policy;
    const queue = wireName(name);
    this.#context = {
      ...config,
      workflow,
      policy,
      core,
      name,
      queue,
      format: this.#format,
    };
    this.#settings = new StoredSettings(this.#context);
  }

  /** The queue's stored schedules. Any of its workers pushes their items. */
  get schedules(): Schedules<Value, Given> {
    this.#schedules ??= new Schedules(this.#context, this.#format);
    return this.#schedules;
  }

  /** For an outbox's rows. @internal */
  get internals(): { readonly context: QueueContext<Value>; readonly settings: StoredSettings } {
    return { context: this.#context, settings: this.#settings };
  }

  /** One tenant's limits, pause and items. @throws QuorateError `invalid-name` unless it is given a name */
  tenant(name: string): Tenant<Value> {
    return new Tenant(this.#context, this.#settings, name);
  }

  /**
   * Adds an item.
   * @returns its id
   * @throws QuorateError `tenant-full`, and `item-exists` with `ifExists: 'throw'` or for another tenant's id
   */
  push(value: Given, options: PushOptions = noOptions): Promise<string> {
    return this.#context.core.startCall('value', () =>
      tracePush(this.name, () => {
        options = readOptions(options, pushOptionNames);
        const context = this.#context;
        const described = describePush(context, options);
        const body = encodeForCall(this.#format, value, context.core.executor.cluster);
        return new PendingPush(context, described, options).start(body, this.#settings);
      }),
    );
  }

  /**
   * Adds all items or none, within the size limits of `writes`.
   * @returns their ids, in order
   */
  pushMany(
    items: Iterable<ItemOptions & { readonly value: Given }>,
    options: WriteOptions = {},
  ): Promise<string[]> {
    const { core } = this.#context;
    const start = (): Promise<string[]> => {
      options = readOptions(options, writeOptionNames);
      const buffer = new WriteBuffer(core, 0);
      const writes = buffer.root();
      const ids = Array.from(items, (item) => {
        if (!has(Object(item), 'value'))
          throw wrongValue(
            'an item of pushMany()',
            item,
            'an object such as { value, id, priority, group, delayMs }',
          );
        const { value, ...itemOptions } = item;
        return writes.push<Given>(this, value, itemOptions);
      });
      return this.#pushAll(ids, buffer.encode(), options);
    };
    return core.startCall('value', () => tracePush(this.name, start));
  }

  /** Used by `writes.push`; it does not push anything by itself. */
  prepare(value: Given, options: ItemOptions): PreparedPush {
    options = readOptions(options, itemOptionNames);
    return Object.assign(describePush(this.#context, options), {
      body: encodeValue(this.#format, value),
    });
  }

  /**
   * Runs `work` for each item until `signal` fires or the store closes. Returning completes the item, and
   * throwing fails the attempt. After a stop or a lost session has fired its `signal`, neither counts, and the
   * item runs again: see `run.finish()`. The worker survives outages.
   *
   * @throws QuorateError `invalid-config`, or `native-store-required` for options that the backend lacks
   */
  async work(
    work: (value: Value, run: ItemRun<GivenChunk>) => unknown,
    options: QueueWorkOptions<Value> = {},
  ): Promise<void> {
    if (this.#context.core.guard.isInCommand) return this.#context.core.guard.dropCall();
    options = readOptions(options, workOptionNames);
    checkWork(work);
    return runWorker(
      this.#context,
      this.#settings,
      { handler: work as ItemHandler<unknown> },
      options,
    );
  }

  /**
   * Like {@link Queue.work}, but runs `work` for up to `size` items at once. Returning completes each item that
   * has not called `fail()`, and throwing fails the attempt of all. It takes no item that has steps.
   *
   * @throws QuorateError `invalid-config`, `native-store-required`
   */
  async workBatch(
    work: (items: BatchItem<Value>[], run: BatchRun) => unknown,
    options: BatchWorkOptions<Value> = {},
  ): Promise<void> {
    if (this.#context.core.guard.isInCommand) return this.#context.core.guard.dropCall();
    const [batch, rest] = readBatchOptions(options);
    checkWork(work);
    if (this.#context.workflow !== undefined) {
      const text = `"${this.name}" is a workflow, whose runs have steps, and so cannot run in batches: use store.queue()`;
      throw new QuorateError('invalid-config', text);
    }
    return runWorker(this.#context, this.#settings, { handler: work as BatchHandler, batch }, rest);
  }

  /** The number of unfinished items: waiting, delayed, running or sleeping. */
  async size(options: CallOptions = {}): Promise<number> {
    const { waiting, delayed, running, sleeping } = await this.counts(options);
    return waiting + delayed + running + sleeping;
  }

  /** The number of retained items in each state. */
  async counts(options: CallOptions = {}): Promise<QueueInfo['counts']> {
    options = readOptions(options, callOptionNames);
    return (await queueInfo(this.#context.core, this.#context.queue, options)).counts;
  }

  /** The item, or undefined if the queue does not retain one with this id. */
  async get(id: string, options: CallOptions = {}): Promise<ItemInfo<Value> | undefined> {
    options = readOptions(options, callOptionNames);
    const { core, queue } = this.#context;
    const reply = await core.executor.run(getItem, { queue, id: wireName(idText(id)) }, options);
    return reply.value === null ? undefined : itemInfo(this.#context, reply.value, reply);
  }

  /**
   * Waits until the item has finished, without a limit unless `timeoutMs` is given.
   * @returns what its handler returned, as JSON keeps it
   * @throws QuorateError `item-failed`, `item-cancelled`, `item-not-found`, `answer-not-kept`
   */
  result<Result = Json | undefined>(
    id: string,
    options: CallOptions = {},
  ): Promise<Jsonified<Result>> {
    return this.#context.core.startOperation('result', () => {
      options = readOptions(options, callOptionNames);
      return resultOf(this.#context, idText(id), options) as Promise<Jsonified<Result>>;
    });
  }

  /**
   * Follows what the item's handler or steps write, through outages, up to its `end`.
   * @throws QuorateError `item-not-found` for an unknown id or an expired output, `invalid-input` for a chunk
   *   that does not match the format, `native-store-required`
   */
  output(id: string, options: OutputOptions = {}): OutputReader<Chunk> {
    return followOutput(this.#context, idText(id), options) as OutputReader<Chunk>;
  }

  /** The item's output up to now. `timeoutMs` applies to each request. It throws like {@link Queue.output}. */
  outputSoFar(id: string, options: CallOptions = {}): Promise<OutputSoFar<Chunk>> {
    return outputSoFar(this.#context, idText(id), options) as Promise<OutputSoFar<Chunk>>;
  }

  /** The items that are in a state at the start, each once, in the order in which they entered it. Pages are read as they are needed. */
  list(state: ItemState, options: ListOptions = {}): AsyncGenerator<ListedItem<Value>, void> {
    return listOf(this.#context, state, options);
  }

  /** The dead-lettered items, as {@link Queue.list} returns them. */
  async *failed(options: CallOptions = {}): AsyncGenerator<FailedItem<Value>, void> {
    options = readOptions(options, callOptionNames);
    const { signal, timeoutMs } = options;
    for await (const item of this.list('failed', { signal, timeoutMs })) {
      const { id, name, tenant, attempts, error = '', value, code, cause, errors } = item;
      const details = Object.entries({ name, tenant, code, cause, errors }).filter(
        ([, each]) => each !== undefined,
      );
      yield { id, attempts, error, value, ...Object.fromEntries(details) };
    }
  }

  /**
   * Gives a failed item all its attempts again. It keeps its id and steps. A failed step runs again,
   * unless the handler caught its failure and went on to other steps.
   * @returns whether it was failed
   * @throws QuorateError `invalid-name` if the item has no step named `from`, and `invalid-config`, with
   *   the succeeded steps in `details.steps`, if the retry needs `keys`
   */
  async retry(id: string, options: RetryOptions = {}): Promise<boolean> {
    options = readOptions(options, { ...writeOptionNames, from: 'text', keys: ['new', 'same'] });
    const { from, keys, ...rest } = options;
    if (from !== undefined) escaped(from);
    // Only a retry from a step repeats succeeded ones, so any other would ignore the choice.
    else if (keys !== undefined) throw wrongValue('keys', keys, 'left out, or come with `from`');
    return this.#manage(retryItem, id, rest, from === undefined ? {} : { from, keys });
  }

  /** Deletes a completed, failed or cancelled item and its output, which frees its id. @returns whether there was one */
  discard(id: string, options: WriteOptions = {}): Promise<boolean> {
    return this.#manage(discardItem, id, options);
  }

  /**
   * Deletes the items that are in a state when the call starts, a few at a time. Unfinished ones count
   * as cancelled. `timeoutMs` applies to each request.
   * @returns how many were deleted
   */
  async purge(state: Exclude<ItemState, 'running'>, options: PurgeOptions = {}): Promise<number> {
    if (this.#context.core.guard.isInCommand) return this.#context.core.guard.dropCall();
    return purgeQueue(this.#context, state, options);
  }

  /**
   * Changes when a waiting or delayed item is due, also during a backoff. It keeps everything else.
   * A step's backoff can only be ended, with `delayMs: 0`.
   * @returns false if the item is unknown, finished, running, sleeping, otherwise between steps or waiting for newer code
   * @throws QuorateError `invalid-config`, `native-store-required`
   */
  async reschedule(id: string, options: RescheduleOptions): Promise<boolean> {
    if (this.#context.core.guard.isInCommand) return this.#context.core.guard.dropCall();
    return reschedule(this.#context, this.#settings, idText(id), options);
  }

  /**
   * Cancels an item. If it is running, its signal fires and its `writes` do not commit.
   * @returns whether it was unfinished
   */
  cancel(id: string, options: WriteOptions = {}): Promise<boolean> {
    return this.#manage(cancelItem, id, options);
  }

  /**
   * Sends an event to an item's `run.waitFor(name)`. An early event is stored until the item waits for it.
   * @returns false if the item is unknown, completed or cancelled
   */
  async send(
    id: string,
    name: string,
    event: unknown = null,
    options: SendOptions = {},
  ): Promise<boolean> {
    if (this.#context.core.guard.isInCommand) return this.#context.core.guard.dropCall();
    options = readOptions(options, { ...writeOptionNames, idempotencyKey: readId });
    const args = {
      ...describeEvent(this.#context.queue, [id, name, event], options),
      holding: fenceOf(options.holding),
    };
    return (await this.#settings.afterPush(sendEvent, args, options)).value;
  }

  /** For `Workflow.sendOrStart`. @internal */
  protected sendOrStartRun(
    event: readonly [id: string, name: string, event: unknown],
    options: Partial<SendOrStartOptions<Given>>,
  ): Promise<SendOutcome> {
    if (this.#context.core.guard.isInCommand) return this.#context.core.guard.dropCall();
    return sendOrStartRun(this.#context, this.#settings, event, options);
  }

  /** Used by `writes.send`; it does not send anything by itself. */
  prepareEvent(id: string, name: string, event: unknown, options: EventOptions): ItemEvent {
    options = readOptions(options, { idempotencyKey: readId });
    return describeEvent(this.#context.queue, [id, name, event], options);
  }

  /** Stops all instances from starting items. Running items finish, and pushes are still accepted. */
  pause(options: WriteOptions = {}): Promise<void> {
    return this.#setPaused(true, options);
  }

  /** Undoes `pause()`. */
  resume(options: WriteOptions = {}): Promise<void> {
    return this.#setPaused(false, options);
  }

  /** Separate from `pushMany`, so that the pending call does not keep the caller's values alive. */
  #pushAll(
    ids: string[],
    writes: EncodedWrites | Promise<EncodedWrites>,
    options: WriteOptions,
  ): Promise<string[]> {
    if (writes instanceof Promise)
      return writes.then((ready) => this.#pushAll(ids, ready, options));
    const { changes, blobs } = writes;
    return new Promise((resolve, reject) => {
      const proceed = (): void => {
        const args = { changes, holding: fenceOf(options.holding) };
        const receiver = { resolve: () => resolve(ids), reject };
        this.#context.core.executor.send(write, args, options, blobs, receiver);
      };
      const call = { rule: write, args: { changes }, blobs };
      this.#settings.before({ proceed, reject }, options, call, changes.pushes);
    });
  }

  async #setPaused(paused: boolean, options: WriteOptions): Promise<void> {
    if (this.#context.core.guard.isInCommand) return this.#context.core.guard.dropCall();
    options = readOptions(options, writeOptionNames);
    const { core, queue } = this.#context;
    await core.executor.run(
      configureQueue,
      { queue, settings: { paused }, holding: fenceOf(options.holding) },
      options,
    );
  }

  async #manage(
    rule: typeof cancelItem,
    given: string,
    options: WriteOptions,
    more = {},
  ): Promise<boolean> {
    if (this.#context.core.guard.isInCommand) return this.#context.core.guard.dropCall();
    options = readOptions(options, writeOptionNames);
    const id = idText(given);
    if (typeof id !== 'string' || id === '') return false;
    const { queue } = this.#context;
    const args = { queue, id: wireName(id), holding: fenceOf(options.holding), ...more };
    return (await this.#settings.afterPush(rule, args, options)).value;
  }
}

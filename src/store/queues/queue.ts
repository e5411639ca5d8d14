/**
 * A job queue with at-least-once delivery. A handler's `writes` commit together with the completion of
 * its item, so they take effect exactly once.
 */
import { CancelController, whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { checkOptions, type NamesOf, wrongValue } from '../../base/known-options.ts';
import { pushItem, write } from '../../primitives/keys.ts';
import { getItem, listItems, type Page } from '../../primitives/queue/inspect.ts';
import { type ItemState, itemStates } from '../../primitives/queue/lifecycle.ts';
import {
  cancelItem,
  configureQueue,
  discardItem,
  retryItem,
} from '../../primitives/queue/manage.ts';
import { sendEvent, stepResultSizeMax } from '../../primitives/queue/steps.ts';
import { checkNumber, durationMsMax, wireDuration } from '../check-number.ts';
import { escaped, wireName } from '../key-layout.ts';
import { type Format, type FormatLike, formatOf, type Json, jsonText } from '../keys/formats.ts';
import { type PreparedPush, WriteBuffer } from '../keys/write-buffer.ts';
import type { Reply } from '../runtime/calls.ts';
import type { Core } from '../runtime/core.ts';
import { aborted, type Limits } from '../runtime/deadline.ts';
import { hasCode, withOutcome } from '../runtime/failures.ts';
import {
  type CallOptions,
  callOptionNames,
  fenceOf,
  type WriteOptions,
  writeOptionNames,
} from '../runtime/options.ts';
import { checkWork } from '../runtime/task-tracker.ts';
import { activeTrace, tracePush } from '../tracing.ts';
import type { ItemHandler } from './item-attempt.ts';
import {
  type FailedItem,
  type ItemInfo,
  itemInfo,
  type QueueInfo,
  queueInfo,
} from './item-info.ts';
import type { ItemRun, Jsonified } from './item-run.ts';
import {
  type ItemOptions,
  itemOptionNames,
  leniently,
  nameOf,
  type OptionReader,
  type PushOptions,
  priorityOf,
  pushOptionNames,
  type QueueOptions,
  type QueueWorkOptions,
  queueConfigOf,
  strictly,
  workOptionNames,
} from './options.ts';
import type { QueueContext } from './queue-context.ts';
import { resultOf } from './result-watch.ts';
import { Worker } from './worker.ts';

/** Options of `list()`. */
export interface ListOptions extends CallOptions {
  /** The most items to return. Default: all. */
  readonly limit?: number;
  /** Newest first. Default false. */
  readonly reverse?: boolean;
}

const listOptionNames: NamesOf<ListOptions> = {
  ...callOptionNames,
  limit: 'number',
  reverse: true,
};
const concurrencyMax = 10_000;
const pageItems = 100;

/** A job queue that any instance can push to and work on. */
export class Queue<Value, Given = Value> {
  /** The name given to `store.queue()`. */
  readonly name: string;
  readonly #context: QueueContext<Value>;
  readonly #format: Format<Value, Given>;
  /** Calls that wait for the settings to be stored, oldest first. */
  readonly #configuring = new Set<() => void>();
  #configured: boolean;

  /** Use `Store.queue`. */
  constructor(core: Core, name: string, format: FormatLike<Value, Given>, options: QueueOptions) {
    const config = queueConfigOf(options);
    this.name = name;
    this.#format = formatOf(format);
    this.#context = { ...config, core, name, queue: wireName(name), format: this.#format };
    this.#configured = config.settings === undefined;
  }

  /** Adds an item. @returns its id */
  push(value: Given, options: PushOptions = {}): Promise<string> {
    return tracePush(this.name, async () => {
      checkOptions(options, pushOptionNames);
      const { id, push, body } = this.#prepare(value, options, leniently);
      const blobs = [await body];
      if (!this.#configured) await this.#configure(options);
      const { executor } = this.#context.core;
      const holding = fenceOf(options.holding);
      await (holding === undefined
        ? executor.run(pushItem, push, options, blobs)
        : executor.run(write, { changes: { pushes: [push] }, holding }, options, blobs));
      return id;
    });
  }

  /**
   * Adds all items or none, within the size limits of `writes`.
   * @returns their ids, in order
   */
  pushMany(
    items: Iterable<ItemOptions & { readonly value: Given }>,
    options: WriteOptions = {},
  ): Promise<string[]> {
    return tracePush(this.name, async () => {
      checkOptions(options, writeOptionNames);
      const { core } = this.#context;
      const buffer = new WriteBuffer(core, 0);
      const writes = buffer.root();
      const ids = Array.from(items, (item) => {
        if (!('value' in Object(item)))
          throw wrongValue(
            'an item of pushMany()',
            item,
            'an object such as { value, id, priority, group, delayMs }',
          );
        const { value, ...itemOptions } = item;
        return writes.push<Given>(this, value, itemOptions);
      });
      const { changes, blobs } = await buffer.encode();
      if (!this.#configured) await this.#configure(options);
      await core.executor.run(
        write,
        { changes, holding: fenceOf(options.holding) },
        options,
        blobs,
      );
      return ids;
    });
  }

  /** Used by `writes.push`; it does not push anything by itself. */
  prepare(value: Given, options: ItemOptions): PreparedPush {
    checkOptions(options, itemOptionNames);
    return this.#prepare(value, options, strictly);
  }

  /**
   * Runs `work` for each item until `signal` fires or the store closes. Returning completes the item, and
   * throwing fails the attempt. The worker survives outages.
   *
   * @throws QuorateError `invalid-config`, or `native-store-required` for options that the backend lacks
   */
  async work(
    work: (value: Value, run: ItemRun) => unknown,
    options: QueueWorkOptions = {},
  ): Promise<void> {
    checkOptions(options, workOptionNames);
    checkWork(work);
    const { concurrency = 1, signal } = options;
    checkNumber('concurrency', concurrency, { min: 1, max: concurrencyMax });
    const { core, name } = this.#context;
    const stop = new CancelController();
    const unlisten = whenFired([core.tasks.ending, signal], (reason) =>
      stop.fire(core.tasks.ending.aborted ? reason : aborted(reason)),
    );
    const worker = new Worker(
      this.#context,
      work as ItemHandler<unknown>,
      Math.floor(concurrency),
      stop,
    );
    try {
      if (!this.#configured) {
        const isFinal = (error: unknown): boolean => hasCode(error, 'native-store-required');
        const task = {
          action: 'store the options of a queue',
          fields: { queue: name },
          signal: stop,
          isFinal,
        };
        await core.client.supervise(task, () => this.#configure({ signal: stop }));
      }
      await core.tasks.run(() => worker.run());
    } catch (error) {
      if (!stop.aborted || !(hasCode(error, 'closing') || hasCode(error, 'aborted'))) throw error;
    } finally {
      unlisten();
    }
  }

  /** The number of unfinished items: waiting, delayed, running or sleeping. */
  async size(options: CallOptions = {}): Promise<number> {
    const { waiting, delayed, running, sleeping } = await this.counts(options);
    return waiting + delayed + running + sleeping;
  }

  /** The number of retained items in each state. */
  async counts(options: CallOptions = {}): Promise<QueueInfo['counts']> {
    checkOptions(options, callOptionNames);
    return (await queueInfo(this.#context.core, this.#context.queue, options)).counts;
  }

  /** The item, or undefined if the queue does not retain one with this id. */
  async get(id: string, options: CallOptions = {}): Promise<ItemInfo<Value> | undefined> {
    checkOptions(options, callOptionNames);
    const { core, queue } = this.#context;
    const reply = await core.executor.run(getItem, { queue, id: wireName(id) }, options);
    return reply.value === null ? undefined : itemInfo(this.#context, reply.value, reply);
  }

  /**
   * Waits until the item has finished, without a limit unless `timeoutMs` is given.
   * @returns what its handler returned, as JSON keeps it
   * @throws QuorateError `item-failed`, `item-cancelled`, `item-not-found`, `answer-not-kept`
   */
  async result<Result = Json | undefined>(
    id: string,
    options: CallOptions = {},
  ): Promise<Jsonified<Result>> {
    checkOptions(options, callOptionNames);
    return resultOf(this.#context, id, options) as Promise<Jsonified<Result>>;
  }

  /** The items in a state, in the order in which they entered it. Pages are read as they are needed. */
  async *list(state: ItemState, options: ListOptions = {}): AsyncGenerator<ItemInfo<Value>, void> {
    checkOptions(options, listOptionNames);
    if (!itemStates.includes(state))
      throw wrongValue('state', state, `one of ${itemStates.join(', ')}`);
    checkNumber('limit', options.limit);
    const { core, queue } = this.#context;
    let cursor: string | undefined;
    for (let left = Math.floor(options.limit ?? Number.POSITIVE_INFINITY); left > 0; ) {
      const args = {
        queue,
        state,
        cursor,
        limit: Math.min(left, pageItems),
        reverse: Boolean(options.reverse),
      };
      const reply: Reply<Page> = await core.executor.run(listItems, args, options);
      // All dates of a page are computed now, before a slow consumer lets the clock move on.
      yield* await Promise.all(
        reply.value.items.map((item) => itemInfo(this.#context, item, reply)),
      );
      left -= reply.value.items.length;
      cursor = reply.value.cursor;
      if (cursor === undefined) return;
    }
  }

  /** The dead-lettered items, oldest first. */
  async *failed(options: CallOptions = {}): AsyncGenerator<FailedItem<Value>, void> {
    checkOptions(options, callOptionNames);
    const { signal, timeoutMs } = options;
    for await (const { id, attempts, error = '', value } of this.list('failed', {
      signal,
      timeoutMs,
    })) {
      yield { id, attempts, error, value };
    }
  }

  /** Gives a failed item all its attempts again. It keeps its id and steps. @returns whether it was failed */
  retry(id: string, options: WriteOptions = {}): Promise<boolean> {
    return this.#manage(retryItem, id, options);
  }

  /** Deletes a failed item. @returns whether there was one */
  discard(id: string, options: WriteOptions = {}): Promise<boolean> {
    return this.#manage(discardItem, id, options);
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
    options: WriteOptions = {},
  ): Promise<boolean> {
    checkOptions(options, writeOptionNames);
    escaped(name);
    const { core, queue } = this.#context;
    const value = jsonText(event);
    if (value.length > stepResultSizeMax) {
      throw new QuorateError(
        'step-limit',
        `event "${name}" has ${value.length} characters of JSON, and the limit is ${stepResultSizeMax}: store it under a key and send the key`,
      );
    }
    const args = { queue, id: wireName(id), name, value, holding: fenceOf(options.holding) };
    return (await core.executor.run(sendEvent, args, options)).value;
  }

  /** Stops all instances from starting items. Running items finish, and pushes are still accepted. */
  pause(options: WriteOptions = {}): Promise<void> {
    return this.#setPaused(true, options);
  }

  /** Undoes `pause()`. */
  resume(options: WriteOptions = {}): Promise<void> {
    return this.#setPaused(false, options);
  }

  #prepare(value: Given, options: ItemOptions, read: OptionReader): PreparedPush {
    const { delayMs } = options;
    checkNumber('delayMs', delayMs, { max: durationMsMax });
    const { core, queue } = this.#context;
    const chosenId = read('id', options.id, nameOf);
    const priority = read('priority', options.priority, priorityOf);
    const group = read('group', options.group, nameOf);
    const inOrder = !delayMs && !priority && group === undefined;
    const id =
      chosenId === undefined ? core.itemIds.next(delayMs ?? 0, inOrder) : String(options.id);
    const push = {
      queue,
      id: chosenId ?? id,
      chosen: chosenId !== undefined || undefined,
      delayMs: delayMs ? wireDuration(delayMs) : undefined,
      priority,
      group,
      trace: activeTrace(),
    };
    return { id, push, body: this.#format.encode(value) };
  }

  /** The first success releases all waiting pushes, so that later ones cannot overtake them. */
  #configure(limits: Limits): Promise<void> {
    const { core, queue, settings = {} } = this.#context;
    return new Promise((resolve, reject) => {
      const stored = core.executor.run(configureQueue, { queue, settings }, limits);
      this.#configuring.add(resolve);
      stored.then(
        () => {
          this.#configured = true;
          for (const proceed of this.#configuring) proceed();
          this.#configuring.clear();
        },
        (error: unknown) => {
          this.#configuring.delete(resolve);
          // The push that waits for this has not been sent.
          reject(withOutcome(error, false));
        },
      );
    });
  }

  async #setPaused(paused: boolean, options: WriteOptions): Promise<void> {
    checkOptions(options, writeOptionNames);
    const { core, queue } = this.#context;
    await core.executor.run(
      configureQueue,
      { queue, settings: { paused }, holding: fenceOf(options.holding) },
      options,
    );
  }

  async #manage(rule: typeof retryItem, id: string, options: WriteOptions): Promise<boolean> {
    checkOptions(options, writeOptionNames);
    if (typeof id !== 'string' || id === '') return false;
    const { core, queue } = this.#context;
    return (
      await core.executor.run(
        rule,
        { queue, id: wireName(id), holding: fenceOf(options.holding) },
        options,
      )
    ).value;
  }
}

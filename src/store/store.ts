/**
 * The `Store` class: shared keys and coordination primitives, with the same API on every backend.
 *
 * Length: the store's documented public API in one class; other files do the work.
 */

import { checkNumber, durationMsMax } from '../base/check-number.ts';
import type { QuorateError } from '../base/errors.ts';
import { readOptions, wrongValue } from '../base/known-options.ts';
import { hasCluster } from '../cluster/has-cluster.ts';
import { noteClockRead } from '../machine/command-globals.ts';
import type { MachineDefinition } from '../machine/definition.ts';
import type { CommandTable, StateShape } from '../machine/shape.ts';
import type { MetricsRegistry, Registry } from '../member/monitoring/prometheus.ts';
import type { SessionFile } from '../ports/session-file.ts';
import type { Backend, Served, StoreMember } from './backends/backend.ts';
import { keyBytes } from './backends/key-layout.ts';
import type { StoreOptions } from './backends/store-options.ts';
import { Channel } from './channels/channel.ts';
import { Counter } from './counters/counter.ts';
import {
  type LimitAnswer,
  type LimitOptions,
  limit,
  type QuotaOptions,
  reset,
} from './counters/limit.ts';
import type { QueueOptions } from './items/options.ts';
import { Keyspace } from './keys/keyspace.ts';
import { Setting, type SettingOptions } from './keys/setting.ts';
import { Cache, type CacheOptions } from './local/cache.ts';
import { Limiter, type LimiterOptions } from './local/limiter.ts';
import { acquireHandle, type LockHandle, type LockHandleOptions } from './locks/handle.ts';
import { lead } from './locks/lead.ts';
import type { Held, SemaphoreOptions } from './locks/lock.ts';
import { type HeldLocks, withLocks } from './locks/lock-set.ts';
import { type OnceOptions, once, type Run } from './locks/once.ts';
import type { StoreCommandContext } from './machines/context.ts';
import { deleteMachine } from './machines/deletion.ts';
import { StoreMachine } from './machines/store-machine.ts';
import { storeRegistry } from './metrics/store-registry.ts';
import { Outbox, type OutboxOptions } from './outbox/outbox.ts';
import { allQueues, type QueueInfo } from './queues/item-info.ts';
import { Queue } from './queues/queue.ts';
import { type AnyEvents, Workflow, type WorkflowOptions } from './queues/workflow.ts';
import { backupOf } from './runtime/backup.ts';
import { Core } from './runtime/core.ts';
import { Flushes } from './runtime/flush.ts';
import { healthOf, type StoreHealth } from './runtime/health.ts';
import { type CallOptions, callOptionNames, type WriteOptions } from './runtime/options.ts';
import { replacePredecessor } from './runtime/predecessor.ts';
import {
  closeRemoved,
  graceMsDefault,
  memberStoppedWhileClosing,
  readCloseOptions,
  shutDown,
} from './runtime/shutdown.ts';
import {
  deleteJob,
  type Job,
  jobsOf,
  type RunRecord,
  requestRun,
  runsOf,
} from './schedules/jobs.ts';
import type { ScheduledRun, ScheduleOptions } from './schedules/options.ts';
import { Schedule } from './schedules/schedule.ts';
import { SharedCache, type SharedCacheOptions } from './shared-cache/shared-cache.ts';
import { Topic, type TopicOptions } from './topics/topic.ts';
import { type FormatLike, type Json, json, text } from './values/formats.ts';
import type { Jsonified } from './values/jsonified.ts';

const timeoutMsDefault = 10_000;
const sessionTtlMsDefault = 10_000;
/** The minimum session TTL, because leases are counted in whole seconds. */
const sessionTtlMsMin = 1_000;

/** A replicated key-value store with distributed locks, queues, schedules and rate limits. */
export class Store extends Keyspace<string> {
  readonly #core: Core;
  readonly #closed: Promise<void>;
  #closing: Promise<void> | undefined;
  #stoppedBy: QuorateError | undefined;
  #registry: Registry | undefined;
  #flushes: Flushes | undefined;

  /** Use `openStore`, `connectStore` or `memoryStore`. */
  constructor(
    backend: Backend,
    options: StoreOptions & { readonly instance: string | (() => string) },
  ) {
    const { timeoutMs = timeoutMsDefault, sessionTtlMs = sessionTtlMsDefault, instance } = options;
    checkNumber('timeoutMs', timeoutMs);
    checkNumber('sessionTtlMs', sessionTtlMs, { min: sessionTtlMsMin, max: durationMsMax });
    const { pendingBytesMax } = options;
    checkNumber('pendingBytesMax', pendingBytesMax, { min: 1 });
    const given = { instance, timeoutMs, sessionTtlMs, pendingBytesMax };
    const core = new Core(backend, { ...given, leavesCluster: hasCluster(options) });
    super(core, { prefix: keyBytes(''), own: false }, text);
    this.#core = core;
    this.#closed = new Promise((resolve) => {
      core.client.closed.addEventListener('abort', resolve);
    });
    backend.onEnd((error) => {
      if (this.#stoppedBy !== undefined) return;
      if (this.#closing !== undefined) return memberStoppedWhileClosing(core, error);
      this.#stoppedBy = error;
      backend.logger.error({ err: error }, 'closing the store because its member has stopped');
      if (error.code === 'removed-member') this.#closing = closeRemoved(core);
      else void this.close({ graceMs: 0 });
    });
  }

  /** The embedded member and its services, for `quorate/console`. Undefined if hosted elsewhere. */
  get served(): Served | undefined {
    return this.#core.client.backend.served;
  }

  /** Runs `work` under up to 100 locks. Callers that take all their names in one call cannot deadlock. */
  lock<Result>(
    names: readonly string[],
    work: (held: HeldLocks) => Result | Promise<Result>,
    options?: SemaphoreOptions,
  ): Promise<Result>;
  /**
   * Acquires a distributed lock, runs `work`, and releases the lock.
   *
   * Stop working when the signal fires: the lock is about to be lost. A paused process can miss the
   * signal. Its writes with `{ holding }` are then rejected, and external systems can check the
   * `fencingToken`, which increases with each holder.
   *
   * @returns the result of `work`
   * @throws QuorateError `lock-taken` after `waitMs`, `lock-lost` if the lock was lost before
   *   `work` finished, `aborted`, `closing`, also if `work` took its signal and a shutdown fired that
   *
   * @example
   * ```ts
   * import { memoryStore } from 'quorate/store';
   *
   * const store = memoryStore();
   * await store.lock('invoice/42', async (lock) => {
   *   await store.put('invoices/42', 'paid', { holding: lock });
   * });
   * ```
   */
  lock<Result>(
    name: string,
    work: (held: Held) => Result | Promise<Result>,
    options?: SemaphoreOptions,
  ): Promise<Result>;
  lock<Result>(
    names: string | readonly string[],
    work: (held: never) => Result | Promise<Result>,
    options: SemaphoreOptions = {},
  ): Promise<Result> {
    return withLocks(this.#core, names, work, options);
  }

  /**
   * Acquires a lock, and holds it until you release the handle or this process ends. In a workflow,
   * call it only inside a step.
   *
   * @throws QuorateError `lock-taken` after `waitMs`, `invalid-config`, `invalid-name`, `aborted`, `closing`
   *
   * @example
   * ```ts
   * import { memoryStore } from 'quorate/store';
   *
   * const store = memoryStore();
   * await using held = await store.acquire('invoice/42', { waitMs: 5_000 });
   * await store.put('invoices/42', 'paid', { holding: held });
   * ```
   */
  acquire(name: string, options?: LockHandleOptions): Promise<LockHandle & Held>;
  /** Acquires up to 100 locks, or none. Callers that take all their names in one call cannot deadlock. */
  acquire(names: string | readonly string[], options?: LockHandleOptions): Promise<LockHandle>;
  acquire(names: string | readonly string[], options: LockHandleOptions = {}): Promise<LockHandle> {
    return acquireHandle(this.#core, names, options);
  }

  /**
   * Joins a leader election and runs `work` when this instance is elected. The next candidate takes
   * over when the leader exits, loses leadership or finishes `work`.
   *
   * @returns the result of `work`, once it finishes during leadership
   * @throws QuorateError `aborted`, `closing`, or the error that `work` throws during leadership
   *
   * @example
   * ```ts
   * import { memoryStore } from 'quorate/store';
   *
   * declare function pollMailbox(signal: AbortSignal): Promise<void>;
   *
   * await memoryStore().lead('mailbox', async ({ signal }) => {
   *   while (!signal.aborted) await pollMailbox(signal);
   * });
   * ```
   */
  lead<Result>(
    name: string,
    work: (leading: Held) => Result | Promise<Result>,
    options: { readonly signal?: AbortSignal } = {},
  ): Promise<Result> {
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    return lead(this.#core, name, work, options);
  }

  /**
   * Runs `work` unless a run with this name has completed on any instance. If a run fails or its
   * process crashes, the next call tries again. So `work` may start more than once, but its
   * `writes` commit exactly once.
   *
   * @returns the result of the completed run, after a JSON round trip. If that could not be stored, using
   *   it throws `answer-not-kept`.
   * @throws QuorateError `lock-taken`, `lock-lost`, `aborted`, `closing`, or what `work` throws
   *
   * @example
   * ```ts
   * import { memoryStore } from 'quorate/store';
   *
   * declare function charge(order: string): Promise<{ receipt: string }>;
   *
   * const { receipt } = await memoryStore().once('charge/42', () => charge('42'));
   * ```
   */
  once<Result>(
    name: string,
    work: (run: Run) => Result | Promise<Result>,
    options: OnceOptions = {},
  ): Promise<Jsonified<Result>> {
    return once(this.#core, name, work, options) as Promise<Jsonified<Result>>;
  }

  /**
   * Opens a setting shared by all instances. Its value is cached in memory and updated shortly
   * after any instance sets it.
   *
   * @param format a schema, or `text`, `json()`, `bytes`
   * @throws QuorateError `invalid-input` if the stored value does not match the format
   *
   * @example
   * ```ts
   * import { json, memoryStore } from 'quorate/store';
   *
   * const prices = await memoryStore().setting('prices', json<{ shipping: number }>(), {
   *   initial: { shipping: 5 },
   * });
   * prices.onChange(({ shipping }) => console.log(`shipping costs ${shipping} now`));
   * await prices.set({ shipping: 6 });
   * console.log(prices.value.shipping);
   * ```
   */
  setting<Value, Given = Value>(
    name: string,
    format: FormatLike<Value, Given>,
    options: SettingOptions<Value>,
  ): Promise<Setting<Value, Given>> {
    return Setting.open(this.#core, name, format, options);
  }

  /**
   * Opens a state machine: your own state and commands, shared by all instances. This process keeps a copy
   * of the state. A command runs on that copy, and its writes commit if what it read is unchanged. It may
   * run several times, and one run takes effect.
   *
   * @param options `timeoutMs` limits the whole call. Default: only each wait for the cluster is limited,
   *   by the store's timeout.
   * @throws QuorateError `invalid-config`, `invalid-name`, `wrong-machine` if a field is stored as another
   *   kind or seems renamed, `native-store-required` on plain etcd, `timeout`, `aborted`, `closing`
   *
   * @example
   * ```ts
   * import { machine, map, memoryStore, Refusal } from 'quorate/store';
   *
   * const theatre = await memoryStore().machine('theatre', machine({
   *   state: { seats: map<number, string>() },
   *   commands: {
   *     book({ seats }, { seat, user }: { seat: number; user: string }) {
   *       if (seats.has(seat)) throw new Refusal('taken', 'choose another seat');
   *       seats.set(seat, user);
   *     },
   *   },
   *   queries: { sold: ({ seats }) => seats.size },
   * }));
   * await theatre.commands.book({ seat: 7, user: 'ada' });
   * console.log(await theatre.queries.sold()); // 1
   * ```
   */
  machine<
    Shape extends StateShape,
    Commands extends CommandTable<never, Record<never, never>, StoreCommandContext>,
    Queries,
    Schemas,
  >(
    name: string,
    definition: MachineDefinition<Shape, Commands, Queries, Schemas, StoreCommandContext>,
    options: CallOptions = {},
  ): Promise<StoreMachine<MachineDefinition<Shape, Commands, Queries, Schemas>>> {
    return StoreMachine.open(this.#core, name, definition, options);
  }

  /**
   * Deletes a machine's state and idempotency keys, atomically. Instances that have it open continue from
   * the initial state. Does nothing if there is no such machine.
   *
   * @param options `timeoutMs` limits each request. Freeing the space takes two per thousand entries.
   * @throws QuorateError `invalid-name`, `lock-lost`, `native-store-required`, `timeout`, `aborted`, `closing`
   */
  deleteMachine(name: string, options: WriteOptions = {}): Promise<void> {
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    return deleteMachine(this.#core, name, options);
  }

  /**
   * Returns an atomic counter shared by all instances.
   *
   * @example
   * ```ts
   * import { memoryStore } from 'quorate/store';
   *
   * const invoices = memoryStore().counter('invoices');
   * console.log(`invoice number ${await invoices.add()}`);
   * ```
   */
  counter(name: string): Counter {
    return new Counter(this.#core, name);
  }

  /**
   * Consumes points from a rate limit shared by all instances.
   *
   * @throws QuorateError `out-of-range`, `timeout`, `aborted`, `closing`
   *
   * @example
   * ```ts
   * import { memoryStore } from 'quorate/store';
   *
   * const { allowed, retryAfterMs } = await memoryStore().limit('login/ada', {
   *   points: 5,
   *   perMs: 60_000,
   * });
   * if (!allowed) console.log(`try again in ${retryAfterMs} ms`);
   * ```
   */
  limit(key: string, options: LimitOptions | QuotaOptions): Promise<LimitAnswer>;
  /** Takes points from a window of a fixed length. */
  limit(key: string, options: LimitOptions): Promise<LimitAnswer>;
  limit(key: string, options: LimitOptions | QuotaOptions): Promise<LimitAnswer> {
    return limit(this.#core, key, options);
  }

  /** Resets a rate limit, for example after a successful login. */
  resetLimit(key: string, options: CallOptions = {}): Promise<void> {
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    return reset(this.#core, key, options);
  }

  /**
   * A rate limit that decides in this process and keeps working in an outage. Each further process can
   * admit `slack` points too many, so use `limit()` for logins and billing.
   *
   * @throws QuorateError `invalid-config`, `invalid-name`
   *
   * @example
   * ```ts
   * import { memoryStore } from 'quorate/store';
   *
   * const api = memoryStore().limiter('api', { points: 100, perMs: 60_000 });
   * const { allowed, retryAfterMs } = await api.take('203.0.113.7');
   * if (!allowed) console.log(`try again in ${retryAfterMs} ms`);
   * ```
   */
  limiter(name: string, options: LimiterOptions): Limiter {
    return new Limiter(this.#core, name, options);
  }

  /**
   * A cache in this process's memory, whose invalidations reach all processes. It stays open until the
   * store closes, so use a few fixed names.
   *
   * @param format a schema, or `text`, `json()`, `bytes`
   * @throws QuorateError `invalid-config`, `invalid-name`
   *
   * @example
   * ```ts
   * import { json, memoryStore } from 'quorate/store';
   *
   * const prices = memoryStore().cache('prices', json<number>(), { ttlMs: 600_000, staleMs: 60_000 });
   * await prices.getOrSet('tea', async () => 4, { tags: ['drinks'] });
   * await prices.invalidate({ tags: ['drinks'] });
   * ```
   */
  cache<Value, Given = Value>(
    name: string,
    format: FormatLike<Value, Given>,
    options: CacheOptions,
  ): Cache<Value, Given> {
    return new Cache(this.#core, name, format, options);
  }

  /**
   * A cache with `get` and `set` for all processes, as in Redis. Its keys and values stay in their memory. It
   * stays open until the store closes, so use a few fixed names.
   *
   * @param format a schema, or `text`, `json()`, `bytes`. Default `json()`.
   * @throws QuorateError `invalid-config`, `invalid-name`
   *
   * @example
   * ```ts
   * import { memoryStore, text } from 'quorate/store';
   *
   * const pages = memoryStore().sharedCache('pages', text);
   * await pages.set('/blog', '<h1>News</h1>', { ttlMs: 60_000, tags: ['blog'] });
   * console.log(await pages.get('/blog'));
   * ```
   */
  sharedCache<Value = Json, Given = Value>(
    name: string,
    format: FormatLike<Value, Given>,
    options?: SharedCacheOptions,
  ): SharedCache<Value, Given>;
  /** A cache that all replicas share, with the format `json()`. */
  sharedCache<Value = Json, Given = Value>(
    name: string,
    format?: FormatLike<Value, Given>,
    options?: SharedCacheOptions,
  ): SharedCache<Jsonified<Value>, Given>;
  sharedCache(
    name: string,
    format: FormatLike<unknown> = json<unknown>(),
    options: SharedCacheOptions = {},
  ): unknown {
    return new SharedCache(this.#core, name, format, options);
  }

  /**
   * Pub/sub without storage. Unlike a topic's messages, a channel's can be lost.
   *
   * @param format a schema, or `text`, `json()`, `bytes`. Default `json()`.
   *
   * @example
   * ```ts
   * import { memoryStore, text } from 'quorate/store';
   *
   * const typing = memoryStore().channel('typing', text);
   * const messages = typing.subscribe();
   * await typing.publish('ada');
   * console.log((await messages.next()).value); // { value: 'ada' }
   * ```
   */
  channel<Value = Json, Given = Value>(
    name: string,
    format: FormatLike<Value, Given>,
  ): Channel<Value, Given>;
  /** Pub/sub without storage, with the format `json()`. */
  channel<Value = Json, Given = Value>(
    name: string,
    format?: FormatLike<Value, Given>,
  ): Channel<Jsonified<Value>, Given>;
  channel(name: string, format: FormatLike<unknown> = json<unknown>()): unknown {
    return new Channel(this.#core, name, format);
  }

  /**
   * Returns a job queue shared by all instances.
   *
   * @param format a schema, or `text`, `json()`, `bytes`. Default `json()`.
   *
   * @example
   * ```ts
   * import { json, memoryStore } from 'quorate/store';
   *
   * declare function send(to: string): Promise<void>;
   *
   * const mails = memoryStore().queue('mails', json<{ to: string }>());
   * await mails.push({ to: 'ada@example.org' });
   * await mails.work(({ to }) => send(to), { concurrency: 4 });
   * ```
   */
  queue<Value = Json, Given = Value, Chunk = unknown, GivenChunk = unknown>(
    name: string,
    format: FormatLike<Value, Given>,
    options?: QueueOptions<Chunk, GivenChunk>,
  ): Queue<Value, Given, Chunk, GivenChunk>;
  /** A job queue, with the format `json()`. */
  queue<Value = Json, Given = Value, Chunk = unknown, GivenChunk = unknown>(
    name: string,
    format?: FormatLike<Value, Given>,
    options?: QueueOptions<Chunk, GivenChunk>,
  ): Queue<Jsonified<Value>, Given, Chunk, GivenChunk>;
  queue(
    name: string,
    format: FormatLike<unknown> = json<unknown>(),
    options: QueueOptions = {},
  ): unknown {
    return new Queue(this.#core, name, format, options);
  }

  /**
   * A durable workflow: a queue whose steps are retried one by one, and whose failures are recorded.
   *
   * @param format a schema, or `text`, `json()`, `bytes`. Default `json()`.
   */
  workflow<
    Value = Json,
    Result = unknown,
    Events = AnyEvents,
    Given = Value,
    Chunk = unknown,
    GivenChunk = unknown,
  >(
    name: string,
    format: FormatLike<Value, Given>,
    options?: WorkflowOptions<Chunk, GivenChunk>,
  ): Workflow<Value, Result, Events, Given, Chunk, GivenChunk>;
  /** A durable workflow, with the format `json()`. */
  workflow<
    Value = Json,
    Result = unknown,
    Events = AnyEvents,
    Given = Value,
    Chunk = unknown,
    GivenChunk = unknown,
  >(
    name: string,
    format?: FormatLike<Value, Given>,
    options?: WorkflowOptions<Chunk, GivenChunk>,
  ): Workflow<Jsonified<Value>, Result, Events, Given, Chunk, GivenChunk>;
  workflow(
    name: string,
    format: FormatLike<unknown> = json<unknown>(),
    options: WorkflowOptions = {},
  ): unknown {
    return new Workflow(this.#core, name, format, options);
  }

  /**
   * Opens an outbox: a table in your database whose rows become items, so that a job commits with your
   * transaction. One of the instances that call this relays the rows, with your two statements.
   *
   * @throws QuorateError `invalid-config`, `invalid-name`
   *
   * @example
   * ```ts
   * import { memoryStore, type OutboxRow, type OutboxStatements } from 'quorate/store';
   *
   * declare const statements: OutboxStatements;
   * declare function insertWithOrder(row: OutboxRow): Promise<void>;
   *
   * const store = memoryStore();
   * const outbox = store.outbox('main', statements);
   * await insertWithOrder(await outbox.row(store.queue('mails'), { to: 'ada@example.org' }));
   * outbox.wake();
   * ```
   */
  outbox(name: string, options: OutboxOptions): Outbox {
    if (this.#core.guard.isInCommand) throw this.#core.guard.fail();
    return new Outbox(this.#core, name, options);
  }

  /** All queues that have items or stored options, with their counts. */
  async queues(options: CallOptions = {}): Promise<readonly QueueInfo[]> {
    options = readOptions(options, callOptionNames);
    return allQueues(this.#core, options);
  }

  /**
   * A pub/sub topic.
   *
   * @param format a schema, or `text`, `json()`, `bytes`. Default `json()`.
   *
   * @example
   * ```ts
   * import { memoryStore, text } from 'quorate/store';
   *
   * const news = memoryStore().topic('news', text);
   * const messages = news.subscribe();
   * await news.publish('hello');
   * console.log((await messages.next()).value); // { offset: 1, value: 'hello' }
   * ```
   */
  topic<Value = Json, Given = Value>(
    name: string,
    format: FormatLike<Value, Given>,
    options?: TopicOptions,
  ): Topic<Value, Given>;
  /** A pub/sub topic, with the format `json()`. */
  topic<Value = Json, Given = Value>(
    name: string,
    format?: FormatLike<Value, Given>,
    options?: TopicOptions,
  ): Topic<Jsonified<Value>, Given>;
  topic(
    name: string,
    format: FormatLike<unknown> = json<unknown>(),
    options: TopicOptions = {},
  ): unknown {
    return new Topic(this.#core, name, format, options);
  }

  /**
   * Switches a cluster that was upgraded from 0.2 to native commands, and converts its data. This
   * cannot be undone: processes with the old library then get errors from counters, rate limits and
   * queues. New clusters start with native commands, and repeating the call does nothing.
   *
   * @throws QuorateError `native-store-required` on plain etcd
   */
  async finalize(options: CallOptions = {}): Promise<void> {
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    options = readOptions(options, callOptionNames);
    await this.#core.executor.cluster.finalize(options);
  }

  /**
   * Runs `work` on a cron schedule. Each scheduled time completes once, on one of the instances
   * that call this. A failed run is retried, and another instance takes over after a crash.
   *
   * @param cron `minute hour day month weekday`, with an optional leading seconds field
   * @throws QuorateError `invalid-name`; `invalid-config`, also if this store schedules the name with another timing
   *
   * @example
   * ```ts
   * import { memoryStore } from 'quorate/store';
   *
   * declare function report(day: Date): Promise<void>;
   *
   * memoryStore().schedule('nightly report', '0 3 * * *', ({ time }) => report(time), {
   *   timeZone: 'Europe/Berlin',
   * });
   * ```
   */
  schedule(
    name: string,
    cron: string,
    work: (run: ScheduledRun) => unknown,
    options: ScheduleOptions = {},
  ): Schedule {
    if (this.#core.guard.isInCommand) throw this.#core.guard.fail();
    return new Schedule(this.#core, { name, cron, work }, options);
  }

  /** Lists the scheduled jobs of all instances, with their current, last and next runs. */
  jobs(options: CallOptions = {}): Promise<readonly Job[]> {
    return jobsOf(this.#core, options);
  }

  /** The last 100 finished runs of a job, newest first. */
  scheduleHistory(name: string, options: CallOptions = {}): Promise<readonly RunRecord[]> {
    return runsOf(this.#core, name, options);
  }

  /**
   * Requests an extra run of a job, and resolves once the request is stored. The run starts when the
   * job is idle, and requests made before then share it. Scheduled times are not affected.
   *
   * @throws QuorateError `job-not-scheduled` if no instance schedules the job
   */
  runSchedule(name: string, options: CallOptions = {}): Promise<void> {
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    return requestRun(this.#core, name, options);
  }

  /**
   * Deletes the state and run history of a job that is no longer scheduled, which removes it from
   * `jobs()` and the metrics. Does nothing if there is no such job.
   *
   * @throws QuorateError `lock-taken` if an instance still schedules it
   */
  deleteSchedule(name: string, options: CallOptions = {}): Promise<void> {
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    return deleteJob(this.#core, name, options);
  }

  /**
   * Returns Prometheus metrics for the jobs of all instances, and for the embedded member if there
   * is one. Job metrics are omitted while the cluster is unreachable.
   */
  metrics(): Promise<string> {
    return this.metricsRegistry.metrics();
  }

  /** The metrics as a registry, to merge with the application's of `@prometheus-io/client` or `prom-client`. */
  get metricsRegistry(): MetricsRegistry {
    this.#registry ??= storeRegistry(this.#core);
    return this.#registry as MetricsRegistry;
  }

  /** Lists the cluster's members, including which are reachable and which is the leader. */
  async members(options: CallOptions = {}): Promise<readonly StoreMember[]> {
    options = readOptions(options, callOptionNames);
    const { client } = this.#core;
    return client.retry(options, (limits) => client.backend.members(limits));
  }

  /**
   * Checks whether this instance can read and write now, for a readiness probe. It rejects only for an
   * invalid option, and resolves within `timeoutMs`, which defaults to 900 here.
   */
  health(options: CallOptions = {}): Promise<StoreHealth> {
    return healthOf(this.#core, options);
  }

  /**
   * Streams a consistent backup with every write that was acknowledged before the first read. Restore it
   * with `quorate restore`, or with `quorate snapshot restore` if the store connects to `endpoints`.
   *
   * @param options `timeoutMs` limits each wait for the cluster, not the whole backup.
   *   Default: the store's timeout for the first wait, and 120,000 for each chunk.
   * @throws QuorateError while iterating: `timeout`, `aborted`, `closing`, `access-denied`
   *
   * @example
   * ```ts
   * import { backupFile } from 'quorate';
   * import type { Store } from 'quorate/store';
   *
   * declare const store: Store;
   * await backupFile('/var/backups/app.backup').write(store.backup());
   * ```
   */
  backup(options: CallOptions = {}): AsyncIterable<Uint8Array> {
    options = readOptions(options, callOptionNames);
    return { [Symbol.asyncIterator]: () => backupOf(this.#core, options) };
  }

  /**
   * Inside a job, step, scheduled run or `once()`: resolves once every write that was acknowledged before
   * the call is in the cluster's bucket, so that it survives the loss of every replica. Concurrent calls
   * share an upload. Without a bucket, it resolves at once and promises nothing.
   *
   * @throws QuorateError `writes-lost` if the store has recovered since the handler started;
   *   `invalid-config` outside a handler, where it needs a callback; `timeout`, `aborted`, `closing`
   */
  flush(options?: CallOptions): Promise<void>;
  /**
   * Calls `write` once, flushes, and resolves to its result. The options limit the read before `write`,
   * and again the flush after it.
   *
   * @throws QuorateError `writes-lost` if the store has recovered since `write` was called, and may have
   *   dropped what that wrote or read. `timeout`, `aborted`, `closing`. Once `write` was called, each has `maybeApplied`.
   */
  flush<Result>(write: () => Result | Promise<Result>, options?: CallOptions): Promise<Result>;
  async flush(
    first: CallOptions | (() => unknown) = {},
    second: CallOptions = {},
  ): Promise<unknown> {
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    if (first instanceof Promise)
      throw wrongValue('the argument of flush()', first, 'a function or options, not a promise');
    const [write, given] = typeof first === 'function' ? [first, second] : [undefined, first];
    const options = readOptions(given, callOptionNames);
    this.#flushes ??= new Flushes(this.#core.client);
    return write
      ? this.#flushes.flushAfter(write, options)
      : this.#flushes.flush(options, this.#core.work);
  }

  /** @internal For the adapters. */
  get core(): Core {
    return this.#core;
  }

  /** Returns the current time on the store's clock, which is virtual for `memoryStore()`. */
  now(): Date {
    noteClockRead();
    return new Date(this.#core.client.clock.wallMs());
  }

  /** Set if the store has closed by itself. @internal */
  get stoppedBy(): QuorateError | undefined {
    return this.#stoppedBy;
  }

  /** Settles when the store has closed, after `close()` or because its member stopped. */
  get closed(): Promise<void> {
    return this.#closed;
  }

  /**
   * Shuts down gracefully: lets short work finish, signals the remaining handlers, waits for them, releases
   * their locks and disconnects from the cluster. Pending calls reject with code `closing`.
   *
   * @param options.drainMs how long running items, scheduled runs, locks and `once` calls may go on
   *   before they are signalled. Workers and schedules start nothing new meanwhile. A later call can
   *   shorten it. Default: the first 3,000 of `graceMs`, and at most three quarters of it.
   * @param options.graceMs how long to wait for handlers. With `drainMs`, it counts from their signal. Default 5,000.
   */
  close(options: { readonly drainMs?: number; readonly graceMs?: number } = {}): Promise<void> {
    const { drainMs, graceMs = graceMsDefault } = readCloseOptions(options);
    if (drainMs !== undefined) void this.#core.tasks.shortenDrain(drainMs);
    this.#closing ??= shutDown(this.#core, { drainMs, graceMs }).then(() => {});
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** @internal */
  replacePredecessor(file: SessionFile): Promise<void> {
    return replacePredecessor(this.#core, file);
  }
}

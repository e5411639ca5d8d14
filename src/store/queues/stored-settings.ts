/** Stores a queue's settings before its first push or worker, and holds pushes back in order until then. */
import type { ByteString } from '../../primitives/byte-string.ts';
import { configureQueue } from '../../primitives/queue/manage.ts';
import type { QueueSettings } from '../../primitives/queue/queue-state.ts';
import type { Rule } from '../../primitives/view.ts';
import { checkWorkflows } from '../../primitives/workflow/workflow-steps.ts';
import type { Limits } from '../backends/calls/deadline.ts';
import { withOutcome } from '../backends/calls/failures.ts';
import { optionOf } from '../items/options.ts';
import type { QueueContext } from '../items/queue-context.ts';
import type { Reply } from '../runtime/calls.ts';
import type { Sized } from '../runtime/pending-bytes.ts';

/** A call that needs the settings. */
export interface Dependent {
  /** If this throws, the call is rejected. */
  proceed(): void;
  reject(error: unknown): void;
}

type Pushes = readonly { readonly id: ByteString }[];

export class StoredSettings {
  #areStored: boolean;
  /** A worker stores them even after a push, because only that replaces those of another worker. */
  areStoredByWorker: boolean;
  readonly #context: QueueContext;
  /**
   * The calls that wait for the settings, oldest first, each with its size for `pendingBytesMax`.
   */
  readonly #waiting = new Map<Dependent, { bytes: number; pushes: Pushes }>();
  /**
   * The calls of the current burst that have no signal or timeout. They share one request to store
   * the settings.
   */
  #sharing: Dependent[] | undefined;
  /** How many waiting pushes have each id. */
  readonly #pushedIds = new Map<ByteString, number>();
  #background: Promise<void> | undefined;

  constructor(context: QueueContext) {
    this.#context = context;
    const { settings, workflow, hasTenants } = context;
    this.#areStored = settings === undefined && !workflow && !hasTenants && !nativeOption(context);
    this.areStoredByWorker = this.#areStored;
  }

  async storeAsWorker(limits: Limits): Promise<void> {
    if (this.areStoredByWorker || (this.#areStored && this.#context.settings === undefined)) return;
    await this.#send(limits, true);
    this.areStoredByWorker = true;
    this.#noteStored();
  }

  /**
   * For a push that another process may make. It keeps trying through an outage.
   * @returns the settings, unless they are stored already
   */
  storeInBackground(): QueueSettings | undefined {
    if (this.#areStored) return undefined;
    const { core, name, settings } = this.#context;
    const task = { action: 'store the options of a queue', fields: { queue: name } };
    this.#background ??= core.client.persist(task, async () => {
      if (!this.#areStored) await this.#send({}, false);
      this.#noteStored();
    });
    return settings && Object.fromEntries(Object.entries(settings).filter(([, value]) => value));
  }

  /**
   * Runs a write to an item, after its push if that waits for the settings. Other writes are not held
   * back, because later transactions would overtake them.
   */
  afterPush<Args extends { readonly id: ByteString }, Result, Value>(
    rule: Rule<Args, Result, Value>,
    args: NoInfer<Args>,
    limits: Limits,
  ): Promise<Reply<Value>> {
    const { executor } = this.#context.core;
    if (!this.#pushedIds.has(args.id)) return executor.run(rule, args, limits);
    return new Promise((resolve, reject) => {
      const proceed = (): void => resolve(executor.run(rule, args, limits));
      this.before({ proceed, reject }, limits, { rule, args, blobs: [] });
    });
  }

  /**
   * Lets `dependent` proceed once the settings are stored. The first request that succeeds releases
   * all waiting calls, so that later ones cannot overtake them.
   */
  before(dependent: Dependent, limits: Limits, call: Sized, pushes: Pushes = []): void {
    if (this.#areStored) return proceed(dependent);
    const { pendingBytes, clock } = this.#context.core;
    const bytes = pendingBytes.admit(call);
    if (typeof bytes !== 'number') return void clock.endOfTurn(() => dependent.reject(bytes));
    this.#waiting.set(dependent, { bytes, pushes });
    for (const { id } of pushes) this.#pushedIds.set(id, (this.#pushedIds.get(id) ?? 0) + 1);
    if (limits.signal !== undefined || limits.timeoutMs !== undefined)
      return void this.#attempt([dependent], limits);
    if (this.#sharing !== undefined) return void this.#sharing.push(dependent);
    this.#sharing = [dependent];
    void this.#attempt(this.#sharing, limits);
    void Promise.resolve().then(() => {
      this.#sharing = undefined;
    });
  }

  async #attempt(dependents: Dependent[], limits: Limits): Promise<void> {
    try {
      await this.#send(limits, false);
    } catch (error) {
      // The waiting calls were never sent, so their error must not say `maybeApplied`.
      const failure = withOutcome(error, false);
      for (const each of dependents) if (this.#release(each)) each.reject(failure);
      return;
    }
    this.#noteStored();
  }

  #noteStored(): void {
    this.#areStored = true;
    for (const each of this.#waiting.keys()) if (this.#release(each)) proceed(each);
  }

  /** Returns whether the call was still waiting. */
  #release(dependent: Dependent): boolean {
    const waiting = this.#waiting.get(dependent);
    if (waiting === undefined) return false;
    this.#context.core.pendingBytes.release(waiting.bytes);
    for (const { id } of waiting.pushes) {
      const left = this.#pushedIds.get(id)! - 1;
      if (left > 0) this.#pushedIds.set(id, left);
      else this.#pushedIds.delete(id);
    }
    return this.#waiting.delete(dependent);
  }

  async #send(limits: Limits, byWorker: boolean): Promise<void> {
    const { core, name, queue, settings, workflow, hasTenants } = this.#context;
    const option = nativeOption(this.#context);
    if (option !== undefined)
      await core.executor.cluster.require('native', optionOf(name, option), limits);
    if (hasTenants)
      await core.executor.cluster.require('tenants', optionOf(name, 'tenants'), limits);
    if (workflow) await core.executor.run(checkWorkflows, queue, limits);
    if (settings === undefined) return;
    const { cluster } = core.executor;
    if (settings.keepOutput) await cluster.require('output', optionOf(name, 'keepOutput'), limits);
    if (settings.limitsIds || settings.hasOutput || (byWorker && cluster.mode === undefined))
      await core.client.retry(limits, (attempt) => cluster.check(attempt));
    // Below that level, every limit frees ids anyway, and nothing has an output.
    const limitsIds = settings.limitsIds && cluster.has('kept-ids');
    const hasOutput = settings.hasOutput && cluster.has('output');
    const set = Object.entries({ ...settings, limitsIds, hasOutput }).filter(([, value]) => value);
    const isWorker = (byWorker && cluster.has('worker-settings')) || undefined;
    if (set.length > 0)
      await core.executor.run(
        configureQueue,
        { queue, settings: Object.fromEntries(set), isWorker },
        limits,
      );
  }
}

function nativeOption({ newerPolicy, settings }: QueueContext): string | undefined {
  if (newerPolicy.version !== undefined) return 'version';
  if (settings?.versionTimeoutMs !== undefined) return 'versionTimeoutMs';
  return newerPolicy.backoff !== undefined ? 'backoff' : undefined;
}

function proceed(dependent: Dependent): void {
  try {
    dependent.proceed();
  } catch (error) {
    dependent.reject(error);
  }
}

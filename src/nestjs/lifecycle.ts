/** Starts an application's workers, drains them, and closes its store. */

import { CancelController } from '../base/cancel-signal.ts';
import type { QuorateError } from '../base/errors.ts';
import { NodeClock } from '../platform/node-clock.ts';
import { endOfTurn, sleep } from '../ports/sleep.ts';
import { graceMsDefault } from '../store/closing.ts';
import type { Store } from '../store/store.ts';
import type { Modules } from './nest.ts';
import { findProcessors, type ProcessorOptions } from './processors.ts';
import { registeredQueue } from './queues.ts';

/** How the module shuts down. */
export interface ShutdownOptions {
  /** How long running work may go on at shutdown before it is signalled. Default 10,000. */
  readonly drainMs?: number;
  /** How long to wait for handlers after their signal. Default 5,000. */
  readonly graceMs?: number;
  /** Called if the store has closed by itself, as after a restore, or because a processor cannot run. Default: exits with code 1, for the platform to restart the process. */
  readonly onStopped?: (error: QuorateError) => void;
}

export class Lifecycle {
  /** For the first module and the last. Nest 10 stops them in that order, and later versions in reverse. */
  readonly hooks = {
    onApplicationBootstrap: onSecondCall(() => this.#start()),
    onModuleDestroy: () => this.#drain(),
    onApplicationShutdown: onSecondCall(() => this.#close()),
  };
  readonly #store: Store;
  readonly #modules: Modules;
  readonly #drainMs: number;
  #graceMs: number;
  /** Not the store's clock, which stands still in `memoryStore()`. */
  readonly #clock = new NodeClock();
  readonly #stop = new AbortController();
  readonly #onStopped: (error: QuorateError) => void;
  /** The listeners that are running. `work()` does not wait for them, but they use providers. */
  readonly #listeners = new Set<Promise<unknown>>();
  #draining: Promise<void> | undefined;
  #workers: readonly { readonly ended: Promise<void>; readonly drainMs: number }[] = [];

  constructor(store: Store, modules: Modules, options: ShutdownOptions) {
    const {
      drainMs = 10_000,
      graceMs = graceMsDefault,
      onStopped = () => process.exit(1),
    } = options;
    this.#store = store;
    this.#modules = modules;
    this.#drainMs = drainMs;
    this.#graceMs = graceMs;
    this.#onStopped = onStopped;
    void store.closed.then(() => {
      if (store.stoppedBy !== undefined && !this.#stop.signal.aborted) onStopped(store.stoppedBy);
    });
  }

  /** @throws QuorateError `invalid-config` */
  async #start(): Promise<void> {
    try {
      await this.#startWorkers();
    } catch (error) {
      // Nest calls no hook after a failed start, and an open member would stay in its cluster.
      await this.#giveUp();
      throw error;
    }
  }

  async #startWorkers(): Promise<void> {
    const store = this.#store;
    const planned = findProcessors(this.#modules).map((processor) => ({
      ...processor,
      queue: registeredQueue(store, this.#modules, processor.name),
    }));
    this.#workers = planned.map(({ name, queue, handler, options }) => {
      const drainMs = options.drainMs ?? this.#drainMs;
      const own = { ...this.#withTrackedListeners(options), drainMs, signal: this.#stop.signal };
      const ended = queue.work(handler, own).catch((err: unknown) => {
        store.core.logger.error({ err, queue: name }, 'a processor cannot run');
        throw err;
      });
      return { ended, drainMs };
    });
    const ended = Promise.all(this.#workers.map((each) => each.ended));
    // `work()` rejects invalid options at once, and those that the cluster lacks once it responds.
    await Promise.race([ended, endOfTurn(this.#clock)]);
    void ended.catch(async (error: QuorateError) => {
      if (this.#stop.signal.aborted || store.core.tasks.ending.aborted) return;
      await this.#giveUp();
      this.#onStopped(error);
    });
  }

  #withTrackedListeners(options: ProcessorOptions): ProcessorOptions {
    const tracked = { ...options };
    for (const name of ['onStarted', 'onCompleted', 'onAttemptFailed'] as const) {
      const listener = options[name];
      if (typeof listener !== 'function') continue;
      tracked[name] = (...args: unknown[]) => {
        const call = Promise.resolve(Reflect.apply(listener, options, args));
        this.#listeners.add(call);
        return call.finally(() => this.#listeners.delete(call));
      };
    }
    return tracked;
  }

  async #giveUp(): Promise<void> {
    await this.#drain();
    await this.#close().catch((err: unknown) =>
      this.#store.core.logger.error({ err }, 'could not close the store'),
    );
  }

  /** The store stays open, for the requests that the HTTP server is still serving. */
  #drain(): Promise<void> {
    this.#draining ??= this.#stopWorkers();
    return this.#draining;
  }

  async #stopWorkers(): Promise<void> {
    this.#stop.abort();
    const { tasks, logger } = this.#store.core;
    const drainMs = Math.max(this.#drainMs, ...this.#workers.map((each) => each.drainMs));
    const drained = new CancelController();
    // Schedules, and workers that the application has started itself, use providers too.
    void Promise.allSettled([tasks.drain(drainMs), ...this.#workers.map((each) => each.ended)])
      .then(() => Promise.allSettled(this.#listeners))
      .then(() => drained.fire(undefined));
    await sleep(this.#clock, drainMs + this.#graceMs, [drained]);
    if (drained.aborted) return;
    logger.warn(
      { drainMs, graceMs: this.#graceMs },
      'shutting down although handlers still run: raise `drainMs`, or stop at `run.signal`',
    );
    this.#graceMs = 0;
  }

  #close(): Promise<void> {
    return this.#store.close({ graceMs: this.#graceMs });
  }
}

function onSecondCall(action: () => Promise<void>): () => Promise<void> {
  let calls = 0;
  return async () => {
    if (++calls % 2 === 0) await action();
  };
}

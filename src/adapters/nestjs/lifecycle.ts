/** Starts an application's workers, drains them, and closes its store. */

import type { QuorateError } from '../../base/errors.ts';
import { OpenRequests } from '../../platform/http/open-requests.ts';
import { NodeClock } from '../../platform/node-clock.ts';
import { after, endOfTurn } from '../../ports/sleep.ts';
import {
  closeAfterMs,
  type Deadlines,
  deadlinesOf,
  servesUntilMs,
} from '../../service/deadlines.ts';
import { Shutdown } from '../../service/shutdown.ts';
import type { Store } from '../../store/store.ts';
import { httpServerOf, type Modules } from './nest.ts';
import { findProcessors, type ProcessorOptions } from './processors.ts';
import { registeredQueue } from './queues.ts';
import { type Application, applications } from './signals.ts';

/** How the module shuts down. */
export interface ShutdownOptions {
  /** How long requests and running work may go on at shutdown before it is signalled. Default 10,000. */
  readonly drainMs?: number;
  /** How long to wait for handlers after their signal. Default 5,000. */
  readonly graceMs?: number;
  /** Called if the store has closed by itself, as after a restore, or because a processor cannot run. Default: exits with code 1, for the platform to restart the process. */
  readonly onStopped?: (error: QuorateError) => void;
}

export class Lifecycle implements Application {
  /** For the first module and the last. Nest 10 stops them in that order, and later versions in reverse. */
  readonly hooks = {
    onApplicationBootstrap: onSecondCall(() => this.#start()),
    onModuleDestroy: () => this.#stopWork(this.#deadlines),
    onApplicationShutdown: onSecondCall(() => this.#shutdown.close()),
  };
  readonly #store: Store;
  readonly #modules: Modules;
  readonly #options: ShutdownOptions;
  /** Not the store's clock, which stands still in `memoryStore()`. */
  readonly #clock = new NodeClock();
  readonly #shutdown: Shutdown;
  readonly #requests = new OpenRequests(this.#clock);
  readonly #stop = new AbortController();
  readonly #onStopped: (error: QuorateError) => void;
  /** The listeners that are running. `work()` does not wait for them, but they use providers. */
  readonly #listeners = new Set<Promise<unknown>>();
  /** When the first signal came. */
  #signalAtMs: number | undefined;
  /** Undefined until the application has started. */
  #workers: readonly { readonly ended: Promise<void>; readonly drainMs: number }[] | undefined;

  constructor(store: Store, modules: Modules, options: ShutdownOptions) {
    const { onStopped = () => process.exit(1) } = options;
    this.#store = store;
    this.#modules = modules;
    this.#options = options;
    this.#onStopped = onStopped;
    this.#shutdown = new Shutdown(store, this.#clock, deadlinesOf(options));
    applications.set(store, this);
    void store.closed.then(() => {
      if (store.stoppedBy !== undefined && !this.#shutdown.hasBegun) onStopped(store.stoppedBy);
    });
  }

  get drainMs(): number {
    const own = (this.#workers ?? []).map((each) => each.drainMs);
    return Math.max(deadlinesOf(this.#options).drainMs, ...own);
  }

  retire(): void {
    this.#signalAtMs ??= this.#clock.monotonicMs();
    this.#shutdown.retire();
  }

  stopWorkNow(): void {
    if (this.#shutdown.hasBegun) return;
    // An application that has not started has no requests that still need the store.
    if (this.#workers === undefined) void this.shutDown();
    else void this.#stopWork({ ...this.#deadlines, drainMs: 0 });
  }

  async shutDown(): Promise<void> {
    const drainMs = this.#workers === undefined ? 0 : this.drainMs;
    await this.#stopWork({ ...this.#deadlines, drainMs });
    await this.#shutdown.tryClose();
  }

  /** Nest's hooks can use the store, so a short `drainMs` leaves them more time, not less. */
  get #deadlines(): Deadlines {
    const stated = deadlinesOf({ ...this.#options, drainMs: this.drainMs });
    const { drainMs, graceMs } = stated;
    const spareMs = closeAfterMs(deadlinesOf({})) - drainMs - graceMs;
    return { ...stated, hooksMs: Math.max(stated.hooksMs, spareMs) };
  }

  /** @throws QuorateError `invalid-config` */
  async #start(): Promise<void> {
    if (this.#shutdown.hasBegun) return;
    const server = httpServerOf(this.#modules);
    if (server !== undefined) this.#requests.follow(server);
    try {
      await this.#startWorkers();
    } catch (error) {
      // Nest calls no hook after a failed start, and an open member would stay in its cluster.
      await this.shutDown();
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
      const drainMs = options.drainMs ?? deadlinesOf(this.#options).drainMs;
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
      if (this.#shutdown.hasBegun || store.core.phase.hasReached('ending')) return;
      await this.shutDown();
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

  /** The store stays open, for Nest's hooks and the requests that the HTTP server is still serving. */
  #stopWork(deadlines: Deadlines): Promise<void> {
    if (!this.#shutdown.hasBegun) {
      // Nest waits for every response, so the process would never end.
      const cancel = after(this.#clock, deadlines.drainMs, () => this.#requests.cutEventStreams());
      void this.#store.closed.then(cancel);
    }
    const signalAtMs = this.#signalAtMs ?? this.#clock.monotonicMs();
    const workersEnded = () =>
      Promise.allSettled((this.#workers ?? []).map((each) => each.ended)).then(() =>
        Promise.allSettled(this.#listeners),
      );
    return this.#shutdown.stopWork(deadlines, {
      requestsEnded: () => this.#requests.answeredSoFar(),
      drain: () => {
        this.#stop.abort();
        return workersEnded();
      },
      settled: workersEnded,
      servesUntilMs: () =>
        servesUntilMs({
          signalAtMs,
          lastRequestAtMs: this.#requests.arrivedAtMs,
          hasOpenRequest: !this.#requests.areAnswered,
          nowMs: this.#clock.monotonicMs(),
        }),
    });
  }
}

function onSecondCall(action: () => Promise<void>): () => Promise<void> {
  let calls = 0;
  return async () => {
    if (++calls % 2 === 0) await action();
  };
}

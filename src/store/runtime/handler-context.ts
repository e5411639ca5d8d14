/**
 * Tells a call which handler has made it. One async context holds the answer:
 *
 *     queue.work(async (order, run) => {         // { work }, fresh for each job and scheduled run
 *       await store.lock('stock', () =>          // { work, locks }
 *         run.step('reserve', () => reserve())); // { work, locks, call }
 *     });
 *
 * A context outlives its handler, as in a timer that the handler has started, so ask its `work` whether
 * it still runs. A pool or a batcher can also lose the context, or run one job's callback in another's.
 */
import type { Work } from './work.ts';

/** The callback of a `lock()`. */
export interface LockScope {
  /** Orders all scopes, so that a run leaves alone those that were open before it began. */
  readonly number: number;
  /** The job in whose context it was opened. */
  readonly job: Work | undefined;
  hasSettled: boolean;
  /** Resolves once `hasSettled` is set. */
  readonly settled: Promise<void>;
  /** Releases the lock. `onSettled` is called if its callback settles after all. */
  abandon(onSettled: () => void): void;
}

export interface HandlerContext {
  /** The innermost job, scheduled run or `once()`. */
  readonly work?: Work | undefined;
  /** The signals of the handlers around the caller, innermost last. Each is a `HandlerSignal`. */
  readonly signals?: readonly object[] | undefined;
  /** The branch of a workflow, and the step if the caller is in its callback. */
  readonly call?: { readonly branch: object; readonly step?: object } | undefined;
  /** The `lock()` calls around the caller, innermost first. */
  readonly locks?: readonly LockScope[] | undefined;
  /** The loads of shared caches around the caller. */
  readonly loads?: readonly object[] | undefined;
}

interface AsyncContexts {
  /** The part of AsyncLocalStorage that is used. */
  readonly storage: {
    run<Result>(context: HandlerContext, callback: () => Result): Result;
    getStore(): HandlerContext | undefined;
  };
  bind<Args extends unknown[], Result>(
    callback: (...args: Args) => Result,
  ): (...args: Args) => Result;
}

const outside: HandlerContext = {};

class HandlerContexts {
  #storage: AsyncContexts['storage'] | undefined;
  /** Ties a callback to the caller's async context, the application's own included. */
  bind: AsyncContexts['bind'] = (callback) => callback;
  /** Runs a callback outside the async context of any caller, the application's own included. */
  detached = (callback: () => unknown): unknown => callback();

  /** Called by the entry point, because this layer cannot import Node's modules. */
  install({ storage, bind }: AsyncContexts): void {
    this.#storage = storage;
    this.bind = bind;
    this.detached = bind((callback) => callback());
  }

  get current(): HandlerContext {
    return this.#storage?.getStore() ?? outside;
  }

  /** Runs a callback that inherits nothing from the calling handler. */
  enter<Result>(context: HandlerContext, callback: () => Result): Result {
    return this.#storage === undefined ? callback() : this.#storage.run(context, callback);
  }

  /** Runs a part of the calling handler. */
  extend<Result>(changes: HandlerContext, callback: () => Result): Result {
    return this.enter({ ...this.current, ...changes }, callback);
  }

  /** Runs what a handler may start but does not own, such as a worker or a listener. */
  leave<Result>(callback: () => Result): Result {
    return this.enter(outside, callback);
  }
}

/** Shared by all stores, because a handler of one store may call a machine or take a lock of another. */
export const handlerContext: HandlerContexts = new HandlerContexts();

/** Calls a handler that is not a queue's. */
export async function runWork<Result>(
  context: HandlerContext & { readonly work: Work },
  handle: () => Result | Promise<Result>,
): Promise<Result> {
  try {
    return await handlerContext.extend(context, handle);
  } finally {
    context.work.settled();
  }
}

/**
 * Tells which branch or step makes a call. Tracking async context slows every promise down before Node
 * 24, so it is enabled only while a step's callback runs, or a run with branches is in memory.
 */
import type { Work } from '../runtime/running-work.ts';
import type { Branch, Call, Outcome } from './branch.ts';

export interface CallContext {
  readonly branch: Branch;
  /** Set inside a step's callback. */
  readonly step?: { readonly call: Call; readonly job?: Work };
}

/** The part of AsyncLocalStorage that is used. */
interface ContextStorage {
  run<Result>(context: CallContext | null, callback: () => Result): Result;
  getStore(): CallContext | null | undefined;
  disable(): void;
}

/** A global set of these would keep each run alive until a full garbage collection. */
export interface ContextUser {
  usesContext: boolean;
}

class CallContexts {
  /** Set by the entry point, because this layer cannot import Node's modules. */
  storage: ContextStorage | undefined;
  /** Ties a callback to the caller's async context, the application's own included. Set like `storage`. */
  bind = <Args extends unknown[], Result>(callback: (...args: Args) => Result) => callback;
  /** Runs a callback outside the async context of any caller. Set like `storage`. */
  detached = (callback: () => unknown): unknown => callback();
  #users = 0;

  get current(): CallContext | undefined {
    return this.storage?.getStore() ?? undefined;
  }

  /** The context stays known until {@link CallContexts.release} is called for `user`. */
  run<Result>(user: ContextUser, context: CallContext, callback: () => Result): Result {
    this.retain(user);
    return this.storage === undefined ? callback() : this.storage.run(context, callback);
  }

  retain(user: ContextUser): void {
    if (!user.usesContext) this.#users++;
    user.usesContext = true;
  }

  release(user: ContextUser): void {
    if (!user.usesContext) return;
    const { storage } = this;
    user.usesContext = false;
    // Node 24 erases the context in which `disable()` is called, so give it one of its own.
    if (--this.#users === 0) storage?.run(null, () => storage.disable());
  }
}

export const callContexts: CallContexts = new CallContexts();

/** Runs the code of a branch, and reports how it settles. */
export function runBranch(
  branch: Branch,
  work: () => unknown,
  onEnd: (outcome: Outcome) => void,
): void {
  // `await` shows that a call which the branch only returns is handled, and takes the fewest microtasks.
  callContexts
    .run(branch.root, { branch }, async () => await work())
    .then(
      (value) => onEnd({ value }),
      (error: unknown) => onEnd({ error }),
    );
}

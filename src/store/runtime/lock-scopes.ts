/**
 * Finds the `lock()` calls that enclose a durable step. A suspended queue handler never returns, so
 * it cannot release those locks itself. Tracking async context slows every promise down before Node
 * 24, so it is enabled only while a lock is held that a queue handler may have taken.
 */

export interface LockScope {
  readonly outer: LockScope | undefined;
  readonly number: number;
  /** Releases the lock. `onSettled` is called if its callback settles after all. */
  abandon(onSettled: () => void): void;
}

/** The part of AsyncLocalStorage that is used. */
interface ScopeStorage {
  run<Result>(scope: LockScope, callback: () => Result): Result;
  getStore(): LockScope | undefined;
  disable(): void;
}

/** Thrown to unwind `lock()` when the handler inside it suspends. The application never sees it. */
export const abandoned: unique symbol = Symbol('abandoned');

class LockScopes {
  /** Set by the entry point, because this layer cannot import Node's modules. */
  storage: ScopeStorage | undefined;
  /** Queue handlers that are running in this process. */
  handlers = 0;
  /** A handler has been suspended. It may go on all the same, as when it was waiting for a lock. */
  hasSuspended = false;
  /** The sequence number of the most recently opened lock scope. */
  latest = 0;
  #open = 0;

  /** Runs the callback of a lock. Rejects with {@link abandoned} if a run suspends inside it. */
  run<Result>(work: () => Result | Promise<Result>): Result | Promise<Result> {
    const { storage } = this;
    if (storage === undefined || (this.handlers === 0 && !this.hasSuspended)) return work();
    this.#open++;
    let afterAbandon: (() => void) | undefined;
    return new Promise<Result>((resolve, reject) => {
      const abandon = (onSettled: () => void): void => {
        afterAbandon = onSettled;
        reject(abandoned);
      };
      const scope = { outer: storage.getStore(), number: ++this.latest, abandon };
      void storage
        .run(scope, async () => work())
        .then(resolve, reject)
        .then(() => afterAbandon?.());
    }).finally(() => {
      if (--this.#open === 0) storage.disable();
    });
  }

  /** The scopes around the caller that were opened after scope number `since`. */
  enclosing(since: number): LockScope[] {
    const scopes: LockScope[] = [];
    for (let scope = this.storage?.getStore(); scope && scope.number > since; scope = scope.outer)
      scopes.push(scope);
    return scopes;
  }
}

/** Shared by all stores, because a handler of one store may take a lock of another. */
export const lockScopes: LockScopes = new LockScopes();

/**
 * Finds the `lock()` calls that enclose a durable step. A suspended queue handler never returns, so
 * it cannot release those locks itself.
 */
import { handlerContext, type LockScope } from './handler-context.ts';

/** Thrown to unwind `lock()` when the handler inside it suspends. The application never sees it. */
export const abandoned: unique symbol = Symbol('abandoned');

let latest = 0;

/** The number of the most recently opened scope. */
export const latestLockScope = (): number => latest;

/** Runs the callback of a lock. Rejects with {@link abandoned} if a run suspends inside it. */
export function inLockScope<Result>(work: () => Result | Promise<Result>): Promise<Result> {
  return new Promise<Result>((resolve, reject) => {
    let afterAbandon: (() => void) | undefined;
    const abandon = (onSettled: () => void): void => {
      afterAbandon = onSettled;
      reject(abandoned);
    };
    const scope = { number: ++latest, hasSettled: false, abandon };
    // A loop that restarts itself from inside its lock would otherwise collect scopes forever.
    const outer = handlerContext.current.locks?.filter(({ hasSettled }) => !hasSettled) ?? [];
    void handlerContext
      .extend({ locks: [scope, ...outer] }, async () => work())
      .then(resolve, reject)
      .then(() => {
        scope.hasSettled = true;
        afterAbandon?.();
      });
  });
}

/** The scopes around the caller that were opened after scope number `since`. */
export function enclosingLocks(since: number): LockScope[] {
  return handlerContext.current.locks?.filter(({ number }) => number > since) ?? [];
}

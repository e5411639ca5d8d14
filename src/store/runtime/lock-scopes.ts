/**
 * Finds the `lock()` calls that enclose a durable step. A suspended queue handler never returns, so
 * it cannot release those locks itself.
 */
import { acrossCopies } from './across-copies.ts';
import { handlerContext, type LockScope } from './handler-context.ts';
import type { Work } from './work.ts';

/** Thrown to unwind `lock()` when the handler inside it suspends. The application never sees it. */
export const abandoned: unique symbol = Symbol('abandoned');

const scopes = acrossCopies('lockScopes', () => ({ opened: 0 }));

/** The number of the most recently opened scope. */
export const latestLockScope = (): number => scopes.opened;

/** Runs the callback of a lock. Rejects with {@link abandoned} if a run suspends inside it. */
export function inLockScope<Result>(work: () => Result | Promise<Result>): Promise<Result> {
  return new Promise<Result>((resolve, reject) => {
    let afterAbandon: (() => void) | undefined;
    const abandon = (onSettled: () => void): void => {
      afterAbandon ??= onSettled;
      reject(abandoned);
    };
    const { locks, work: caller } = handlerContext.current;
    const { promise: settled, resolve: noteSettled } = Promise.withResolvers<void>();
    const scope = {
      number: ++scopes.opened,
      job: caller?.job,
      hasSettled: false,
      settled,
      abandon,
    };
    // A loop that restarts itself from inside its lock would otherwise collect scopes forever.
    const outer = locks?.filter(({ hasSettled }) => !hasSettled) ?? [];
    void handlerContext
      .extend({ locks: [scope, ...outer] }, async () => work())
      .then(resolve, reject)
      .then(() => {
        scope.hasSettled = true;
        noteSettled();
        afterAbandon?.();
      });
  });
}

/** Whether a pool has run `job`'s callback in the context of the job or request that opened the scope. */
export const isBorrowed = (scope: LockScope, job: Work): boolean => scope.job !== job;

/**
 * The scopes around a call of `job` that were opened after scope number `since`. A borrowed one is either the
 * lender's, or was opened by the pooled callback. It is that callback's if it outlasts a lending job.
 * A request has no visible end, so a scope that was opened outside any job is never abandoned.
 */
export function enclosingLocks(job: Work, since: number): LockScope[] {
  const newer = handlerContext.current.locks?.filter(({ number }) => number > since) ?? [];
  return newer.map((scope) => {
    if (!isBorrowed(scope, job)) return scope;
    return {
      ...scope,
      get hasSettled() {
        return scope.hasSettled;
      },
      abandon: (onSettled) => scope.job?.whenEnded(() => scope.abandon(onSettled)),
    };
  });
}

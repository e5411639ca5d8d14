/**
 * The calls of a race's loser never return, so that its `catch` and `finally` do not run. Code that begins
 * to await one of them after the race would hang, so it gets an error instead.
 */
import { QuorateError } from '../../base/errors.ts';
import type { StepRunner } from './step-runner.ts';

const lost: object = Object.create(Promise.prototype, {
  // Makes `await` call `then`.
  constructor: { value: undefined },
  // biome-ignore lint/suspicious/noThenProperty: this is the prototype of promises
  then: { value: rejectLate },
});

function rejectLate(_: unknown, onError?: (error: unknown) => unknown): Promise<unknown> {
  // Without a handler, a rejection could end the process.
  if (typeof onError !== 'function') return Object.setPrototypeOf(new Promise(() => {}), lost);
  const text =
    'awaited a promise of a branch that has lost its race, and so never settles: use the outcome of run.race(), or make the call before the race';
  return Promise.reject(new QuorateError('aborted', text)).catch(onError);
}

export function markLost(promise: unknown): void {
  if (promise instanceof Promise) Reflect.setPrototypeOf(promise, lost);
}

/** For a timeout. The promise of a helper that a loser has called is not known, and so does hang. */
export function lostHint(runner: StepRunner | undefined): string {
  return runner?.hasCutLoser ? ", and check that it awaits no promise of a race's loser" : '';
}

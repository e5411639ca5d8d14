/**
 * All that the engine knows about how a handler uses native promises. `native-promises/` infers it.
 * `run.race()` and `run.map()` state what they need, and work without any of it.
 */
import type { Cancel } from '../../ports/callbacks.ts';
import type { Deadline } from '../../primitives/workflow/deadlines.ts';
import type { Step, StepRef } from '../../primitives/workflow/step-record.ts';
import type { Branch, Call } from './branch.ts';

export interface PromiseRules {
  /** Whether a workflow has passed a call to a native race, which has a warning of its own. */
  readonly hasRaced: boolean;
  /** @throws QuorateError `invalid-name` if a step of this name is still needed */
  checkUnique(branch: Branch, name: string): void;
  /** Call it before the call starts. Its promise then records how the handler uses it. */
  begin(call: Call, promise: Promise<unknown>, role: 'step' | 'timer' | 'other'): void;
  /** Call it right after settling the call's promise. */
  returned(call: Call, isRecordedFailure: boolean): void;
  /**
   * Call it when a branch makes a call. If it goes on after catching the failure of a `Promise.all`, another
   * attempt of the other steps could undo the compensation, so they get none.
   */
  noteCaught(branch: Branch, isRunning: boolean): number | undefined;
  /** Whether a step that was left behind is between two attempts. */
  mustStop(call: Call, step: Step | undefined): boolean;
  /** Whether nothing awaits a step now, so that it starts no attempt. */
  mustHold(call: Call): boolean;
  /** Whether the call lost a race, or its `Promise.all` was rejected. */
  isOutrun(call: Call): boolean;
  /** The `occurrence` numbers of the earlier waits that this one replaces. They never return. */
  supersede(call: Call): number[];
  /**
   * A call that has not ended, that nothing has made unneeded, and that is or leads to work.
   * @param returned how many of the run's calls have returned
   */
  unfinishedWork(returned: number): Call | undefined;
  /** Whether the handler may be waiting for its open calls alone, and not for other work that races one. */
  readonly awaitsCall: boolean;
  /** The losers of races that are still running. */
  losers(): Call[];
  /** The waits whose event the handler never saw, because they had lost a race or nothing awaited them. */
  unread(): StepRef[];
  /** An idle handler may wait for a held step through a `then` callback, which cannot be observed. */
  watchHeld(): Cancel | undefined;
  /**
   * For an open call of a workflow that is failing: the `order` of the step that made it unneeded, if any.
   * Otherwise it could ship an order after the handler has refunded it.
   * @param thrower the step whose failure the handler threw, if it did
   */
  causeToStop(call: Call, error: unknown, thrower: Call | undefined): number | undefined;
  /** The timers that lost a race to a step's result, or to the failure of `failed`. */
  deadlines(failed: Call | undefined): Deadline[];
}

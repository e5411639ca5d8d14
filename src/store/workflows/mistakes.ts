/**
 * Fails a run that breaks a rule of durable steps, before that has a wrong effect. The handler cannot catch it,
 * and another attempt would only repeat it.
 *
 * Release 0.8 let such calls through, so a run that it may have begun only gets a warning for them, and can finish.
 */

import { QuorateError } from '../../base/errors.ts';
import { warnOnce } from '../../base/warnings.ts';
import type { StepRef } from '../../primitives/workflow/step-record.ts';
import type { QueueContext } from '../items/queue-context.ts';
import { isBorrowed } from '../runtime/lock-scopes.ts';
import type { Call } from './branch.ts';
import type { CallContext } from './call-context.ts';
import type { HostLink } from './step-host.ts';

const advice = {
  nestedCall: 'inside a step, which a replay skips: move it out of the step',
  lockAroundCall:
    'inside lock() or once(), which is released whenever the run is suspended or moves: take the lock inside one step',
  commandOutsideStep:
    "outside a step, so each resume would repeat it: move it into run.step(), and pass the step's id as the idempotencyKey",
  runWritesInStep: "inside a step, so a replay would lose those writes: use the step's own writes",
  lateStepWrites: 'after that step had ended, so they are lost: await that work inside the step',
  unawaitedCall:
    'had ended, so that work would be lost: await every call, and use run.map() instead of forEach() or a limiter such as p-limit, and run.race() instead of Promise.race() or a timeout wrapper',
} as const;

export type Mistake = keyof typeof advice;

const mistakes = new WeakSet<object>();

export const isMistake = (error: unknown): boolean => mistakes.has(error as object);

/** @param action what the handler did, as in `called "pay"` */
export function mistakeError(
  { name, workflow }: QueueContext,
  mistake: Mistake,
  action: string,
): QuorateError {
  const text = `a handler of ${workflow ? 'workflow' : 'queue'} "${name}" ${action} ${advice[mistake]}`;
  const error = new QuorateError('invalid-config', text);
  mistakes.add(error);
  return error;
}

/** Where a durable call is made. */
export interface Place {
  /** In a running step's callback. */
  readonly isNested: boolean;
  readonly isInLock: boolean;
}

interface Run {
  readonly link: HostLink;
  readonly callbacks: {
    isInside(step: CallContext['step']): boolean;
    dismiss(why: string, calls: Iterable<Call>): void;
  };
  reject(error: unknown, locks: Call['locks']): void;
}

export class CallChecks {
  readonly #run: Run;

  constructor(run: Run) {
    this.#run = run;
  }

  /** Fails the run if a durable call is a mistake, and returns whether it did. */
  failsRun(ref: StepRef, step: CallContext['step'], locks: Call['locks']): boolean {
    const { callbacks, link } = this.#run;
    const isNested = callbacks.isInside(step);
    const isInLock = locks.some((lock) => !isBorrowed(lock, link.host.work));
    const error = this.check(ref, { isNested, isInLock });
    if (error === undefined) return false;
    this.#run.reject(error, locks);
    // The outer step may await the call, which never returns.
    if (isNested) callbacks.dismiss(error.message, [step!.call]);
    return true;
  }

  /** The error that a durable call must fail its run with, if any. */
  check(ref: StepRef, place: Place): QuorateError | undefined {
    const { context, details } = this.#run.link.host;
    const error = this.#errorOf(ref, place);
    if (error === undefined || details.isChecked || !details.hasSteps) return error;
    warnOnce(error.message, context.core.logger);
    return undefined;
  }

  #errorOf({ name, kind }: StepRef, { isNested, isInLock }: Place): QuorateError | undefined {
    const { context, work } = this.#run.link.host;
    if (isNested) return mistakeError(context, 'nestedCall', `called "${name}"`);
    // A patch never suspends the run.
    if (kind === 'patch' || context.workflow === undefined) return undefined;
    if (isInLock) return mistakeError(context, 'lockAroundCall', `called "${name}"`);
    const command = work.repeatedCommand;
    return command === undefined
      ? undefined
      : mistakeError(context, 'commandOutsideStep', `called the command ${command}`);
  }
}

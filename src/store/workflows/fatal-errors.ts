/**
 * Errors that a workflow's handler must not catch: an invalid call, or a result that cannot be stored.
 * The work may have succeeded, or may still run after a fix, so a `catch` block would compensate
 * wrongly. Such a call never returns, and the run fails.
 */
import type { Step } from '../../primitives/workflow/journal.ts';
import { hasCode } from '../backends/calls/failures.ts';
import { wasFatal } from '../items/recorded-failure.ts';
import type { HostLink } from './step-host.ts';

/** Whether a recorded failure is such an error, of this run or of its child. */
export function isFatal(error: unknown, { child, failure }: Step): boolean {
  if (hasCode(error, 'step-limit')) return true;
  return child !== undefined && (hasCode(error, 'answer-not-kept') || wasFatal(failure!));
}

/** Handles the read of a result that could not be stored. A plain queue's handler may catch that error. */
export function failsRun(runner: { readonly link: HostLink; reject(error: unknown): void }) {
  return (error: Error): void => {
    const { context, work } = runner.link.host;
    if (context.workflow !== undefined && work.isRunning && !work.hasSettled) runner.reject(error);
  };
}

/** Finds the handler that is calling a command. */
import { warnOnce } from '../../base/warnings.ts';
import type { Core } from '../runtime/core.ts';
import { type KeyKeeper, runningWork, type Work } from '../runtime/running-work.ts';
import { callContexts } from '../workflows/call-context.ts';
import type { IdempotencyKey } from './idempotency.ts';

/**
 * Makes the calling job the holder of a key that contains its id, or that of its step. The step's own success
 * does not end the key, because a retry of the run can start from that step.
 * @returns whether the caller is running work, whose commands may use the margin of a full store
 */
export function noteCaller(
  core: Core,
  machine: KeyKeeper,
  key: IdempotencyKey | undefined,
): boolean {
  const jobOfStep = callContexts.current?.step?.job;
  const handler = runningWork.current;
  const isWork = isRunning(jobOfStep) || isRunning(handler);
  if (key === undefined) return isWork;
  const job = jobOfStep ?? handler?.job;
  const holders = job?.needs(key.text) ? [job] : runningWork.findById(core.work, key.text);
  if (key.ttlMs === undefined)
    for (const holder of holders) {
      key.holders.push(holder.init.name!);
      holder.keepers ??= new Set();
      holder.keepers.add(machine);
    }
  return isWork || holders.some(isRunning);
}

/** A workflow's code outside steps runs again on every resume. */
export function warnIfReplayed(core: Core, command: string): void {
  const handler = runningWork.current;
  const isInWorkflow = handler?.init.isWorkflow === true && isRunning(handler);
  if (!isInWorkflow || callContexts.current?.step !== undefined) return;
  warnOnce(
    `a workflow calls the command ${command} outside a step, so each resume repeats it: move it into run.step(), and pass the step's id as the idempotencyKey`,
    core.logger,
  );
}

/** An async context outlives its handler, as in a timer that the handler has started. */
const isRunning = (work: Work | undefined): boolean => work?.init.isRunning() === true;

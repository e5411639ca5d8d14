/** Validates the arguments of `step()` and `invoke()`, and returns how to run the call. */
import { wrongValue } from '../../base/known-options.ts';
import { warnOnce } from '../../base/warnings.ts';
import type { PushTarget } from '../keys/write-buffer.ts';
import type { ItemOptions } from '../queues/options.ts';
import { checkWork } from '../runtime/task-tracker.ts';
import type { StepCall, StepCalls, StepHost, StepWork } from './step-calls.ts';
import { type StepOptions, stepPolicyOf } from './step-policy.ts';
import type { StepRecords } from './step-records.ts';

export function prepareStep(
  host: StepHost,
  calls: StepCalls,
  { work, options }: { readonly work: StepWork; readonly options: StepOptions | undefined },
  records: StepRecords,
): StepCall['start'] {
  const { isWorkflow, stepTimeoutMs, core } = host.context;
  checkWork(work);
  if (isWorkflow) {
    const policy = stepPolicyOf(host.policy, stepTimeoutMs, options, core.isStrict);
    const { isSuspect } = records;
    return ({ ref, subject }) =>
      calls.attempt(subject, work, policy, { isKnown: records.get(ref) !== undefined, isSuspect });
  }
  if (options !== undefined && core.isStrict)
    throw wrongValue('options', options, 'omitted: only the steps of store.workflow() have any');
  if (options !== undefined)
    suggestWorkflow(host, 'passes options to run.step(), which are ignored');
  return ({ subject }) => calls.runOnce(subject, work);
}

export function prepareInvoke(
  calls: StepCalls,
  queue: PushTarget<unknown>,
  value: unknown,
  options: ItemOptions,
): StepCall['start'] {
  if (typeof queue?.prepare !== 'function')
    throw wrongValue('queue', queue, 'the result of store.queue() or store.workflow()');
  const { ifExists } = options ?? {};
  if (ifExists) throw wrongValue('ifExists', ifExists, 'left out: invoke() waits for a known id');
  return ({ subject }) => calls.invoke(subject, () => queue.prepare(value, options));
}

export function suggestWorkflow({ context }: StepHost, what: string): void {
  const text = `a handler of queue "${context.name}" ${what}: use store.workflow(), which retries each step and records its failure`;
  warnOnce(text, context.core.logger);
}

export function warnAboutLock({ context }: StepHost): void {
  const text = `a handler of workflow "${context.name}" holds a lock around a step that must be retried, so the lock is released meanwhile: take it inside one step`;
  warnOnce(text, context.core.logger);
}

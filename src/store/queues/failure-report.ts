/** Logs a failed attempt, and records it in the store. */

import { failItem } from '../../primitives/queue/work.ts';
import type { Deadline } from '../../primitives/workflow/deadlines.ts';
import { hasCode } from '../backends/calls/failures.ts';
import { encodeDetails } from '../items/error-details.ts';
import { describeFailure } from '../items/failure-text.ts';
import { isPermanent } from '../items/item-run.ts';
import { policyOf } from '../items/queue-context.ts';
import { recordFailure } from '../items/recorded-failure.ts';
import { isMistake } from '../workflows/mistakes.ts';
import { isRecordedFailure, prepareFailure, prepareNextAttempt } from '../workflows/run-reports.ts';
import type { StepHost } from '../workflows/step-host.ts';
import type { StepRunner } from '../workflows/step-runner.ts';

export interface Failed {
  readonly err: unknown;
  readonly steps: StepRunner | undefined;
  /** The handler could not catch it. */
  readonly isFatal: boolean;
  /** A batch of several items threw it, so it may be the fault of another. */
  readonly isShared?: boolean | undefined;
}

function skipsAttempts({ err, steps, isFatal, isShared }: Failed): boolean {
  if (isShared) return false;
  if (isFatal && (hasCode(err, 'workflow-mismatch') || isMistake(err))) return true;
  return isRecordedFailure(steps, err) || isPermanent(err) || hasCode(err, 'step-limit');
}

export function isFinalFailure({ attempt, policy }: StepHost, failed: Failed): boolean {
  return attempt >= policy.attempts || skipsAttempts(failed);
}

export function reportFailure(host: StepHost, failed: Failed): Promise<unknown> {
  const { context, claim, logFields } = host;
  const { core, queue, jitter, name } = context;
  const { cluster } = core.executor;
  const { err, steps, isFatal } = failed;
  const step = steps?.throwerOf(err)?.ref.name;
  const fields = { ...logFields, ...(step !== undefined && { step }), err };
  const isFinal = isFinalFailure(host, failed);
  if (isFinal) core.logger.error(fields, 'a queue item failed and was dead-lettered');
  else core.logger.warn(fields, 'a queue item failed and will be retried');
  if (!isRecordedFailure(steps, err))
    core.failedAttempts.set(name, (core.failedAttempts.get(name) ?? 0) + 1);
  const args = {
    queue,
    claim,
    policy: policyOf(context),
    ...describeFailure(err),
    errorDetails: cluster.isNative ? encodeDetails(err) : undefined,
    ...(cluster.isNative && { step, failure: recordFailure(err, isFatal) }),
    permanent: skipsAttempts(failed),
    jitter: jitter * core.client.backend.random.fraction(),
  };
  const record = (deadlines?: Deadline[]) =>
    core.client.persist({ action: 'record a failed attempt', fields: logFields }, () =>
      core.executor.run(failItem, { ...args, deadlines }),
    );
  if (steps === undefined) return record();
  return (isFinal ? prepareFailure : prepareNextAttempt)(steps, err).then(record);
}

/** The attempts, backoff and timeout of a workflow's step. */

import { checkNumber, wireCount, wireDuration } from '../../base/check-number.ts';
import { type NamesOf, readOptions } from '../../base/known-options.ts';
import type { RetryPolicy } from '../../primitives/queue/lifecycle.ts';
import { crashesOf, ifGiven, optionOf } from '../items/options.ts';
import type { QueueContext } from '../items/queue-context.ts';

/** Options of `run.step()` in a workflow. */
export interface StepOptions {
  /** How often the step is started before it fails. Default: the workflow's `attempts`. */
  readonly attempts?: number;
  /** The backoff before the first retry. It doubles each time, up to an hour or itself. Default: the workflow's `retryMs`. */
  readonly retryMs?: number;
  /** How many crashes or lost sessions are forgiven before they use attempts. Default: the workflow's `crashes`. */
  readonly crashes?: number;
  /** How long one attempt may take. May be Infinity. Default: the workflow's `timeoutMs`. */
  readonly timeoutMs?: number;
}

export interface StepPolicy {
  readonly attempts: number;
  readonly retryMs: number;
  readonly crashes: number;
  readonly backoff: RetryPolicy['backoff'];
  readonly timeoutMs: number;
  /** Whether progress restarts the timeout. */
  readonly isRenewable: boolean;
}

const stepOptionNames: NamesOf<StepOptions> = {
  attempts: 'number',
  retryMs: 'number',
  crashes: 'number',
  timeoutMs: 'number',
};

/** @throws QuorateError `invalid-config` */
export function stepPolicyOf(
  { core, name, workflow }: QueueContext,
  defaults: RetryPolicy,
  options: StepOptions = {},
): StepPolicy {
  options = readOptions(options, stepOptionNames);
  const {
    attempts = defaults.attempts,
    retryMs = defaults.retryMs,
    timeoutMs = workflow!.stepTimeoutMs,
  } = options;
  checkNumber('attempts', attempts, { min: 1 });
  checkNumber('retryMs', retryMs);
  checkNumber('timeoutMs', timeoutMs, { min: 1 });
  const crashes = ifGiven('crashes', options.crashes, crashesOf) ?? defaults.crashes;
  const forgivesCrashes =
    crashes && core.executor.cluster.mayUse('native', optionOf(name, 'crashes'));
  return {
    crashes: forgivesCrashes ? crashes : 0,
    backoff: defaults.backoff,
    attempts: wireCount(attempts),
    retryMs: wireDuration(retryMs),
    timeoutMs: timeoutMs ?? defaults.visibilityMs,
    isRenewable: timeoutMs === undefined,
  };
}

/** The attempts, backoff and timeout of a workflow's step. */
import { checkOptions, type NamesOf } from '../../base/known-options.ts';
import type { RetryPolicy } from '../../primitives/queue/lifecycle.ts';
import { checkNumber, wireCount, wireDuration } from '../check-number.ts';
import { checkRetryMs, numberOf } from '../items/options.ts';

/** Options of `run.step()` in a workflow. */
export interface StepOptions {
  /** How often the step is started before it fails. Default: the workflow's `attempts`. */
  readonly attempts?: number;
  /** The backoff before the first retry. It doubles each time, up to an hour. Default: the workflow's `retryMs`. */
  readonly retryMs?: number;
  /** How long one attempt may take. May be Infinity. Default: the workflow's `timeoutMs`. */
  readonly timeoutMs?: number;
}

export interface StepPolicy {
  readonly attempts: number;
  readonly retryMs: number;
  readonly timeoutMs: number;
  /** Whether progress restarts the timeout. */
  readonly isRenewable: boolean;
}

const stepOptionNames: NamesOf<StepOptions> = { attempts: true, retryMs: true, timeoutMs: true };

/** @throws QuorateError `invalid-config` */
export function stepPolicyOf(
  defaults: RetryPolicy,
  defaultTimeoutMs: number | undefined,
  options: StepOptions = {},
  isStrict: boolean,
): StepPolicy {
  checkOptions(options, stepOptionNames, isStrict);
  const [attempts = defaults.attempts, retryMs = defaults.retryMs, timeoutMs = defaultTimeoutMs] = [
    numberOf(options.attempts),
    numberOf(options.retryMs),
    numberOf(options.timeoutMs),
  ];
  checkNumber('attempts', attempts, { min: 1 });
  checkRetryMs(retryMs);
  checkNumber('timeoutMs', timeoutMs, { min: 1 });
  return {
    attempts: wireCount(attempts),
    retryMs: wireDuration(retryMs),
    timeoutMs: timeoutMs ?? defaults.visibilityMs,
    isRenewable: timeoutMs === undefined,
  };
}

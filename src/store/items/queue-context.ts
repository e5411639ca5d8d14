/** What the parts of one queue object share. */
import type { ByteString } from '../../primitives/byte-string.ts';
import type { RetryPolicy } from '../../primitives/queue/lifecycle.ts';
import type { Core } from '../runtime/core.ts';
import type { Format } from '../values/formats.ts';
import { optionOf, type QueueConfig } from './options.ts';

/** What a workflow has beyond the settings of a queue. */
export interface WorkflowSettings {
  readonly stepTimeoutMs: number | undefined;
}

export interface QueueContext<Value = unknown> extends QueueConfig {
  readonly core: Core;
  readonly name: string;
  /** Undefined for a plain queue. */
  readonly workflow: WorkflowSettings | undefined;
  /** The queue's name, escaped and encoded as it appears in commands. */
  readonly queue: ByteString;
  readonly format: Format<Value, never>;
}

/** The whole policy, as far as the cluster can store it. */
export function policyOf({ core, name, policy, newerPolicy }: QueueContext): RetryPolicy {
  const { version, crashes, backoff } = newerPolicy;
  if ((version ?? crashes ?? backoff) === undefined) return policy;
  const usable = <Value>(option: string, value: Value) =>
    value !== undefined && core.executor.cluster.mayUse('native', optionOf(name, option))
      ? value
      : undefined;
  return {
    ...policy,
    version,
    crashes: usable('crashes', crashes),
    backoff: usable('backoff', backoff),
  };
}

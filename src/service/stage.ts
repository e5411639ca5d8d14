/**
 * The lifecycle of `runService()`. Pure: service.ts does the work of each stage and reports events.
 *
 *     listening → opening → starting → serving
 *         └──────────┴─────────┴──────────┴──→ stopping
 *
 * The first reason to stop decides how the process ends. Later events change nothing: a terminal and
 * npm both deliver SIGINT, so a second signal must not cut the shutdown short.
 */
import { assert } from '../base/assert.ts';

export type Stage = 'listening' | 'opening' | 'starting' | 'serving' | 'stopping';
export type StopReason = 'signal' | 'store-closed' | 'start-failed';

const next = { listening: 'opening', opening: 'starting', starting: 'serving' } as const;

/** The stage that follows when the work of a stage has ended. */
export function nextStage(stage: Stage): Stage {
  assert(stage !== 'serving', 'a service that serves has no further step to finish');
  return stage === 'stopping' ? stage : next[stage];
}

export interface Stop {
  /** Only while it opens: the same signal would close an open store without a drain. */
  readonly abortsOpening: boolean;
  readonly drains: boolean;
  /** The exit code, unless a hook fails. Undefined if `runService()` rejects instead. */
  readonly exitCode: number | undefined;
}

const exitCodes = { signal: 0, 'store-closed': 1, 'start-failed': undefined };

/** Undefined if the service is stopping already. */
export function stopOf(stage: Stage, reason: StopReason): Stop | undefined {
  if (stage === 'stopping') return undefined;
  return {
    abortsOpening: stage === 'opening',
    drains: stage === 'serving' && reason === 'signal',
    exitCode: exitCodes[reason],
  };
}

/**
 * Keeps a claim beyond its timeout. For a step with its own timeout, that is done before it starts, because a
 * step that blocks the event loop cannot renew its claim.
 */

import { wireDuration } from '../../base/check-number.ts';
import type { ClaimRef } from '../../primitives/queue/lifecycle.ts';
import { extendClaim, reportProgress } from '../../primitives/queue/work.ts';
import { hasCode } from '../backends/calls/failures.ts';
import type { Reply } from '../runtime/calls.ts';
import type { HeldItem } from './held-item.ts';
import type { QueueContext } from './queue-context.ts';

export class ClaimExtension {
  readonly #context: QueueContext;
  readonly #claim: ClaimRef;
  /** In monotonic time, and never later than the store's own deadline. */
  #untilMs = Number.NEGATIVE_INFINITY;

  constructor(context: QueueContext, claim: ClaimRef) {
    this.#context = context;
    this.#claim = claim;
  }

  /** Whether the claim lasts this long, and for another visibility timeout. */
  covers(durationMs: number): boolean {
    const { core, policy } = this.#context;
    return this.#untilMs >= core.clock.monotonicMs() + durationMs + policy.visibilityMs;
  }

  /** It adds a spare visibility timeout, so that the steps that start within it need no write. */
  async extend(timeoutMs: number): Promise<Reply<null>> {
    const { core, queue, policy } = this.#context;
    const wantedMs = timeoutMs + 2 * policy.visibilityMs;
    const sentMs = core.clock.monotonicMs();
    const args = { queue, claim: this.#claim, durationMs: wireDuration(wantedMs) };
    const reply = await core.executor.run(extendClaim, args);
    this.#untilMs = Math.max(this.#untilMs, sentMs + wantedMs);
    return reply;
  }
}

/** A handler that has finished must not run again because its writes wait for space. */
export function keepingClaim<Result>(
  { context, claim }: HeldItem,
  ending: Promise<Result>,
): Promise<Result> {
  const { core, queue } = context;
  ending.catch((error: unknown) => {
    if (!hasCode(error, 'no-space') || !core.executor.cluster.isNative) return;
    core.executor
      .run(reportProgress, { queue, claim })
      .catch((err: unknown) => core.logger.debug({ err }, 'could not renew a claim'));
  });
  return ending;
}

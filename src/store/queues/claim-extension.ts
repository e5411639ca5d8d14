/**
 * Extends a claim to cover a step's own timeout. That is done before the step starts, because a
 * step that blocks the event loop cannot renew its claim.
 */
import type { ClaimRef } from '../../primitives/queue/lifecycle.ts';
import { extendClaim } from '../../primitives/queue/work.ts';
import { wireDuration } from '../check-number.ts';
import type { QueueContext } from '../items/queue-context.ts';
import type { Reply } from '../runtime/calls.ts';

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

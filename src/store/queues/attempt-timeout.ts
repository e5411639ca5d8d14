/** The visibility timeout of one attempt, and the renewals that keep a working run's claim. */
import { QuorateError } from '../../base/errors.ts';
import { timeoutMessage } from '../../primitives/queue/lifecycle.ts';
import { reportProgress } from '../../primitives/queue/work.ts';
import { ClaimExtension } from '../items/claim-extension.ts';
import { lostHint } from '../workflows/lost-promises.ts';
import type { StepHost } from '../workflows/step-host.ts';
import type { StepRunner } from '../workflows/step-runner.ts';
import { ClaimTimer } from './claim-timer.ts';

export interface TimedAttempt extends StepHost {
  readonly undecided: boolean;
  readonly steps: StepRunner | undefined;
  timeOut(error: QuorateError): void;
}

export class AttemptTimeout {
  readonly #attempt: TimedAttempt;
  #timer: ClaimTimer | undefined;
  #endIo: (() => void) | undefined;
  #extension: ClaimExtension | undefined;

  constructor(attempt: TimedAttempt) {
    this.#attempt = attempt;
  }

  get isArmed(): boolean {
    return this.#timer !== undefined;
  }

  restart(delayMs: number): void {
    const { core, workflow, stallMs } = this.#attempt.context;
    this.#timer ??= new ClaimTimer(core.clock, {
      onHalfway: workflow && (() => this.keepClaim()),
      onTimeout: () => this.#onTimeout(),
    });
    this.#timer.restart(delayMs);
    this.#endIo?.();
    this.#endIo = core.client.backend.expectIo(undefined, Math.min(delayMs, stallMs));
  }

  cancel(): void {
    this.#timer?.cancel();
    this.#endIo?.();
  }

  keepClaim(): void {
    const attempt = this.#attempt;
    const { steps, claim, context } = attempt;
    if (!this.#timer?.needsRenewal || !attempt.undecided || !steps?.state.isActive) return;
    if (this.#extension?.covers(0)) return attempt.renewed();
    this.#timer.needsRenewal = false;
    const { core, queue } = context;
    const renew = () => core.executor.run(reportProgress, { queue, claim });
    steps.commands.request('renew the claim of a running step', renew).then(
      () => attempt.renewed(),
      (err: unknown) => core.logger.warn({ ...attempt.logFields, err }, 'could not renew a claim'),
    );
  }

  extendClaim(timeoutMs: number): Promise<void> | undefined {
    const attempt = this.#attempt;
    const { core, policy } = attempt.context;
    const fits = timeoutMs <= policy.visibilityMs / 2 && this.#timer?.isEarly !== false;
    if (fits || !core.executor.cluster.isNative) return undefined;
    this.#extension ??= new ClaimExtension(attempt.context, attempt.claim);
    if (this.#extension.covers(timeoutMs)) return void attempt.renewed();
    return attempt
      .steps!.commands.request('extend the claim of a step', () =>
        this.#extension!.extend(timeoutMs),
      )
      .then(() => attempt.renewed());
  }

  #onTimeout(): void {
    const attempt = this.#attempt;
    const { context, steps } = attempt;
    // An outage is not the handler's fault. The store's response shows whether the claim lasts.
    if (context.workflow && steps?.commands.isWaiting) return attempt.renewed();
    attempt.timeOut(new QuorateError('timeout', timeoutMessage(context.policy) + lostHint(steps)));
  }
}

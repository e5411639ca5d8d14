/** One attempt at one item: it runs the handler and reports exactly one outcome to the store. */

import { CancelController } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { tooLarge } from '../../primitives/native/protocol.ts';
import { progressLengthMax } from '../../primitives/queue/item-texts.ts';
import type { ClaimRef, GrantDetails, RetryPolicy } from '../../primitives/queue/lifecycle.ts';
import type { Ending } from '../../primitives/queue/wind-down.ts';
import { releaseItem, reportProgress } from '../../primitives/queue/work.ts';
import { resumeItem } from '../../primitives/workflow/steps.ts';
import { hasCode, isRejection } from '../backends/calls/failures.ts';
import { nameOfWire } from '../backends/key-layout.ts';
import { keepingClaim } from '../items/claim-extension.ts';
import { completeJob } from '../items/completion.ts';
import { policyOf, type QueueContext } from '../items/queue-context.ts';
import type { ClaimOutput } from '../output/output-writer.ts';
import { type HandlerSignal, type Interruption, logVoid } from '../runtime/handler-signal.ts';
import { latestLockScope } from '../runtime/lock-scopes.ts';
import type { Session } from '../runtime/session.ts';
import { type OpenSpan, startItemSpan } from '../runtime/tracing.ts';
import type { Work } from '../runtime/work.ts';
import { decodeKeyValue, jsonText } from '../values/formats.ts';
import { reportCancelled } from '../workflows/cancelled-run.ts';
import { warnAbout } from '../workflows/misuse.ts';
import { MissingPatch } from '../workflows/patch-check.ts';
import { complete, continueAsNew, preparePostponement, suspend } from '../workflows/run-reports.ts';
import type { Suspension } from '../workflows/step-host.ts';
import type { StepRunner } from '../workflows/step-runner.ts';
import { batched } from '../workflows/wake-batches.ts';
import type { EncodedWrites } from '../writes/write-buffer.ts';
import type { AttemptBatch, AttemptOwner } from './attempt-owner.ts';
import { AttemptTimeout, type TimedAttempt } from './attempt-timeout.ts';
import { awaitBackup, mustAwaitBackup } from './derived-start.ts';
import { isFinalFailure, reportFailure } from './failure-report.ts';
import { Handling, resultNotKept, resultOf } from './handling.ts';
import { isStuck } from './stuck-handlers.ts';

interface Returned {
  readonly hasThrown: false;
  readonly result: unknown;
  readonly writes: EncodedWrites | undefined;
}
/** Decided as soon as the handler settles, so a later signal changes nothing. */
type Outcome = (Returned | { readonly hasThrown: true; readonly error: unknown }) & {
  readonly isVoid: boolean;
};

const isEndRejected = (error: unknown): boolean =>
  isRejection(error) || hasCode(error, 'workflow-mismatch');

export class ItemAttempt implements TimedAttempt {
  readonly context: QueueContext;
  readonly id: string;
  readonly claim: ClaimRef;
  readonly session: Session;
  readonly scopesBefore = latestLockScope();
  aborted = false;
  payload: Uint8Array | undefined;
  output: ClaimOutput | undefined;
  /** The queue's total of cancelled items at this claim's last check. A change prompts another. */
  cancellations = 0;
  /** From then on, the last attempt of an item that has crashed no longer waits for this one. */
  longFromMs = 0;
  progressMs = 0;
  /** Set if the handler is that of a batch, which then decides when it is stuck. */
  batch: AttemptBatch<ItemAttempt> | undefined;
  readonly #owner: AttemptOwner<ItemAttempt>;
  readonly details: GrantDetails;
  readonly #span: OpenSpan | undefined;
  #handling: Handling<ItemAttempt>;
  /** Created once the handler outlasts its first turn, or starts a step. */
  #timeout: AttemptTimeout | undefined;
  /** Set once the handler has settled, is suspended or was abandoned. */
  #ending: Ending | undefined;
  #isFatal = false;
  /** Created when the handler's signal aborts, and fired when the handler ends. */
  #stopped: CancelController | undefined;
  /** Ends the wait for a backup. */
  #unwanted: CancelController | undefined;
  #report: Promise<void> | undefined;

  constructor(
    owner: AttemptOwner<ItemAttempt>,
    session: Session,
    claim: ClaimRef,
    details: GrantDetails,
  ) {
    this.#owner = owner;
    this.context = owner.context;
    this.session = session;
    this.claim = claim;
    this.id = nameOfWire(claim.id);
    this.details = details;
    this.#handling = new Handling(this);
    this.#span = startItemSpan(owner.context.name, this.id, details);
  }

  get signal(): HandlerSignal {
    return this.#handling.signal;
  }

  get abortReason(): unknown {
    return this.signal.reason;
  }

  get work(): Work {
    return this.#handling.work;
  }

  get attempt(): number {
    return this.details.attempt;
  }

  get policy(): RetryPolicy {
    const policy = policyOf(this.context);
    const { attemptsMax, retryMs = policy.retryMs, backoff = policy.backoff } = this.details;
    if (attemptsMax === undefined && retryMs === policy.retryMs && backoff === policy.backoff)
      return policy;
    return { ...policy, attempts: attemptsMax ?? policy.attempts, retryMs, backoff };
  }

  get isDrainEnding(): boolean {
    return this.#owner.isDrainEnding();
  }

  /** Whether no outcome (completion, failure or release) has been chosen for this attempt yet. */
  get undecided(): boolean {
    return this.#report === undefined;
  }

  get steps(): StepRunner | undefined {
    return this.#handling.host === this ? this.#handling.steps : undefined;
  }

  /** Never rejects. It stays pending if the handler suspends. */
  async run(body: Uint8Array, start: (handling: Handling<ItemAttempt>) => unknown): Promise<void> {
    this.payload = body;
    const { keptRuns } = this.#owner;
    const handling = this.#handling;
    const { signal, work } = handling;
    let outcome: Outcome | undefined;
    try {
      if (keptRuns.has(this.id) && (await keptRuns.resume(this, (kept) => this.#adopt(kept))))
        return;
      handling.value = await decodeKeyValue(this.context.format, handling.key, body);
      if (this.details.hasSteps) await handling.runner().load();
      if ((!mustAwaitBackup(this) || (await this.#awaitBackup())) && this.#mayStart()) {
        this.#owner.listeners.onStarted?.(handling.info);
        const result = await (this.#span
          ? this.#span.enter(() => start(handling))
          : start(handling));
        const isVoid = signal.voidedBy() !== undefined;
        handling.writes.close('handler');
        const writes = handling.writes.size === 0 ? undefined : await handling.writes.encode();
        outcome = { hasThrown: false, result, writes, isVoid };
      }
    } catch (error) {
      outcome = { hasThrown: true, error, isVoid: signal.interruption !== undefined };
    }
    handling.writer.close(true);
    work.settled();
    signal.end();
    // If the run stayed in memory while it was suspended, a later attempt has taken it over.
    void handling.host.#settle(outcome);
  }

  #awaitBackup(): Promise<boolean> {
    this.#unwanted = new CancelController();
    return awaitBackup(this, [this.#owner.quit, this.#unwanted]);
  }

  #mayStart(): boolean {
    return !this.#owner.quit.aborted && !this.aborted && this.session.alive;
  }

  #adopt(kept: Handling<ItemAttempt>): boolean {
    if (!this.#mayStart()) return false;
    this.#handling = kept;
    kept.moveTo(this);
    this.#owner.listeners.onStarted?.(kept.info);
    return true;
  }

  /** @param outcome undefined if the handler was not started */
  async #settle(outcome: Outcome | undefined): Promise<void> {
    const { postponeMs, steps } = this.#handling;
    const isSuspended = steps?.state.isSuspended === true;
    const isVoid = outcome?.isVoid === true;
    if (outcome !== undefined && postponeMs === undefined && !isVoid)
      steps?.patches.checkEnd(steps.root, outcome);
    if (outcome?.hasThrown) {
      const { error } = outcome;
      if (isSuspended) return steps.state.threwLate(error);
      const isLast = !isVoid && isFinalFailure(this, { err: error, steps, isFatal: this.#isFatal });
      if (steps !== undefined) await steps.state.settled(isLast ? 'failed' : 'threw');
      // What rejects after its signal has fired may have had its effect.
      this.#endHandler(this.aborted ? 'unknown' : 'stopped');
      return void this.#decide(() => (isVoid ? this.#void(error) : this.#fail(error)));
    }
    const isDone = outcome !== undefined && postponeMs === undefined && !isVoid;
    const mistake = isDone ? this.#handling.returned() : undefined;
    if (mistake !== undefined && !isSuspended) steps!.reject(mistake, []);
    if (steps !== undefined) await steps.state.settled('returned');
    if (isSuspended) {
      // The store completes it unless a worker has started it again. Otherwise it must run again.
      warnAbout(this.context, 'ioOutsideStep');
      await this.#report;
      if (!isDone || !(await this.#complete(outcome, true))) steps.state.continued();
      return;
    }
    this.#endHandler(isDone ? 'returned' : 'stopped');
    void this.#decide(() => {
      if (isDone) return this.#complete(outcome);
      if (postponeMs === undefined) return isVoid ? this.#void() : this.#release(0);
      if (steps === undefined || isVoid) return this.#release(postponeMs);
      return preparePostponement(steps).then(() => this.#release(postponeMs));
    });
  }

  /** Starts the timer of the visibility timeout, unless the handler was quick enough to need none. */
  watchTimeout(elapsedMs: number): void {
    if (this.undecided && !this.#timeout?.isArmed)
      this.#timing.restart(this.details.leftMs - elapsedMs);
  }

  abort(reason: unknown, interruption?: Interruption): void {
    this.aborted = true;
    this.#unwanted?.fire(reason);
    if (this.#handling.host === this) this.signal.abort(() => reason, interruption);
    this.steps?.state.abort();
    for (const writer of this.output?.unrecorded.values() ?? []) writer.interrupt();
    if (this.#ending !== undefined || this.#stopped !== undefined) return;
    this.#stopped = new CancelController();
    if (this.batch !== undefined) return this.batch.aborted(this);
    void isStuck(this, this.#owner.abandonAfterMs, this.#stopped).then(
      (is) => is && this.abandon(),
    );
  }

  /** Frees the slot of a handler that ignores its signal. */
  abandon(): void {
    this.context.core.work.abandon(this.work);
    this.#endHandler('unknown');
    void this.#decide(() => (this.session.alive ? this.#release(0) : this.#void()));
  }

  lose(cancelled: boolean): void {
    if (!this.undecided) return;
    const reason = cancelled
      ? new QuorateError('item-cancelled', `item "${this.id}" was cancelled`)
      : new QuorateError('lock-lost', `this worker no longer holds item "${this.id}"`);
    if (!cancelled) {
      this.context.core.logger.warn(
        this.logFields,
        'a running queue item passed its visibility timeout or was lost with the session',
      );
    }
    void this.#decide(async () => this.#span?.fail(reason));
    this.abort(reason);
    if (!cancelled) return;
    const ended = new Promise<Ending>((resolve) => {
      if (this.#ending !== undefined) resolve(this.#ending);
      else this.#stopped!.subscribe(() => resolve(this.#ending!));
    });
    void reportCancelled(this, this.steps, ended);
  }

  /**
   * Releases the item to the queue when the shutdown grace period ends, though its handler may
   * still run.
   */
  handBack(): Promise<void> {
    return this.#decide(() => this.#release(0));
  }

  renewed(): void {
    this.progressMs = this.context.core.clock.monotonicMs();
    if (this.undecided) this.#timing.restart(this.context.policy.visibilityMs);
  }

  stepStarted(): void {
    this.#owner.slowSteps.start();
  }

  keepClaim(): void {
    this.#timeout?.keepClaim();
  }

  extendClaim(timeoutMs: number): Promise<void> | undefined {
    return this.#timing.extendClaim(timeoutMs);
  }

  timeOut(error: QuorateError): void {
    void this.#decide(() => this.#fail(error));
    this.abort(error);
  }

  fail(error: unknown): void {
    this.#isFatal = true;
    this.#endHandler('stopped');
    void this.#decide(() => (this.signal.interruption ? this.#void(error) : this.#fail(error)));
  }

  continueAsNew(body: Uint8Array): void {
    const { writes, steps } = this.#handling;
    this.#endHandler('stopped');
    void this.#decide(async () => {
      try {
        const encoded = writes.size === 0 ? undefined : await writes.encode();
        const task = { ...this.#task('continue a run as new'), isFinal: isEndRejected };
        const isContinued = await this.context.core.client.supervise(task, () =>
          keepingClaim(this, continueAsNew(steps!, body, encoded)),
        );
        if (isContinued) this.work.succeeded(this.context.core.work);
      } catch (error) {
        if (!this.context.core.client.closed.aborted) await this.#failToEnd(error);
      }
    });
  }

  suspend(wanted: Suspension): void {
    const steps = this.steps!;
    this.#endHandler('stopped');
    const isCrowded =
      steps.state.keptEpoch !== undefined &&
      this.#owner.keptRuns.add(this.id, steps, this.#handling);
    const suspension = isCrowded ? batched(steps, wanted) : wanted;
    const { writer } = this.#handling;
    void this.#decide(() => suspend(this, writer, suspension, (error) => this.#fail(error)));
  }

  interrupted(delayMs: number): void {
    this.#endHandler('stopped');
    void this.#decide(() => (this.aborted ? this.#void(this.abortReason) : this.#release(delayMs)));
  }

  resume(lingerMs: number): void {
    const { core, queue } = this.context;
    void this.#report!.then(() =>
      core.client.persist(this.#task('resume a queue item'), () =>
        core.executor.run(resumeItem, { queue, id: this.claim.id, lingerMs }),
      ),
    );
  }

  progress(value: unknown): Promise<void> {
    const { core, queue } = this.context;
    const progress = value === undefined ? undefined : jsonText(value);
    if (progress !== undefined && progress.length > progressLengthMax)
      throw tooLarge(progress.length, progressLengthMax);
    this.steps?.progressed();
    const sent = core.executor
      .run(reportProgress, { queue, claim: this.claim, progress })
      .then(() => this.renewed());
    sent.catch((err: unknown) => {
      if (hasCode(err, 'lock-lost')) this.lose(err.details.cancelled === true);
      else if (this.undecided)
        core.logger.warn(
          { ...this.logFields, err },
          'could not report the progress of a queue item',
        );
    });
    return sent;
  }

  get #timing(): AttemptTimeout {
    this.#timeout ??= new AttemptTimeout(this);
    return this.#timeout;
  }

  #endHandler(ending: Ending): void {
    if (this.#ending !== undefined) return;
    this.#ending = ending;
    this.#stopped?.fire(undefined);
    this.#owner.handlerEnded(this);
  }

  /** Only the first outcome counts. */
  #decide(report: () => Promise<unknown>): Promise<void> {
    this.#timeout?.cancel();
    this.#report ??= report().then(() => {
      this.#span?.end();
      this.#owner.reported(this);
    });
    return this.#report;
  }

  /** Returns whether the item has completed. @param isLate the handler returned after it was suspended */
  async #complete(
    returned: Returned,
    isLate = false,
    result = resultOf(this, returned.result),
  ): Promise<boolean> {
    const { writes } = returned;
    const { core, queue, workflow } = this.context;
    const { writer } = this.#handling;
    let attempts = 0;
    const isFinal = (error: unknown): boolean =>
      isEndRejected(error) && (writes !== undefined || !hasCode(error, 'access-denied'));
    try {
      const claim = writer.needsFlush ? await writer.finish() : this.claim;
      const args = { queue, claim, result, changes: writes?.changes };
      const isCompleted = await core.client.supervise(
        { action: 'complete a queue item', fields: this.logFields, isFinal },
        () => {
          attempts++;
          const isRun = core.executor.cluster.isNative && (this.steps ?? workflow) !== undefined;
          return keepingClaim(
            this,
            isRun
              ? complete(this, this.steps, args, writes?.blobs)
              : completeJob(this, args, writes?.blobs),
          );
        },
      );
      if (isCompleted) {
        this.work.succeeded(core.work);
        this.#owner.listeners.onCompleted?.(this.#handling.info, returned.result);
      }
      if (isCompleted || attempts > 1 || isLate) return isCompleted;
      core.logger.warn(
        this.logFields,
        'a queue handler finished after its claim had ended; its result and writes were discarded',
      );
    } catch (error) {
      if (core.client.closed.aborted) return false;
      if (result && hasCode(error, 'request-too-large'))
        return this.#complete(returned, isLate, resultNotKept);
      // The next attempt meets the same error, and has a claim to report it with.
      if (!isLate) await this.#failToEnd(error);
    }
    return false;
  }

  #failToEnd(err: unknown): Promise<unknown> {
    this.#isFatal ||= hasCode(err, 'workflow-mismatch');
    return this.#fail(err);
  }

  /** Ends an attempt whose outcome does not count. */
  async #void(err: unknown = undefined): Promise<unknown> {
    const { signal } = this;
    logVoid(this.context.core.logger, { ...this.logFields, err }, 'a queue item', signal);
    if (signal.interruption === 'stop') return this.#release(this.#handling.postponeMs ?? 0);
    // The session's lease now expires, and the store handles the item as after any crash.
    return this.#span?.fail(err ?? signal.reason);
  }

  async #fail(err: unknown): Promise<unknown> {
    if (this.#isFatal && err instanceof MissingPatch) return this.#owner.oldCode.putBack(this, err);
    const isShared = this.batch?.shares(this);
    const failed = { err, steps: this.steps, isFatal: this.#isFatal, isShared };
    this.#span?.fail(err);
    if (this.output !== undefined) await this.output.flush();
    await reportFailure(this, failed);
    const isFinal = isFinalFailure(this, failed);
    this.#owner.listeners.onAttemptFailed?.({ ...this.#handling.info, isFinal }, err);
    return undefined;
  }

  #release(delayMs: number): Promise<unknown> {
    const { core, queue } = this.context;
    return core.client.persist(this.#task('return an item to its queue'), () =>
      core.executor.run(releaseItem, { queue, claim: this.claim, delayMs }),
    );
  }

  #task(action: string) {
    return { action, fields: this.logFields };
  }

  get logFields(): Record<string, unknown> {
    const { attempt, name } = this.details;
    // Loggers use `name` for themselves.
    return { queue: this.context.name, id: this.id, attempt, ...(name && { itemName: name }) };
  }
}

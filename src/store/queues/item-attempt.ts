/** One attempt at one item: it runs the handler and reports exactly one outcome to the store. */
import { CancelController } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { warnOnce } from '../../base/warnings.ts';
import { toText } from '../../primitives/byte-string.ts';
import { tooLarge } from '../../primitives/native/protocol.ts';
import { progressLengthMax } from '../../primitives/queue/item-texts.ts';
import { type StepRef, stepResultSizeMax } from '../../primitives/queue/journal.ts';
import {
  type ClaimRef,
  type GrantDetails,
  type RetryPolicy,
  timeoutMessage,
} from '../../primitives/queue/lifecycle.ts';
import { resumeItem, suspendItem } from '../../primitives/queue/steps.ts';
import {
  completeItem,
  failItem,
  releaseItem,
  reportProgress,
} from '../../primitives/queue/work.ts';
import { queuePrefix } from '../../primitives/record-keys.ts';
import { checkNumber, durationMsMax, wireDuration } from '../check-number.ts';
import { nameOfWire } from '../key-layout.ts';
import { decoded, jsonText } from '../keys/formats.ts';
import { type EncodedWrites, WriteBuffer } from '../keys/write-buffer.ts';
import { hasCode, isRejection } from '../runtime/failures.ts';
import { LazySignal, withSignal } from '../runtime/lazy-signal.ts';
import { lockScopes } from '../runtime/lock-scopes.ts';
import type { Session } from '../runtime/session.ts';
import { type OpenSpan, startItemSpan } from '../tracing.ts';
import { recordFailure } from '../workflows/recorded-failure.ts';
import type { StepHost } from '../workflows/step-calls.ts';
import type { StepOptions } from '../workflows/step-policy.ts';
import { StepRunner } from '../workflows/step-runner.ts';
import { ClaimExtension } from './claim-extension.ts';
import { ClaimTimer } from './claim-timer.ts';
import { encodeDetails } from './error-details.ts';
import { describeFailure } from './failure-text.ts';
import { type ItemRun, isPermanent } from './item-run.ts';
import { warnAboutOwnPush } from './own-push.ts';
import type { QueueContext } from './queue-context.ts';

export type ItemHandler<Value> = (value: Value, run: ItemRun) => unknown;

/** The worker, as its attempts see it. */
export interface AttemptOwner {
  readonly context: QueueContext;
  readonly handler: ItemHandler<unknown>;
  /** Whether the worker has stopped starting handlers. */
  readonly quitting: boolean;
  /** Whether the worker has aborted its running handlers. */
  readonly stopping: boolean;
  /** Whether the worker has used half of its `drainMs`. */
  isDrainEnding(): boolean;
  readonly abandonAfterMs: number;
  /** The handler has settled, is suspended or was abandoned. */
  handlerEnded(): void;
  /** The outcome has committed, or the store has closed. */
  reported(attempt: ItemAttempt): void;
}

const slowToStopMs = 4_000;
/** Stored in place of a result that is too large or not JSON. */
export const resultNotKept = '';

export class ItemAttempt implements StepHost {
  readonly context: QueueContext;
  readonly id: string;
  readonly claim: ClaimRef;
  readonly session: Session;
  readonly scopesBefore = lockScopes.latest;
  aborted = false;
  /**
   * The queue's total of cancelled items when this claim was last checked. A change prompts a
   * recheck.
   */
  cancellations = 0;
  startedMs = 0;
  readonly #owner: AttemptOwner;
  readonly #details: GrantDetails;
  readonly #signal = new LazySignal();
  readonly #writes: WriteBuffer;
  readonly #span: OpenSpan | undefined;
  #steps: StepRunner | undefined;
  #postponeMs: number | undefined;
  #timer: ClaimTimer | undefined;
  #extension: ClaimExtension | undefined;
  #handlerEnded = false;
  #isFatal = false;
  /** Created when the handler's signal aborts, and fired when the handler ends. */
  #stopped: CancelController | undefined;
  #report: Promise<void> | undefined;

  constructor(owner: AttemptOwner, session: Session, claim: ClaimRef, details: GrantDetails) {
    this.#owner = owner;
    this.context = owner.context;
    this.session = session;
    this.claim = claim;
    this.id = nameOfWire(claim.id);
    this.#details = details;
    this.#writes = new WriteBuffer(owner.context.core, 2);
    this.#span = startItemSpan(owner.context.name, this.id, details);
  }

  get signal(): AbortSignal {
    return this.#signal.signal;
  }

  get policy(): RetryPolicy {
    const { policy } = this.context;
    const { attemptsMax } = this.#details;
    return attemptsMax === undefined ? policy : { ...policy, attempts: attemptsMax };
  }

  get isDrainEnding(): boolean {
    return this.context.isWorkflow && this.#owner.isDrainEnding();
  }

  get generation(): string | undefined {
    return this.#details.generation;
  }

  /** Whether no outcome (completion, failure or release) has been chosen for this attempt yet. */
  get undecided(): boolean {
    return this.#report === undefined;
  }

  /** Never rejects. It stays pending if the handler suspends. */
  async run(body: Uint8Array): Promise<void> {
    const { queue, format } = this.context;
    const key = `${queuePrefix}${toText(queue)}/waiting/${toText(this.claim.id)}`;
    lockScopes.handlers++;
    let report: () => Promise<unknown>;
    let outcome: 'returned' | 'threw' | 'failed' = 'returned';
    try {
      const value = await decoded(format, key, body);
      if (this.#details.hasSteps) await this.#stepRunner().records.load();
      if (this.#owner.quitting || this.aborted || !this.session.alive)
        report = () => this.#release(0);
      else {
        const { handler } = this.#owner;
        const handle = () => handler(value, this.#itemRun(key));
        const result = await (this.#span ? this.#span.enter(handle) : handle());
        const postponeMs = this.#postponeMs;
        const writes = this.#writes.size === 0 ? undefined : await this.#writes.encode();
        report =
          postponeMs === undefined
            ? () => this.#complete(result, writes)
            : () => this.#release(postponeMs);
      }
    } catch (error) {
      const isLast = this.#details.attempt >= this.policy.attempts;
      outcome = isLast || this.#isPermanent(error) ? 'failed' : 'threw';
      report = () => this.#interruptedOrFailed(error);
    }
    if (this.#steps !== undefined) await this.#steps.close(outcome);
    this.#endHandler();
    void this.#decide(report);
  }

  /** Starts the timer of the visibility timeout, unless the handler was quick enough to need none. */
  watchTimeout(elapsedMs: number): void {
    if (this.undecided && this.#timer === undefined)
      this.#armTimeout(this.#details.leftMs - elapsedMs);
  }

  abort(reason: unknown): void {
    this.aborted = true;
    this.#signal.abort(() => reason);
    this.#steps?.interrupt();
    if (!this.#handlerEnded && this.#stopped === undefined) void this.#abandonIfStuck();
  }

  lose(cancelled: boolean): void {
    if (!this.undecided) return;
    const reason = cancelled
      ? new QuorateError('item-cancelled', `item "${this.id}" was cancelled`)
      : new QuorateError('lock-lost', `this worker no longer holds item "${this.id}"`);
    if (!cancelled) {
      this.context.core.logger.warn(
        this.#fields,
        'a running queue item passed its visibility timeout or was lost with the session',
      );
    }
    void this.#decide(async () => this.#span?.fail(reason));
    this.abort(reason);
  }

  /**
   * Releases the item to the queue when the shutdown grace period ends, though its handler may
   * still run.
   */
  handBack(): Promise<void> {
    return this.#decide(() => this.#release(0));
  }

  renewed(): void {
    if (this.undecided) this.#armTimeout(this.context.policy.visibilityMs);
  }

  keepClaim(): void {
    if (!this.#timer?.needsRenewal || !this.undecided || !this.#steps?.calls.isBusy) return;
    if (this.#extension?.covers(0)) return this.renewed();
    this.#timer.needsRenewal = false;
    const { core, queue } = this.context;
    const renew = () => core.executor.run(reportProgress, { queue, claim: this.claim });
    this.#steps.calls.request('renew the claim of a running step', renew).then(
      () => this.renewed(),
      (err: unknown) => core.logger.warn({ ...this.#fields, err }, 'could not renew a claim'),
    );
  }

  extendClaim(timeoutMs: number): Promise<void> | undefined {
    const { core, policy } = this.context;
    const fits = timeoutMs <= policy.visibilityMs / 2 && this.#timer?.isEarly !== false;
    if (fits || !core.executor.cluster.has('release-0.5')) return undefined;
    this.#extension ??= new ClaimExtension(this.context, this.claim);
    if (this.#extension.covers(timeoutMs)) return void this.renewed();
    return this.#steps!.calls.request('extend the claim of a step', () =>
      this.#extension!.extend(timeoutMs),
    ).then(() => this.renewed());
  }

  fail(error: unknown): void {
    this.#isFatal = true;
    this.#endHandler();
    void this.#decide(() => this.#interruptedOrFailed(error));
  }

  suspend(pending: readonly StepRef[]): void {
    const { core, queue } = this.context;
    this.#endHandler();
    if (pending.length === 0 && !this.aborted) return void this.handBack();
    void this.#decide(() =>
      pending.length === 0
        ? this.#interruptedOrFailed(this.signal.reason)
        : core.client.persist(this.#task('suspend a queue item'), () =>
            core.executor.run(suspendItem, { queue, claim: this.claim, pending }),
          ),
    );
  }

  resume(lingerMs: number): void {
    const { core, queue } = this.context;
    warnOnce(
      `a handler of queue "${this.context.name}" awaited something outside a step while a sleep or wait was pending, so that code runs again: move it into run.step()`,
      core.logger,
    );
    void this.#report!.then(() =>
      core.client.persist(this.#task('resume a queue item'), () =>
        core.executor.run(resumeItem, { queue, id: this.claim.id, lingerMs }),
      ),
    );
  }

  #stepRunner(): StepRunner {
    this.#steps ??= new StepRunner(this);
    return this.#steps;
  }

  #itemRun(key: string): ItemRun {
    const run: Omit<ItemRun, 'signal'> = {
      id: this.id,
      attempt: this.#details.attempt,
      key: this.claim.key === undefined ? key : toText(this.claim.key),
      fencingToken: this.claim.token,
      writes: this.#writes.root(),
      progress: (value) => this.#progress(value),
      postpone: (delayMs) => {
        checkNumber('delayMs', delayMs ?? Number.NaN, { max: durationMsMax });
        this.#postponeMs = Math.max(1, wireDuration(delayMs));
      },
      step: (name, work, options?: StepOptions) =>
        this.#stepRunner().step(name, work, options) as Promise<never>,
      sleep: (name, durationMs) => this.#stepRunner().sleep(name, durationMs) as Promise<void>,
      waitFor: (name, options) => this.#stepRunner().waitFor(name, options) as Promise<never>,
    };
    if (this.context.isWorkflow) {
      const more: Pick<StepRunner, 'sleepUntil' | 'invoke'> = {
        sleepUntil: (...args) => this.#stepRunner().sleepUntil(...args),
        invoke: (...args) => this.#stepRunner().invoke(...args),
      };
      Object.assign(run, more);
    }
    return withSignal(run, this.#signal);
  }

  #progress(value: unknown): Promise<void> {
    const { core, queue } = this.context;
    const progress = value === undefined ? undefined : jsonText(value);
    if (progress !== undefined && progress.length > progressLengthMax)
      throw tooLarge(progress.length, progressLengthMax);
    this.#steps?.progressed();
    const sent = core.executor
      .run(reportProgress, { queue, claim: this.claim, progress })
      .then(() => this.renewed());
    sent.catch((err: unknown) => {
      if (hasCode(err, 'lock-lost')) this.lose(err.details.cancelled === true);
      else if (this.undecided)
        core.logger.warn({ ...this.#fields, err }, 'could not report the progress of a queue item');
    });
    return sent;
  }

  #armTimeout(delayMs: number): void {
    const { core, policy, isWorkflow } = this.context;
    this.#timer ??= new ClaimTimer(core.clock, {
      onHalfway: isWorkflow ? () => this.keepClaim() : undefined,
      onTimeout: () => {
        const error = new QuorateError('timeout', timeoutMessage(policy));
        void this.#decide(() => this.#fail(error));
        this.abort(error);
      },
    });
    this.#timer.restart(delayMs);
  }

  /**
   * Frees the slot of a handler that ignores its abort signal. Otherwise each retry of an item that
   * hangs would take another slot, until none is left.
   */
  async #abandonIfStuck(): Promise<void> {
    const { core, name } = this.context;
    const { abandonAfterMs } = this.#owner;
    const stopped = new CancelController();
    this.#stopped = stopped;
    const isStuckAfter = async (delayMs: number): Promise<boolean> => {
      await core.client.rest(delayMs, stopped);
      return !stopped.aborted && !core.client.closed.aborted;
    };
    const fields = { ...this.#fields, abandonAfterMs };
    if (abandonAfterMs > slowToStopMs) {
      if (!(await isStuckAfter(slowToStopMs))) return;
      core.logger.warn(
        fields,
        'a queue handler ignores its signal and still holds a slot: pass the signal to what it awaits',
      );
    }
    const leftMs = abandonAfterMs > slowToStopMs ? abandonAfterMs - slowToStopMs : abandonAfterMs;
    if (!(await isStuckAfter(leftMs))) return;
    core.logger.error(
      fields,
      'abandoned a queue handler that did not stop: its slot is free, but its code may still run',
    );
    core.abandonedHandlers.set(name, (core.abandonedHandlers.get(name) ?? 0) + 1);
    this.#endHandler();
    void this.#decide(() => this.#release(0));
  }

  #endHandler(): void {
    if (this.#handlerEnded) return;
    this.#handlerEnded = true;
    this.#stopped?.fire(undefined);
    lockScopes.handlers--;
    this.#owner.handlerEnded();
  }

  /** Only the first outcome counts. */
  #decide(report: () => Promise<unknown>): Promise<void> {
    this.#timer?.cancel();
    this.#report ??= report().then(() => {
      this.#span?.end();
      this.#owner.reported(this);
    });
    return this.#report;
  }

  async #complete(
    value: unknown,
    writes: EncodedWrites | undefined,
    result = this.#resultOf(value),
  ): Promise<void> {
    const { core, queue } = this.context;
    const args = { queue, claim: this.claim, result, changes: writes?.changes };
    if (writes !== undefined) warnAboutOwnPush(this.context, this.claim, writes);
    let attempts = 0;
    const isFinal = (error: unknown): boolean =>
      isRejection(error) && (writes !== undefined || !hasCode(error, 'access-denied'));
    try {
      const reply = await core.client.supervise(
        { action: 'complete a queue item', fields: this.#fields, isFinal },
        () => {
          attempts++;
          return core.executor.run(completeItem, args, {}, writes?.blobs);
        },
      );
      if (reply.value || attempts > 1) return;
      core.logger.warn(
        this.#fields,
        'a queue handler finished after its claim had ended; its result and writes were discarded',
      );
    } catch (error) {
      if (core.client.closed.aborted) return;
      if (result && hasCode(error, 'request-too-large'))
        return this.#complete(value, writes, resultNotKept);
      await this.#fail(error);
    }
  }

  /** Handlers often return something by accident, so an unusable result does not fail the item. */
  #resultOf(value: unknown): string | undefined {
    if (value === undefined) return undefined;
    try {
      const result = jsonText(value);
      return result.length <= stepResultSizeMax ? result : resultNotKept;
    } catch (err) {
      this.context.core.logger.debug(
        { ...this.#fields, err },
        'the result of a queue item is not JSON',
      );
      return resultNotKept;
    }
  }

  #interruptedOrFailed(err: unknown): Promise<unknown> {
    if (!this.#owner.stopping || isPermanent(err)) return this.#fail(err);
    this.context.core.logger.info(
      { ...this.#fields, err },
      'a queue item was interrupted by a shutdown and will run again',
    );
    return this.#release(0);
  }

  #isPermanent(err: unknown): boolean {
    // A workflow step that threw has used all its attempts, so a rerun would replay the same error.
    if (this.context.isWorkflow && this.#steps?.failures.throwerOf(err) !== undefined) return true;
    return isPermanent(err) || hasCode(err, 'step-limit');
  }

  #fail(err: unknown): Promise<unknown> {
    const { core, queue, policy, jitter, name } = this.context;
    if (!this.session.alive && !isPermanent(err)) {
      // The session's lease now expires, and the store handles the item as after any crash.
      core.logger.warn({ ...this.#fields, err }, 'a lost session interrupted a queue item');
      return Promise.resolve(this.#span?.fail(err));
    }
    const step = this.#steps?.failures.throwerOf(err)?.ref.name;
    const isRecorded = step !== undefined && this.context.isWorkflow;
    const permanent = this.#isPermanent(err);
    const fields = { ...this.#fields, ...(step !== undefined && { step }), err };
    const isFinal = permanent || this.#details.attempt >= this.policy.attempts;
    if (isFinal) core.logger.error(fields, 'a queue item failed and was dead-lettered');
    else core.logger.warn(fields, 'a queue item failed and will be retried');
    this.#span?.fail(err);
    if (!isRecorded) core.failedAttempts.set(name, (core.failedAttempts.get(name) ?? 0) + 1);
    const args = {
      queue,
      claim: this.claim,
      policy,
      ...describeFailure(err),
      errorDetails:
        core.executor.cluster.isNative && core.executor.cluster.has('queue-controls')
          ? encodeDetails(err)
          : undefined,
      ...(core.executor.cluster.has('workflows') && {
        step,
        failure: recordFailure(err, this.#isFatal),
      }),
      deadlines:
        isFinal && this.context.isWorkflow ? this.#steps?.failures.deadlinesAt(err) : undefined,
      permanent,
      jitter: jitter * core.client.backend.random.fraction(),
    };
    const record = () =>
      core.client.persist(this.#task('record a failed attempt'), () =>
        core.executor.run(failItem, args),
      );
    if (!isFinal || !this.context.isWorkflow || this.#steps === undefined) return record();
    return this.#steps
      .stopUnneeded(err)
      .catch((err: unknown) => core.logger.warn({ ...this.#fields, err }, 'could not stop a step'))
      .then(record);
  }

  #release(delayMs: number): Promise<unknown> {
    const { core, queue } = this.context;
    return core.client.persist(this.#task('return an item to its queue'), () =>
      core.executor.run(releaseItem, { queue, claim: this.claim, delayMs }),
    );
  }

  #task(action: string) {
    return { action, fields: this.#fields };
  }

  get #fields(): Record<string, unknown> {
    return { queue: this.context.name, id: this.id, attempt: this.#details.attempt };
  }
}

/** The work behind one call of a handler: running a step's callback, and recording its outcome. */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import { type Step, type StepRef, stepResultSizeMax } from '../../primitives/queue/journal.ts';
import type { ClaimRef, RetryPolicy } from '../../primitives/queue/lifecycle.ts';
import { recordResult, recordStep, whenStepEnds } from '../../primitives/queue/steps.ts';
import {
  failStep,
  invokeChild,
  startStep,
  stopStep,
} from '../../primitives/queue/workflow-steps.ts';
import { wireDuration } from '../check-number.ts';
import { escaped } from '../key-layout.ts';
import { jsonText } from '../keys/formats.ts';
import { type PreparedPush, WriteBuffer } from '../keys/write-buffer.ts';
import { isPermanent, type StepRun } from '../queues/item-run.ts';
import { warnAboutOwnPush } from '../queues/own-push.ts';
import type { QueueContext } from '../queues/queue-context.ts';
import type { Reply } from '../runtime/calls.ts';
import { after } from '../runtime/deadline.ts';
import { hasCode, isRejection } from '../runtime/failures.ts';
import { LazySignal, withSignal } from '../runtime/lazy-signal.ts';
import type { LockScope } from '../runtime/lock-scopes.ts';
import { traceStep } from '../tracing.ts';
import type { Contender } from './race-tracker.ts';
import { recordFailure } from './recorded-failure.ts';
import type { StepPolicy } from './step-policy.ts';

export interface StepHost {
  readonly context: QueueContext;
  /** The queue's policy, with the item's own attempts. */
  readonly policy: RetryPolicy;
  readonly id: string;
  readonly claim: ClaimRef;
  readonly signal: AbortSignal;
  /** Whether the run's signal has fired. Reading this does not create the lazy AbortSignal. */
  readonly aborted: boolean;
  /**
   * The number of the last lock scope opened before the handler started. Later ones are the
   * handler's.
   */
  readonly scopesBefore: number;
  /** Whether this is a workflow whose worker has used half of its `drainMs`. */
  readonly isDrainEnding: boolean;
  /** Distinguishes the item from those that it has replaced. */
  readonly generation: string | undefined;
  /** Fails the attempt, although the handler has not settled. */
  fail(error: unknown): void;
  /** Called when the store has restarted the item's visibility timeout. */
  renewed(): void;
  /** A step with its own timeout is starting, so the claim must not time out first. */
  keepClaim(): void;
  /** Makes the claim outlast a step's own timeout. Await the promise, if any, before the step starts. */
  extendClaim(timeoutMs: number): Promise<void> | undefined;
  /** Called when the worker learns that it no longer holds the item. */
  lose(cancelled: boolean): void;
  /**
   * The handler can do nothing more in this attempt. An empty `pending` means that it was
   * interrupted.
   */
  suspend(pending: readonly StepRef[]): void;
  /** The handler continued after it was suspended. */
  resume(lingerMs: number): void;
}

/** A step as the store has it, and how long it is until a pending one is due. */
export type Answer = Step & { readonly dueInMs?: number | undefined };

/** A call of `step`, `sleep`, `waitFor` or `invoke` that has not returned. */
export interface StepCall {
  readonly ref: StepRef;
  readonly contender: Contender;
  readonly subject: Subject;
  readonly locks: readonly LockScope[];
  /** Whether a step's callback was running when this call began, and so may have made it. */
  readonly mayBeNested: boolean;
  /**
   * Runs the call. It runs again when a sleep, timeout or backoff that the call waits for has
   * passed.
   */
  start(call: StepCall): Promise<Answer | undefined>;
  resolve(result: unknown): void;
  reject(error: unknown): void;
  cancelWake?: Cancel;
  /** Only for a wait: the `occurrence` numbers of the earlier waits that it replaces. */
  supersedes?: readonly number[];
  /** Whether an event or a child item can end this call at any time. */
  listens?: boolean;
  isSuperseded?: boolean;
  /** The `order` of the caught failure after which this call gets no further attempt. */
  stoppedBy?: number | undefined;
}

/** What the commands about one call have in common. */
export interface Subject {
  readonly step: StepRef;
  readonly caught: number | undefined;
}

export type StepWork = (step: StepRun) => unknown;

interface Callback {
  readonly ref: StepRef;
  /** Stops waiting for the callback, and fires its signal. */
  stop(reason: unknown): void;
  renew?: () => void;
}

/** Its methods resolve to undefined if the call was interrupted or the claim has ended. */
export class StepCalls {
  readonly #host: StepHost;
  readonly #onCallback: () => void;
  readonly #running = new Set<Callback>();
  /**
   * The signals of all steps, including ended ones, which may have opened something that outlives
   * them.
   */
  readonly #signals: LazySignal[] = [];
  /** Cluster time minus this process's monotonic time, as of the latest response. */
  #offsetMs = 0;
  #idPrefix: string | undefined;
  #isOver = false;
  readonly #dismissed = new Set<StepRef>();

  constructor(host: StepHost, onCallback: () => void) {
    this.#host = host;
    this.#onCallback = onCallback;
  }

  /** Whether a step's callback is running. */
  get isBusy(): boolean {
    return this.#running.size > 0;
  }

  /** Called when the run's signal has fired. */
  interrupt(): void {
    for (const signal of this.#signals) signal.abort(() => this.#host.signal.reason);
  }

  /**
   * Aborts all running steps, because the handler has returned and their results no longer matter.
   */
  abandon(): void {
    this.#isOver = true;
    for (const { stop } of this.#running)
      stop(new QuorateError('aborted', 'the handler returned while this step was running'));
  }

  /** Aborts steps that have lost a race. Their outcome is ignored. */
  dismiss(refs: readonly StepRef[]): void {
    for (const { ref, stop } of this.#running) {
      if (!refs.includes(ref)) continue;
      this.#dismissed.add(ref);
      stop(new QuorateError('aborted', `step "${ref.name}" lost a race and was still running`));
    }
  }

  isDismissed(ref: StepRef): boolean {
    return this.#dismissed.has(ref);
  }

  progressed(): void {
    for (const { renew } of this.#running) renew?.();
  }

  /** Returns a recorded step if it is still waiting, so that replaying it needs no command. */
  stillPending(step: Step | undefined): Answer | undefined {
    if (step === undefined || step.endedMs !== undefined) return undefined;
    const dueMs = step.wakeMs ?? step.retryAtMs;
    if (dueMs === undefined)
      return step.kind === 'wait' || (step.child && !step.child.isDetached) ? step : undefined;
    const dueInMs = dueMs - this.#host.context.core.clock.monotonicMs() - this.#offsetMs;
    return dueInMs > 0 ? { ...step, dueInMs } : undefined;
  }

  /** A step of a plain queue: an error goes to the handler, and is not recorded. */
  async runOnce(subject: Subject, work: StepWork): Promise<Answer | undefined> {
    try {
      return await traceStep(subject.step, () => this.#execute(subject, work));
    } catch (error) {
      if (this.#isOver || this.isDismissed(subject.step)) return undefined;
      throw error;
    }
  }

  /**
   * One attempt of a workflow's step, unless its backoff goes on or a crash has used its last attempt.
   * @param history what the journal says: whether it has the step (`isKnown`), and whether the
   * previous run crashed (`isSuspect`)
   */
  async attempt(
    subject: Subject,
    work: StepWork,
    policy: StepPolicy,
    history: { readonly isKnown: boolean; readonly isSuspect: boolean },
  ): Promise<Answer | undefined> {
    const { context, claim, id } = this.#host;
    const { core, queue, name, jitter } = context;
    const { attempts } = policy;
    let attempt = 1;
    const extending = policy.isRenewable ? undefined : this.#host.extendClaim(policy.timeoutMs);
    if (extending !== undefined) {
      await extending;
      if (this.#isOver || this.#host.aborted) return undefined;
    }
    if (history.isKnown || history.isSuspect || attempts === 1) {
      const args = { queue, claim, ...subject, attempts, isSuspect: history.isSuspect };
      const step = await this.#change('start a step', () => core.executor.run(startStep, args));
      if (step?.token !== claim.token || step.order !== undefined) return step;
      if (this.#isOver || this.#host.aborted) return undefined;
      attempt += step.failures ?? 0;
    }
    const startedMs = core.clock.monotonicMs();
    try {
      return await traceStep(subject.step, () => this.#execute(subject, work, policy));
    } catch (err) {
      if (this.#isOver || this.isDismissed(subject.step)) return undefined;
      const isFinal = attempt >= attempts || isPermanent(err) || hasCode(err, 'step-limit');
      const fields = { err, queue: name, id, step: subject.step.name, attempt };
      core.logger.warn(fields, isFinal ? 'a step failed' : 'a step failed and will be retried');
      core.failedAttempts.set(name, (core.failedAttempts.get(name) ?? 0) + 1);
      const args = {
        queue,
        claim,
        ...subject,
        attempt,
        failure: recordFailure(err),
        durationMs: wireDuration(core.clock.monotonicMs() - startedMs),
        retryMs: isFinal ? undefined : policy.retryMs,
        jitter: jitter * core.client.backend.random.fraction(),
      };
      return this.#change('record a failed step', () => core.executor.run(failStep, args));
    }
  }

  /** Records a final failure for a step that is no longer needed, and cancels its child. */
  stop(subject: Subject, stoppedBy: number): Promise<Answer | undefined> {
    const { context, claim } = this.#host;
    const args = { queue: context.queue, claim, ...subject, stoppedBy };
    return this.#change('stop a step', () => context.core.executor.run(stopStep, args));
  }

  /** Starts a sleep or wait, or checks whether it has ended. */
  pause(call: StepCall, durationMs: number | undefined): Promise<Answer | undefined> {
    const { context, claim } = this.#host;
    const args = {
      queue: context.queue,
      claim,
      ...call.subject,
      durationMs,
      supersedes: call.supersedes?.length ? call.supersedes : undefined,
    };
    return this.#change('record a step', () => context.core.executor.run(recordStep, args));
  }

  /**
   * Pushes a child. A rejected push is recorded as the step's failure. Otherwise a replay could
   * push the child after the handler had already handled the error.
   */
  async invoke(subject: Subject, prepare: () => PreparedPush): Promise<Answer | undefined> {
    const { context, claim } = this.#host;
    const { executor } = context.core;
    const common = { queue: context.queue, claim, ...subject };
    try {
      const { push, body } = prepare();
      const blobs = [await body];
      const args = { ...common, child: push };
      return await this.#change('push a child', () => executor.run(invokeChild, args, {}, blobs));
    } catch (error) {
      const args = { ...common, attempt: 1, failure: recordFailure(error), durationMs: 0 };
      return this.#change('record a failed step', () => executor.run(failStep, args));
    }
  }

  /**
   * Waits until a step ends with an `order` above `after`. The value is null if the poll timed out.
   */
  whenEnded(after: number, signal: CancelSignal): Promise<Reply<true | null> | undefined> {
    const { context, claim } = this.#host;
    const args = { queue: context.queue, claim, after };
    const poll = () => context.core.executor.poll(whenStepEnds, args, signal);
    return this.request('wait for an event', poll, signal);
  }

  /** Retries through outages, or until `signal` fires. */
  async request<Value>(
    action: string,
    send: () => Promise<Reply<Value>>,
    signal?: CancelSignal,
  ): Promise<Reply<Value> | undefined> {
    const { context, id } = this.#host;
    const { client, clock } = context.core;
    const task = { action, fields: { queue: context.name, id }, isFinal: isRejection };
    try {
      const reply = await client.supervise(signal ? { ...task, signal } : task, send);
      this.#offsetMs = reply.nowMs - clock.monotonicMs();
      return reply;
    } catch (error) {
      if (signal?.aborted) return undefined;
      if (!hasCode(error, 'lock-lost') && !hasCode(error, 'closing')) throw error;
      this.#host.lose(error.details.cancelled === true);
      return undefined;
    }
  }

  async #change(action: string, send: () => Promise<Reply<Step>>): Promise<Answer | undefined> {
    const reply = await this.request(action, send);
    if (reply === undefined) return undefined;
    this.#host.renewed();
    const { value: step, nowMs } = reply;
    const dueMs = step.endedMs === undefined ? (step.wakeMs ?? step.retryAtMs) : undefined;
    return dueMs === undefined ? step : { ...step, dueInMs: dueMs - nowMs };
  }

  async #execute(
    subject: Subject,
    work: StepWork,
    policy?: StepPolicy,
  ): Promise<Answer | undefined> {
    const { context, claim, id } = this.#host;
    const { core, queue, name } = context;
    const { step: ref } = subject;
    const buffer = new WriteBuffer(core);
    const startedMs = core.clock.monotonicMs();
    let value: unknown;
    try {
      value = await this.#call(ref, work, buffer, policy);
    } catch (err) {
      if (!this.#host.aborted) throw err;
      core.logger.info({ err, queue: name, id, step: ref.name }, 'a step was interrupted');
      return undefined;
    }
    const result = value === undefined ? undefined : resultText(ref, value);
    const writes = buffer.size === 0 ? undefined : await buffer.encode();
    if (writes !== undefined) warnAboutOwnPush(context, claim, writes);
    const durationMs = wireDuration(core.clock.monotonicMs() - startedMs);
    const isPlain = writes === undefined && subject.caught === undefined;
    if (isPlain && core.executor.cluster.has('workflows'))
      return this.#recordResult(ref, durationMs, result);
    const args = { queue, claim, ...subject, durationMs, result, changes: writes?.changes };
    const step = await this.#change('record a step', () =>
      core.executor.run(recordStep, args, {}, writes?.blobs),
    );
    return step && { ...step, result };
  }

  async #recordResult(
    { kind, name, occurrence }: StepRef,
    durationMs: number,
    result: string | undefined,
  ): Promise<Answer | undefined> {
    const { context, claim } = this.#host;
    const { core, queue } = context;
    const args = [
      queue,
      claim.id,
      claim.token,
      name,
      occurrence,
      durationMs,
      result ?? '',
    ] as const;
    const reply = await this.request('record a step', () => core.executor.run(recordResult, args));
    if (reply === undefined) return undefined;
    this.#host.renewed();
    const { value: order, nowMs } = reply;
    if (typeof order !== 'number') return order;
    return { kind, name, occurrence, startedMs: nowMs - durationMs, endedMs: nowMs, order, result };
  }

  /** Settles with the callback, or earlier if it times out or is abandoned. */
  #call(ref: StepRef, work: StepWork, buffer: WriteBuffer, policy?: StepPolicy): Promise<unknown> {
    const { context, id, generation } = this.#host;
    const signal = new LazySignal();
    this.#signals.push(signal);
    return new Promise((resolve, reject) => {
      let cancelTimeout: Cancel | undefined;
      const settle = (settler: (outcome: unknown) => void, outcome: unknown): void => {
        cancelTimeout?.();
        this.#running.delete(callback);
        settler(outcome);
      };
      const callback: Callback = {
        ref,
        stop: (reason) => {
          settle(reject, reason);
          signal.abort(() => reason);
        },
      };
      this.#running.add(callback);
      if (policy !== undefined) {
        const arm = (): void => {
          cancelTimeout?.();
          cancelTimeout = after(context.core.clock, policy.timeoutMs, () => {
            const text = `step "${ref.name}" did not finish within ${policy.timeoutMs} ms: raise its timeoutMs`;
            callback.stop(new QuorateError('timeout', text));
          });
        };
        arm();
        if (policy.isRenewable) callback.renew = arm;
        this.#host.keepClaim();
      }
      this.#onCallback();
      try {
        this.#idPrefix ??= `${escaped(context.name)}/${escaped(id)}${generation ? `/${generation}` : ''}`;
        const stepId = `${this.#idPrefix}/${escaped(ref.name)}/${ref.occurrence}`;
        const outcome = work(withSignal({ id: stepId, writes: buffer.root() }, signal));
        Promise.resolve(outcome).then(
          (value) => settle(resolve, value),
          (error: unknown) => settle(reject, error),
        );
      } catch (error) {
        settle(reject, error);
      }
    });
  }
}

/** Fails permanently, because a retry would repeat the step's side effect and fail again. */
function resultText({ name }: StepRef, value: unknown): string {
  let result: string;
  try {
    result = jsonText(value);
  } catch (cause) {
    const text = `the result of step "${name}" is not JSON: return only the fields that you need (${Object(cause).message})`;
    throw new QuorateError('step-limit', text, { cause });
  }
  if (result.length <= stepResultSizeMax) return result;
  throw new QuorateError(
    'step-limit',
    `the result of step "${name}" has ${result.length} characters of JSON, and the limit is ${stepResultSizeMax}: store it under a key and return the key`,
  );
}

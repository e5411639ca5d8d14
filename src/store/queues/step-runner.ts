/**
 * Durable steps during one attempt. A recorded step returns its stored result. A sleep or wait that has
 * not ended returns a promise that never settles, so suspending triggers no `catch` or `finally`, and
 * the handler's frames are garbage-collected.
 */
import { CancelController } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { checkOptions, wrongValue } from '../../base/known-options.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { ClaimRef } from '../../primitives/queue/lifecycle.ts';
import {
  readSteps,
  recordStep,
  type Step,
  type StepRef,
  stepResultSizeMax,
  stepsMax,
} from '../../primitives/queue/steps.ts';
import { nativeRequired } from '../../primitives/view.ts';
import { checkNumber, wireDuration } from '../check-number.ts';
import { escaped } from '../key-layout.ts';
import { jsonText } from '../keys/formats.ts';
import { type EncodedWrites, WriteBuffer } from '../keys/write-buffer.ts';
import type { Reply } from '../runtime/calls.ts';
import { after } from '../runtime/deadline.ts';
import { hasCode, isRejection } from '../runtime/failures.ts';
import { type LockScope, lockScopes } from '../runtime/lock-scopes.ts';
import { checkWork } from '../runtime/task-tracker.ts';
import { traceStep } from '../tracing.ts';
import type { StepRun } from './item-run.ts';
import type { QueueContext } from './queue-context.ts';

export interface StepHost {
  readonly context: QueueContext;
  readonly id: string;
  readonly claim: ClaimRef;
  readonly signal: AbortSignal;
  /** Whether the signal has fired, without creating it. */
  readonly aborted: boolean;
  /** Lock scopes up to this number were opened before the handler started. */
  readonly scopesBefore: number;
  /** The store has restarted the visibility timeout. */
  renewed(): void;
  /** The claim turned out to be gone. */
  lose(cancelled: boolean): void;
  /** The handler can do nothing more in this attempt. Without pending steps it was interrupted. */
  suspend(pending: readonly StepRef[]): void;
  /** The handler went on after it was suspended. */
  resume(lingerMs: number): void;
}

/** A call of `step`, `sleep` or `waitFor` that has not returned. */
interface StepCall {
  readonly ref: StepRef;
  readonly locks: readonly LockScope[];
  /** Whether a step's callback was running, which may be the caller. */
  readonly mayBeNested: boolean;
  resolve(result: unknown): void;
}

const keyOf = ({ kind, name, occurrence }: StepRef): string => `${kind}/${occurrence}/${name}`;
const nestedGraceMs = 30_000;
const lingerMarginMs = 50;
/** Of the visibility timeout. */
const lingerShareMax = 0.8;

export class StepRunner {
  readonly #host: StepHost;
  readonly #recorded = new Map<string, Step>();
  readonly #occurrences = new Map<string, number>();
  /** The names of steps that have not returned yet. */
  readonly #names = new Set<string>();
  /** Sleeps and waits that have not ended, and calls that were interrupted. */
  readonly #parked = new Set<StepCall>();
  readonly #returning: { readonly step: Step; readonly call: StepCall }[] = [];
  #count = 0;
  /** Calls that have neither returned nor been parked. */
  #active = 0;
  /** Step callbacks that have not settled. */
  #callbacks = 0;
  #lastOrder = 0;
  /** Whether other calls were open when the last one returned, as in a race. */
  #overlapped = false;
  #lingerMs = 0;
  #cancelTimer: Cancel | undefined;
  /** After a suspension: since when the handler has been idle. */
  #idleSinceMs: number | undefined;
  #interrupted = false;
  #closed = false;
  #onIdle: (() => void) | undefined;

  constructor(host: StepHost) {
    this.#host = host;
  }

  /** Reads the item's journal. */
  async load(): Promise<void> {
    const { context, claim } = this.#host;
    const { steps = [], lingerMs = 0 } =
      (await this.#request('load the steps of a queue item', () =>
        context.core.executor.run(readSteps, { queue: context.queue, claim }),
      )) ?? {};
    for (const step of steps) this.#recorded.set(keyOf(step), step);
    this.#count = Math.max(this.#count, steps.length);
    this.#lingerMs = lingerMs;
  }

  async step(name: string, work: (step: StepRun) => unknown): Promise<unknown> {
    checkWork(work);
    if (this.#names.has(name)) {
      throw new QuorateError(
        'invalid-name',
        `step "${name}" is already running: give parallel steps distinct names`,
      );
    }
    this.#names.add(name);
    try {
      return await this.#perform('step', name, (ref) =>
        traceStep(ref, () => this.#execute(ref, work)),
      );
    } finally {
      this.#names.delete(name);
    }
  }

  async sleep(name: string, durationMs: number): Promise<void> {
    if (typeof durationMs !== 'number' || Number.isNaN(durationMs))
      throw wrongValue('durationMs', durationMs, 'a number');
    // "Until a date" is negative when the handler runs again after that date.
    await this.#perform('sleep', name, (ref) =>
      this.#record(ref, wireDuration(Math.max(0, durationMs))),
    );
  }

  async waitFor(name: string, options: { readonly timeoutMs?: number } = {}): Promise<unknown> {
    checkOptions(options, { timeoutMs: true });
    const { timeoutMs } = options;
    checkNumber('timeoutMs', timeoutMs, { min: Number.NEGATIVE_INFINITY });
    const durationMs = timeoutMs === undefined ? undefined : wireDuration(Math.max(0, timeoutMs));
    return this.#perform('wait', name, (ref) => this.#record(ref, durationMs));
  }

  /** The handler has settled. Resolves when the running steps are recorded or have failed. */
  close(): Promise<void> {
    // Without a race, it was a timeout or a signal around the whole handler that settled it.
    if (this.#overlapped) this.#resume();
    this.#closed = true;
    return new Promise((resolve) => {
      this.#onIdle = resolve;
      this.#check();
    });
  }

  /** The run's signal has fired. */
  interrupt(): void {
    this.#interrupted ||= this.#lingerMs > 0;
    this.#check();
  }

  #perform(
    kind: StepRef['kind'],
    name: string,
    start: (ref: StepRef) => Promise<Step | undefined>,
  ): Promise<unknown> {
    const host = this.#host;
    const counter = `${kind}/${escaped(name)}`;
    if (!host.context.core.executor.cluster.isNative) throw nativeRequired('durable steps');
    const ref = { kind, name, occurrence: this.#occurrences.get(counter) ?? 0 };
    this.#occurrences.set(counter, ref.occurrence + 1);
    if (!this.#recorded.has(keyOf(ref)) && ++this.#count > stepsMax) {
      throw new QuorateError(
        'step-limit',
        `step "${name}" exceeds the maximum of ${stepsMax} steps in one item: continue in a new item`,
      );
    }
    this.#resume();
    this.#cancelTimer?.();
    this.#active++;
    return new Promise((resolve, reject) => {
      const locks = lockScopes.enclosing(host.scopesBefore);
      const call = { ref, locks, mayBeNested: this.#callbacks > 0, resolve };
      this.#advance(call, start).catch((error: unknown) => {
        reject(error);
        this.#returned();
      });
    });
  }

  async #advance(
    call: StepCall,
    start: (ref: StepRef) => Promise<Step | undefined>,
  ): Promise<void> {
    const known = this.#recorded.get(keyOf(call.ref));
    if (known?.order !== undefined && !this.#closed) return this.#deliver(call, known);
    // Throwing here would run the handler's compensation code for a mere shutdown.
    const step = this.#closed || this.#host.aborted ? undefined : await start(call.ref);
    if (step?.order === undefined) {
      this.#interrupted ||= step === undefined;
      this.#parked.add(call);
      this.#active--;
      return this.#check();
    }
    // A sleep or wait may have ended while this step ran. It returns first, as it will in a replay.
    if (this.#parked.size > 0 && step.order > this.#lastOrder + 1) await this.load();
    for (const parked of this.#parked) {
      const earlier = this.#recorded.get(keyOf(parked.ref));
      if (earlier?.order === undefined || earlier.order > step.order) continue;
      this.#parked.delete(parked);
      this.#active++;
      this.#deliver(parked, earlier);
    }
    this.#deliver(call, step);
  }

  async #execute(ref: StepRef, work: (step: StepRun) => unknown): Promise<Step | undefined> {
    const host = this.#host;
    const { core } = host.context;
    const buffer = new WriteBuffer(core);
    const startedMs = core.clock.monotonicMs();
    let value: unknown;
    this.#callbacks++;
    try {
      value = await work({
        id: `${escaped(host.context.name)}/${escaped(host.id)}/${escaped(ref.name)}/${ref.occurrence}`,
        get signal() {
          return host.signal;
        },
        writes: buffer.root(),
      });
    } catch (err) {
      if (!host.aborted) throw err;
      core.logger.info(
        { err, queue: host.context.name, id: host.id, step: ref.name },
        'a step was interrupted',
      );
      return undefined;
    } finally {
      this.#callbacks--;
    }
    const result = value === undefined ? undefined : resultText(ref, value);
    if (result !== undefined && result.length > stepResultSizeMax) {
      throw new QuorateError(
        'step-limit',
        `the result of step "${ref.name}" has ${result.length} characters of JSON, and the limit is ${stepResultSizeMax}: store it under a key and return the key`,
      );
    }
    const writes = buffer.size === 0 ? undefined : await buffer.encode();
    const step = await this.#record(
      ref,
      wireDuration(core.clock.monotonicMs() - startedMs),
      result,
      writes,
    );
    return step && { ...step, result };
  }

  /** Resolves to undefined if the claim has ended. */
  async #record(
    step: StepRef,
    durationMs: number | undefined,
    result?: string,
    writes?: EncodedWrites,
  ): Promise<Step | undefined> {
    const { context, claim } = this.#host;
    const { core, queue } = context;
    const args = { queue, claim, step, durationMs, result, changes: writes?.changes };
    const recorded = await this.#request('record a step', () =>
      core.executor.run(recordStep, args, {}, writes?.blobs),
    );
    this.#host.renewed();
    return recorded;
  }

  /** Retries through outages. Resolves to undefined if the claim has ended. */
  async #request<Value>(
    action: string,
    send: () => Promise<Reply<Value>>,
  ): Promise<Value | undefined> {
    const { context, id } = this.#host;
    const task = { action, fields: { queue: context.name, id }, isFinal: isRejection };
    try {
      return (await context.core.client.supervise(task, send)).value;
    } catch (error) {
      if (!hasCode(error, 'lock-lost') && !hasCode(error, 'closing')) throw error;
      this.#host.lose(error.details.cancelled === true);
      return undefined;
    }
  }

  /** Returns calls one per turn, in the order in which they ended, so races keep their winner. */
  #deliver(call: StepCall, step: Step): void {
    this.#lastOrder = Math.max(this.#lastOrder, step.order!);
    if (this.#returning.push({ step, call }) > 1) return;
    // A new step that ran alone has nothing to be ordered with.
    if (this.#active === 1 && !this.#recorded.has(keyOf(step))) this.#returnNext();
    else this.#host.context.core.clock.endOfTurn(() => this.#returnNext());
  }

  #returnNext(): void {
    const { call, step } = this.#returning.sort((a, b) => b.step.order! - a.step.order!).pop()!;
    call.resolve(step.result === undefined ? undefined : JSON.parse(step.result));
    if (this.#returning.length > 0)
      this.#host.context.core.clock.endOfTurn(() => this.#returnNext());
    this.#returned();
  }

  #returned(): void {
    this.#overlapped = --this.#active > 0 || this.#parked.size > 0;
    this.#check();
  }

  /** Suspends the run once nothing but parked calls is left. */
  #check(): void {
    this.#cancelTimer?.();
    if (this.#active > 0) return this.#watchNested();
    if (this.#closed) return this.#finish();
    if (this.#parked.size === 0) return;
    const { clock } = this.#host.context.core;
    const sinceMs = clock.monotonicMs();
    const suspend = (): void => {
      if (this.#active > 0 || this.#closed) return;
      this.#closed = true;
      if (!this.#interrupted) this.#idleSinceMs = sinceMs;
      this.#host.suspend(this.#interrupted ? [] : Array.from(this.#parked, ({ ref }) => ref));
      this.#finish();
    };
    // The handler gets at least the rest of this turn to start another step or to return.
    if (this.#interrupted || this.#lingerMs === 0) clock.endOfTurn(suspend);
    else this.#cancelTimer = after(clock, this.#lingerMs, suspend);
  }

  /**
   * A step that awaits a parked call would keep its worker slot forever. It looks like a slow parallel
   * step, so it gets some time after the signal before the run is abandoned.
   */
  #watchNested(): void {
    const { aborted, context } = this.#host;
    if (!aborted || ![...this.#parked].some(({ mayBeNested }) => mayBeNested)) return;
    const { client, logger } = context.core;
    const cancelled = new CancelController();
    this.#cancelTimer = () => cancelled.fire(undefined);
    void client.rest(nestedGraceMs, cancelled).then(() => {
      if (cancelled.aborted) return;
      logger.warn(
        { queue: context.name, id: this.#host.id },
        'abandoning a step that did not stop: do not call step(), sleep() or waitFor() inside a step',
      );
      this.#closed = true;
      this.#host.suspend([]);
      this.#finish();
    });
  }

  #finish(): void {
    for (const { locks } of this.#parked)
      for (const lock of locks) lock.abandon(() => this.#resume());
    this.#parked.clear();
    this.#onIdle?.();
  }

  /** Asks for another run if the handler turns out to have been suspended too early. */
  #resume(): void {
    if (this.#idleSinceMs === undefined) return;
    const { core, policy } = this.#host.context;
    const neededMs = core.clock.monotonicMs() - this.#idleSinceMs + lingerMarginMs;
    const wantedMs = Math.min(2 * neededMs, lingerShareMax * policy.visibilityMs);
    this.#idleSinceMs = undefined;
    this.#host.resume(wireDuration(Math.max(neededMs, wantedMs)));
  }
}

/** Fails the item for good, because a retry would repeat the step's side effect and fail again. */
function resultText({ name }: StepRef, value: unknown): string {
  try {
    return jsonText(value);
  } catch (cause) {
    const text = `the result of step "${name}" is not JSON: return only the fields that you need (${Object(cause).message})`;
    throw new QuorateError('step-limit', text, { cause });
  }
}

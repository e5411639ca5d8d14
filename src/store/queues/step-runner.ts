/**
 * Durable steps during one attempt. A recorded step returns its stored result. A sleep or wait that has
 * not ended returns a promise that never settles, so suspending triggers no `catch` or `finally`, and
 * the handler's frames are garbage-collected.
 */
import { QuorateError } from '../../base/errors.ts';
import { checkOptions, wrongValue } from '../../base/known-options.ts';
import type { ClaimRef } from '../../primitives/queue/lifecycle.ts';
import {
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
import { hasCode, isRejection } from '../runtime/failures.ts';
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
  /** The store has restarted the visibility timeout. */
  renewed(): void;
  /** The claim turned out to be gone. */
  lose(reason: unknown): void;
  /** The handler can do nothing more in this attempt. Without pending steps it was interrupted. */
  suspend(pending: readonly StepRef[]): void;
}

const keyOf = ({ kind, name, occurrence }: StepRef): string => `${kind}/${occurrence}/${name}`;
const never = <T>(): Promise<T> => new Promise(() => {});

export class StepRunner {
  readonly #host: StepHost;
  readonly #recorded: Map<string, Step>;
  readonly #occurrences = new Map<string, number>();
  /** The names of steps that have not returned yet. */
  readonly #names = new Set<string>();
  readonly #pending: StepRef[] = [];
  #replaying: { readonly step: Step; resolve(): void }[] = [];
  #count: number;
  #active = 0;
  #interrupted = false;
  #closed = false;
  #onIdle: (() => void) | undefined;

  constructor(host: StepHost, recorded: readonly Step[]) {
    this.#host = host;
    this.#recorded = new Map(recorded.map((step) => [keyOf(step), step]));
    this.#count = recorded.length;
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

  /** Starts no more steps, and resolves when the running ones are recorded or have failed. */
  close(): Promise<void> {
    this.#closed = true;
    return new Promise((resolve) => {
      if (this.#active === 0) resolve();
      else this.#onIdle = resolve;
    });
  }

  async #perform(
    kind: StepRef['kind'],
    name: string,
    start: (ref: StepRef) => Promise<Step | undefined>,
  ): Promise<unknown> {
    const counter = `${kind}/${escaped(name)}`;
    if (this.#closed) return never();
    if (!this.#host.context.core.executor.cluster.isNative) throw nativeRequired('durable steps');
    const ref = { kind, name, occurrence: this.#occurrences.get(counter) ?? 0 };
    this.#occurrences.set(counter, ref.occurrence + 1);
    let step = this.#recorded.get(keyOf(ref));
    if (step === undefined && ++this.#count > stepsMax) {
      throw new QuorateError(
        'step-limit',
        `step "${name}" exceeds the maximum of ${stepsMax} steps in one item: continue in a new item`,
      );
    }
    this.#active++;
    try {
      if (step?.order !== undefined) await this.#replay(step);
      // Throwing here would run the handler's compensation code for a mere shutdown.
      else step = this.#host.aborted ? undefined : await start(ref);
      if (step === undefined) this.#interrupted = true;
      else if (step.order === undefined) this.#pending.push(ref);
    } finally {
      if (--this.#active === 0) this.#idle();
    }
    if (step?.order === undefined) return never();
    return step.result === undefined ? undefined : JSON.parse(step.result);
  }

  async #execute(ref: StepRef, work: (step: StepRun) => unknown): Promise<Step | undefined> {
    const host = this.#host;
    const { core } = host.context;
    const buffer = new WriteBuffer(core);
    const startedMs = core.clock.monotonicMs();
    let value: unknown;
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
    }
    const result = value === undefined ? undefined : jsonText(value);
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
    const { context, claim, id } = this.#host;
    const { core, queue, name } = context;
    const args = { queue, claim, step, durationMs, result, changes: writes?.changes };
    const task = {
      action: 'record a step',
      fields: { queue: name, id, step: step.name },
      isFinal: isRejection,
    };
    try {
      const { value } = await core.client.supervise(task, () =>
        core.executor.run(recordStep, args, {}, writes?.blobs),
      );
      this.#host.renewed();
      return value;
    } catch (error) {
      if (!hasCode(error, 'lock-lost') && !hasCode(error, 'closing')) throw error;
      this.#host.lose(error);
      return undefined;
    }
  }

  /** Returns recorded steps one per turn, in the order in which they ended, so races keep their winner. */
  #replay(step: Step): Promise<void> {
    return new Promise((resolve) => {
      if (this.#replaying.push({ step, resolve }) === 1) this.#replayNext();
    });
  }

  #replayNext(): void {
    this.#host.context.core.clock.endOfTurn(() => {
      this.#replaying
        .sort((a, b) => b.step.order! - a.step.order!)
        .pop()!
        .resolve();
      if (this.#replaying.length > 0) this.#replayNext();
    });
  }

  #idle(): void {
    this.#onIdle?.();
    if (this.#pending.length === 0 && !this.#interrupted) return;
    // The handler gets the rest of this turn to start another step or to return.
    this.#host.context.core.clock.endOfTurn(() => {
      if (this.#active > 0 || this.#closed) return;
      this.#closed = true;
      this.#host.suspend(this.#interrupted ? [] : this.#pending);
    });
  }
}

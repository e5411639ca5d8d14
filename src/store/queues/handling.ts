/** One call of a queue's handler. It belongs to one attempt, unless its run stays in memory between them. */

import { countOfWire } from '../../base/check-number.ts';
import { QuorateError } from '../../base/errors.ts';
import { shortLived } from '../../base/short-lived.ts';
import { warnOnce } from '../../base/warnings.ts';
import { type ByteString, toText } from '../../primitives/byte-string.ts';
import { resultLengthMax } from '../../primitives/queue/item-texts.ts';
import { queuePrefix } from '../../primitives/record-keys.ts';
import { nameOfWire } from '../backends/key-layout.ts';
import { type HeldItem, originOf, runIdOf } from '../items/held-item.ts';
import type { ItemRun } from '../items/item-run.ts';
import { jobWork } from '../items/job-work.ts';
import { postponeMsOf } from '../items/pause-times.ts';
import { OutputWriter } from '../output/output-writer.ts';
import { handlerContext } from '../runtime/handler-context.ts';
import { HandlerSignal, withSignal } from '../runtime/handler-signal.ts';
import type { Work } from '../runtime/work.ts';
import { checkedJsonText } from '../values/formats.ts';
import { mistakeError } from '../workflows/mistakes.ts';
import { warnAbout } from '../workflows/misuse.ts';
import { addCalls } from '../workflows/run-calls.ts';
import type { StepHost } from '../workflows/step-host.ts';
import { StepRunner } from '../workflows/step-runner.ts';
import { WriteBuffer } from '../writes/write-buffer.ts';
import type { AttemptInfo } from './work-options.ts';

/** Stored in place of a result that is too large or not JSON. */
export const resultNotKept = '';

/** Undefined would claim that the item has no group. Not enumerable, so that `run` can still be logged. */
const unknownGroup: PropertyDescriptor = {
  enumerable: false,
  get(): never {
    throw new QuorateError(
      'native-store-required',
      'run.group is unknown, because a member of release 0.9 served this item: upgrade every member before you use it',
    );
  },
};

export class Handling<Host extends StepHost & Pick<ItemRun, 'progress'>> {
  host: Host;
  readonly signal: HandlerSignal;
  readonly writes: WriteBuffer;
  /** That of `run.output`, which stays empty in a workflow. */
  writer: OutputWriter;
  readonly work: Work;
  /** Created by the first durable call, or for an item that has steps. */
  steps: StepRunner | undefined;
  postponeMs: number | undefined;
  /** The decoded payload. */
  value: unknown;
  #hasReturned = false;
  #run: { attempt: number; fencingToken: number } | undefined;

  constructor(host: Host) {
    this.host = host;
    this.signal = new HandlerSignal(host.context.core.clock);
    this.writer = new OutputWriter(host);
    this.work = jobWork(host, () => this.host.undecided);
    this.writes = new WriteBuffer(host.context.core, 2);
    this.writes.origin = shortLived(() =>
      originOf(this.host, `writes/${this.steps?.context.branch.path ?? ''}`),
    );
  }

  get info(): AttemptInfo {
    const { id, attempt, details } = this.host;
    return { id, name: details.name, value: this.value, attempt };
  }

  runner(): StepRunner {
    if (this.#hasReturned && this.#needsEveryCall) warnAbout(this.host.context, 'lateCall');
    if (this.steps !== undefined) return this.steps;
    const steps = new StepRunner(this.host);
    this.writes.onWrite = shortLived(() => {
      if (!steps.callbacks.isInside(steps.context.step)) return;
      const error = mistakeError(this.host.context, 'runWritesInStep', 'used run.writes');
      steps.reject(error);
      // The step must not be recorded as done.
      throw error;
    });
    this.steps = steps;
    return steps;
  }

  /** The item's documented key. */
  get key(): ByteString {
    return `${queuePrefix}${this.host.context.queue}/waiting/${this.host.claim.id}`;
  }

  call(handler: (value: unknown, run: ItemRun) => unknown): unknown {
    const context = { work: this.work, signals: [this.signal] };
    return handlerContext.enter(context, () => handler(this.value, this.#createRun()));
  }

  #createRun(): ItemRun {
    const { attempt, claim, context, details } = this.host;
    const { clock, executor } = context.core;
    // The response to the claim has just updated the cluster time.
    const offsetMs = clock.wallMs() - executor.cluster.nowMs;
    const run = {
      id: runIdOf(this.host),
      name: details.name,
      tenant: details.tenant && nameOfWire(details.tenant),
      group: details.group && nameOfWire(details.group),
      attempt,
      attemptsMax: countOfWire(details.attemptsMax ?? context.policy.attempts),
      pushedAt: details.pushedMs === undefined ? undefined : new Date(details.pushedMs + offsetMs),
      key: toText(claim.key ?? this.key),
      fencingToken: claim.token,
      writes: this.writes.root(),
      finish: this.signal.finish,
      progress: (value: unknown) => this.host.progress(value),
      postpone: (delayMs: number) => {
        const postponeMs = postponeMsOf(delayMs);
        this.#checkPostpone();
        const step = this.steps?.context.step;
        this.steps?.callbacks.postpone(step, postponeMs);
        if (step === undefined) this.postponeMs = postponeMs;
      },
    };
    if (context.workflow === undefined)
      Object.assign(run, { output: { write: (value: unknown) => this.#write(value) } });
    if (details.group === null) Object.defineProperty(run, 'group', unknownGroup);
    addCalls(run, context, () => this.runner());
    this.#run = run;
    return withSignal(run, this.signal) as ItemRun;
  }

  /** The async context cannot show which step calls it, because limiters and pools mix that up. */
  #checkPostpone(): void {
    const { steps } = this;
    if (!steps?.callbacks.isBusy || steps.records.isFromOldRun) return;
    const text =
      "run.postpone() was called while a step was running: use the step's own, as in run.step(name, ({ postpone }) => postpone(delayMs))";
    throw new QuorateError('invalid-config', text);
  }

  #write(value: unknown): Promise<void> {
    const { steps } = this;
    if (steps?.callbacks.isInside(steps.context.step)) {
      const text =
        "run.output was used inside a step, so a replay would lose these chunks: use the step's own output";
      const error = new QuorateError('invalid-config', text);
      steps.reject(error);
      throw error;
    }
    steps?.state.continued();
    steps?.callbacks.wentOn(steps.root);
    return this.writer.write(value);
  }

  /** Call it when the handler has returned. Returns the error to fail with, if it has left work behind. */
  returned(): QuorateError | undefined {
    this.#hasReturned = true;
    const { context, details } = this.host;
    const call = this.#needsEveryCall ? this.steps?.unfinishedWork() : undefined;
    if (call === undefined) return undefined;
    const error = mistakeError(context, 'unawaitedCall', `returned before "${call.ref.name}"`);
    if (details.isChecked) return error;
    // Release 0.8 let a handler leave any call.
    warnOnce(error.message, context.core.logger);
    return undefined;
  }

  /** The losers of a native race cannot always be told from forgotten calls. */
  get #needsEveryCall(): boolean {
    return this.host.context.workflow !== undefined && !this.steps?.rules.hasRaced;
  }

  moveTo(host: Host): void {
    this.host = host;
    this.writer = new OutputWriter(host);
    Object.assign(this.#run!, { attempt: host.attempt, fencingToken: host.claim.token });
  }
}

/** Handlers often return something by accident, so an unusable result does not fail the item. */
export function resultOf(item: HeldItem, value: unknown): string | undefined {
  if (value === undefined) return undefined;
  try {
    const result = checkedJsonText(value);
    return result.length <= resultLengthMax ? result : resultNotKept;
  } catch (err) {
    item.context.core.logger.debug(
      { ...item.logFields, err },
      'the result of a queue item is not JSON',
    );
    return resultNotKept;
  }
}

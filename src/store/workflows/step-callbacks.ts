/** Runs the callbacks of steps, with their signals and timeouts. */

import { QuorateError } from '../../base/errors.ts';
import { shortLived } from '../../base/short-lived.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import { after } from '../../ports/sleep.ts';
import { keyOf, type StepRef } from '../../primitives/workflow/step-record.ts';
import { escaped } from '../backends/key-layout.ts';
import { runIdOf } from '../items/held-item.ts';
import type { StepRun } from '../items/item-run.ts';
import { postponeMsOf } from '../items/pause-times.ts';
import type { OutputWriter } from '../output/output-writer.ts';
import { handlerContext } from '../runtime/handler-context.ts';
import { type HandlerSignal, withSignal } from '../runtime/handler-signal.ts';
import type { WriteBuffer } from '../writes/write-buffer.ts';
import type { Branch, Call } from './branch.ts';
import type { CallContext } from './call-context.ts';
import { mistakeError } from './mistakes.ts';
import { warnAbout } from './misuse.ts';
import type { HostLink } from './step-host.ts';
import type { StepPolicy } from './step-policy.ts';
import type { StepRecords } from './step-records.ts';

export type StepWork = (step: StepRun) => unknown;

/** One attempt of a step. */
export interface Attempt {
  readonly call: Call;
  readonly number: number;
  readonly buffer: WriteBuffer;
  readonly writer: OutputWriter;
  readonly signal: HandlerSignal;
  /** Absent on a plain queue. */
  readonly policy: StepPolicy | undefined;
  /** Set by `postpone()`. */
  postponeMs?: number;
  /** That may have been meant for another step. */
  isDoubtful?: boolean;
  /** Why the run stopped waiting for the callback, if it did. */
  cutOff?: 'timeout' | 'dismissed';
  /** An interruption has voided what the callback returned. */
  isVoid?: boolean;
  /** Its signal fired while it ran, so it may have had its effect even if it rejects. */
  wasAborted?: boolean;
}

interface Running {
  readonly attempt: Attempt;
  /** Counts the starts of a run's callbacks. */
  readonly number: number;
  stop(why: 'timeout' | 'dismissed', reason: unknown): void;
}

interface CallbackEvents {
  onStart(): void;
  onMistake(error: QuorateError): void;
}

const resolved = Promise.resolve();

export class StepCallbacks {
  readonly #link: HostLink;
  readonly #records: StepRecords;
  readonly #events: CallbackEvents;
  /** The `number` of the latest callback, and of the latest whose caller has yielded, so that a limiter can be running its task. */
  #started = 0;
  #yielded = 0;
  #progressMs = Number.NEGATIVE_INFINITY;
  /** `#started` at the last two calls of {@link StepCallbacks.checkSlow}. */
  #checked = 0;
  #checkedBefore = 0;
  /** The latest `run.postpone()` that any step up to this `number` may have called. */
  #stray: { readonly number: number; readonly delayMs: number } | undefined;
  /** The running steps in whose context it was called, with the latest `number` by then. */
  readonly #postponing = new Map<Running, number>();
  readonly #running = new Map<Call, Running>();
  /** Includes the signals of ended steps, which may have opened something that outlives them. */
  readonly #signals: HandlerSignal[] = [];

  constructor(link: HostLink, records: StepRecords, events: CallbackEvents) {
    this.#records = records;
    this.#link = link;
    this.#events = events;
  }

  get isBusy(): boolean {
    return this.#running.size > 0;
  }

  isRunning(call: Call): boolean {
    return this.#running.has(call);
  }

  /**
   * Call it at intervals. `slow` lists the running steps without a record, if one of them has just lasted
   * a whole interval. `hasNew` says whether one may have by the next call.
   */
  checkSlow(): { slow: StepRef[]; hasNew: boolean } {
    const [before, checked] = [this.#checkedBefore, this.#checked];
    [this.#checkedBefore, this.#checked] = [checked, this.#started];
    const running = [...this.#running].filter(([{ key }]) => !this.#records.get(key));
    const isDue = running.some(([, { number }]) => number > before && number <= checked);
    return {
      slow: isDue ? running.map(([{ ref }]) => ref) : [],
      hasNew: running.some(([, { number }]) => number > checked),
    };
  }

  /** Whether a caller's context is that of a running step which is still needed. One that has ended may have lent it. */
  isInside(step: CallContext['step']): boolean {
    const attempt = step && this.#running.get(step.call)?.attempt;
    return attempt !== undefined && attempt === step && !attempt.wasAborted;
  }

  /** Called when the run's signal has fired. */
  interrupt(): void {
    const { reason, interruption } = this.#link.host.signal;
    for (const signal of this.#signals) signal.abort(() => reason, interruption);
  }

  /** Fires the signal of a step whose branch has lost. Its outcome is still awaited. */
  signalLoss(call: Call): void {
    const text = `step "${call.ref.name}" is no longer needed, because its branch lost a race`;
    const running = this.#running.get(call);
    if (running === undefined) return;
    running.attempt.wasAborted = true;
    running.attempt.writer.giveUp();
    running.attempt.signal.abort(() => new QuorateError('aborted', text));
  }

  /** Aborts running steps, by default all, and ignores their outcome. */
  dismiss(why: string, calls: Iterable<Call> = this.#running.keys()): void {
    for (const call of calls)
      this.#running.get(call)?.stop('dismissed', new QuorateError('aborted', why));
  }

  /** For `run.postpone()`. Unless the async context is that of a running step, any of them may have called it. */
  postpone(caller: CallContext['step'], delayMs: number): void {
    const { context } = this.#link.host;
    const own = caller && this.#running.get(caller.call);
    if (own === undefined || own.attempt !== caller) {
      const number = caller === undefined ? this.#yielded : this.#started;
      this.#stray = { number: Math.max(number, this.#stray?.number ?? 0), delayMs };
      return;
    }
    own.attempt.postponeMs = delayMs;
    if (own.number > this.#yielded || this.#running.size === 1) return;
    this.#postponing.set(own, this.#started);
    context.core.clock.endOfTurn(() => {
      if (this.#postponing.has(own)) warnAbout(context, 'strayPostpone');
    });
  }

  /**
   * A step that postpones itself ends there. If it outlasts one that was running at the time, a limiter
   * may have lent its context to that one. Steps that end later are trusted, or one that only cleans up
   * after each 429 would make its siblings repeat forever.
   */
  #checkBystander({ attempt, number }: Running): void {
    for (const [lender, started] of this.#postponing) {
      if (attempt.postponeMs !== undefined) return;
      if (number > started) continue;
      lender.attempt.isDoubtful = true;
      this.#doubt(attempt, lender.attempt.postponeMs!);
    }
  }

  #doubt(attempt: Attempt, delayMs: number): void {
    attempt.postponeMs ??= delayMs;
    attempt.isDoubtful = true;
    warnAbout(this.#link.host.context, 'strayPostpone');
  }

  readonly #onYield = (): void => {
    this.#yielded = this.#started;
  };

  /** A branch has gone on, so it has caught the failures that it got, and their output is void. */
  wentOn(branch: Branch): void {
    const thrown = this.#link.host.output?.thrown;
    if (thrown === undefined) return;
    for (const writer of thrown) if ((writer.call as Call).branch.isWithin(branch)) writer.giveUp();
  }

  /** A stream calls it many times a second, so each step's timer moves only when it fires too early. */
  progressed(): void {
    this.#progressMs = this.#link.host.context.core.clock.monotonicMs();
  }

  /** Settles with the callback, or earlier if it times out or is dismissed. */
  run(attempt: Attempt, work: StepWork): Promise<unknown> {
    const { host } = this.#link;
    const { clock, client } = host.context.core;
    const { call, policy, buffer, writer, signal } = attempt;
    this.#signals.push(signal);
    return new Promise((resolve, reject) => {
      let cancelTimeout: Cancel | undefined;
      const endIo = client.backend.expectIo(attempt, policy?.timeoutMs ?? host.policy.visibilityMs);
      const settle = (settler: (outcome: unknown) => void, outcome: unknown): void => {
        cancelTimeout?.();
        endIo?.();
        writer.close(attempt.cutOff === undefined);
        attempt.isVoid ??= settler === resolve && host.aborted && signal.voidedBy() !== undefined;
        signal.end();
        // The writes of any other attempt are dropped anyway.
        const isKept = settler === resolve && !attempt.isVoid && attempt.postponeMs === undefined;
        if (isKept && attempt.cutOff === undefined)
          buffer.onWrite = shortLived(() =>
            this.#events.onMistake(
              mistakeError(
                host.context,
                'lateStepWrites',
                `used the writes of step "${call.ref.name}"`,
              ),
            ),
          );
        if (this.#running.get(call) === running) this.#running.delete(call);
        this.#postponing.delete(running);
        if (this.#stray && running.number <= this.#stray.number)
          this.#doubt(attempt, this.#stray.delayMs);
        if (this.#postponing.size === 0 || settler === reject) return settler(outcome);
        clock.endOfTurn(() => {
          this.#checkBystander(running);
          settler(outcome);
        });
      };
      const running: Running = {
        attempt,
        number: ++this.#started,
        stop: (why, reason) => {
          attempt.cutOff = why;
          settle(reject, reason);
          signal.abort(() => reason);
        },
      };
      this.#running.set(call, running);
      if (running.number === this.#yielded + 1) void resolved.then(this.#onYield);
      if (policy !== undefined) {
        const onTimer = (): void => {
          const leftMs = this.#progressMs + policy.timeoutMs - clock.monotonicMs();
          const text = `step "${call.ref.name}" did not finish within ${policy.timeoutMs} ms: raise its timeoutMs`;
          if (policy.isRenewable && leftMs > 0) cancelTimeout = after(clock, leftMs, onTimer);
          else running.stop('timeout', new QuorateError('timeout', text));
        };
        cancelTimeout = after(clock, policy.timeoutMs, onTimer);
        host.keepClaim();
      }
      host.stepStarted();
      this.#events.onStart();
      try {
        const postpone = (delayMs: number): void => {
          attempt.postponeMs = postponeMsOf(delayMs);
        };
        const given = {
          id: this.idOf(call.ref),
          postpone,
          finish: signal.finish,
          attempt: attempt.number,
          writes: buffer.root(),
          output: { write: (value: unknown) => writer.write(value) },
        };
        const signals = signal.nest(host.signal);
        const context = { work: host.work, call: { branch: call.branch, step: attempt }, signals };
        const outcome = handlerContext.extend(context, () => work(withSignal(given, signal)));
        Promise.resolve(outcome).then(
          (value) => settle(resolve, value),
          (error: unknown) => settle(reject, error),
        );
      } catch (error) {
        settle(reject, error);
      }
    });
  }

  /** A step's idempotency key. */
  idOf(ref: StepRef): string {
    const { name, occurrence, branch } = ref;
    const renewal = this.#records.keys?.steps[keyOf(ref)]?.renewal;
    const { host } = this.#link;
    const { generation } = host.details;
    host.work.stepPrefix ??= `${escaped(host.context.name)}/${escaped(runIdOf(host))}/${generation ? `${generation}/` : ''}`;
    return `${host.work.stepPrefix}${branch === undefined ? '' : `${branch}/`}${escaped(name)}/${occurrence}${renewal === undefined ? '' : `~${renewal}`}`;
  }
}

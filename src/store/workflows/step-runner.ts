/**
 * Durable steps during one attempt. A recorded step returns its stored result. A call that has to wait
 * returns a promise that never settles, so suspending triggers no `catch` or `finally`, and the
 * handler's frames are garbage-collected.
 */

import { CancelController } from '../../base/cancel-signal.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { Step, StepRef } from '../../primitives/queue/journal.ts';
import { nativeRequired } from '../../primitives/view.ts';
import { wireDuration } from '../check-number.ts';
import type { PushTarget } from '../keys/write-buffer.ts';
import type { ItemOptions } from '../queues/options.ts';
import { sleepMsOf, timeMsOf, waitMsOf } from '../queues/pause-times.ts';
import { after } from '../runtime/deadline.ts';
import { lockScopes } from '../runtime/lock-scopes.ts';
import { type FatalCall, isFatal } from './fatal-errors.ts';
import { afterNestedGrace } from './nested-steps.ts';
import { type Contender, RaceTracker, track } from './race-tracker.ts';
import { reviveFailure } from './recorded-failure.ts';
import { prepareInvoke, prepareStep, suggestWorkflow, warnAboutLock } from './step-arguments.ts';
import {
  type Answer,
  type StepCall,
  StepCalls,
  type StepHost,
  type StepWork,
} from './step-calls.ts';
import { StepFailures } from './step-failures.ts';
import { type CallKind, StepNames } from './step-names.ts';
import type { StepOptions } from './step-policy.ts';
import { StepRecords } from './step-records.ts';
import { causeToStop, mustStop } from './unneeded-steps.ts';

const lingerMarginMs = 50;
/** The longest that an idle handler keeps its slot, as a fraction of the visibility timeout. */
const lingerShareMax = 0.8;
/** How long an idle handler gets to make its next call before its held steps go on after all. */
const holdIdleMsMax = 5_000;

export class StepRunner {
  readonly calls: StepCalls;
  readonly records: StepRecords;
  readonly failures = new StepFailures();
  readonly #host: StepHost;
  readonly #races = new RaceTracker((contender) => this.#release(this.#open.get(contender)));
  readonly #names: StepNames;
  #fatal: FatalCall | undefined;
  #hasHandedOver = false;
  /** The calls that have no outcome yet. */
  readonly #open = new Map<Contender, StepCall>();
  /** The open calls that are parked: waiting for a timer, event or child, or interrupted. */
  readonly #parked = new Set<StepCall>();
  /** The open steps that start no attempt until the handler awaits them again. */
  readonly #held = new Set<StepCall>();
  readonly #returning: { readonly step: Step; readonly call: StepCall }[] = [];
  readonly #finished = new CancelController();
  /** The `order` of the latest failure after which the handler made another call. */
  #caught = 0;
  /** The number of calls in progress: not returned, and not waiting for a timer, event or child. */
  #active = 0;
  #lastOrder = 0;
  /** Whether other calls were open when the last one returned, as in a race. */
  #overlapped = false;
  #cancelTimer: Cancel | undefined;
  /** When the handler became idle. Set once the item has been suspended. */
  #idleSinceMs: number | undefined;
  #interrupted = false;
  #closed = false;
  #onIdle: (() => void) | undefined;

  constructor(host: StepHost) {
    this.#host = host;
    this.calls = new StepCalls(host, () => this.#listen());
    this.records = new StepRecords(host, this.calls);
    this.#names = new StepNames(this.#races, this.records);
  }

  step(name: string, work: StepWork, options?: StepOptions): Promise<unknown> {
    const prepare = () => prepareStep(this.#host, this.calls, { work, options }, this.records);
    return this.#perform('step', name, prepare);
  }

  sleep(name: string, durationMs: number): Promise<unknown> {
    return this.#pause('sleep', name, () => sleepMsOf(durationMs));
  }

  sleepUntil(name: string, date: Date | string | number): Promise<unknown> {
    const { clock } = this.#host.context.core;
    return this.#pause('date', name, () => sleepMsOf(timeMsOf(date) - clock.wallMs()));
  }

  waitFor(name: string, options: { readonly timeoutMs?: number } = {}): Promise<unknown> {
    return this.#pause('wait', name, () => waitMsOf(options, this.#host.context.core.isStrict));
  }

  invoke(
    name: string,
    queue: PushTarget<unknown>,
    value: unknown,
    options: ItemOptions = {},
  ): Promise<unknown> {
    const prepare = () => prepareInvoke(this.calls, queue, value, options);
    return this.#perform('child', name, prepare);
  }

  /** Before a workflow fails, ends the steps and children that a retry would not wait for either. */
  async stopUnneeded(error: unknown): Promise<void> {
    const thrownAt = this.failures.throwerOf(error)?.order;
    const stopping = [...this.#open.values()].map((call) => {
      const cause = causeToStop(call, error, thrownAt, this.#caught);
      return cause === undefined ? undefined : this.calls.stop(call.subject, cause);
    });
    await Promise.all(stopping);
  }

  /**
   * The handler has settled. Resolves when no step is running: those of a handler that returned are
   * aborted, and those of one that threw may finish, so that the next attempt need not repeat them.
   * The loser of a race does not delay a final failure.
   */
  close(outcome: 'returned' | 'threw' | 'failed'): Promise<void> {
    // If the handler ended after a suspension and a race was open, it was suspended too early: run
    // it again. Without a race, a timeout or signal around the whole handler ended it.
    if (this.#overlapped) this.#resume();
    this.#closed = true;
    if (outcome === 'returned') this.calls.abandon();
    if (outcome === 'failed') this.calls.dismiss(this.#losers());
    return new Promise((resolve) => {
      this.#onIdle = resolve;
      this.#check();
    });
  }

  /** Called when the run's signal has fired. */
  interrupt(): void {
    this.calls.interrupt();
    this.#interrupted ||= this.records.lingerMs > 0;
    this.#check();
  }

  progressed(): void {
    this.calls.progressed();
    if (this.#active > 0 && !this.#host.aborted) this.#check();
  }

  /** @param prepare validates the call's arguments */
  #perform(kind: CallKind, name: string, prepare: () => StepCall['start']): Promise<unknown> {
    const host = this.#host;
    const locks = lockScopes.enclosing(host.scopesBefore);
    let contender: Contender;
    let start: StepCall['start'];
    try {
      start = prepare();
      if (!host.context.core.executor.cluster.isNative) throw nativeRequired('durable steps');
      contender = this.#names.begin(kind, name);
    } catch (error) {
      if (!host.context.isWorkflow) return Promise.reject(error);
      this.#resume();
      this.#halt({ error, locks });
      this.#check();
      return new Promise(() => {});
    }
    if (this.failures.thrown.size > 0 && !host.context.isWorkflow && !this.#closed)
      suggestWorkflow(
        host,
        'went on after a step threw. That step is not recorded, and runs again on resume',
      );
    this.#resume();
    this.#cancelTimer?.();
    this.#active++;
    if (kind === 'sleep' || kind === 'wait') this.failures.timers.push(contender);
    const { ref } = contender;
    const { caught } = this.#races;
    if (caught !== undefined && caught > this.#caught && !this.#closed) {
      this.#caught = caught;
      this.#leaveBehind();
    }
    const promise = new Promise((resolve, reject) => {
      const call: StepCall = {
        ref,
        contender,
        subject: { step: ref, caught },
        locks,
        mayBeNested: this.calls.isBusy,
        start,
        resolve,
        reject,
      };
      this.#open.set(contender, call);
      this.records.replay?.begin(ref);
      this.#advance(call);
    });
    // A replayed failure can reject before the handler awaits it. Avoid an unhandled rejection.
    if (host.context.isWorkflow || this.records.get(ref)?.failure) promise.catch(() => {});
    return track(promise, contender);
  }

  /**
   * The handler goes on after catching the failure of a `Promise.all`. Another attempt of its other
   * steps could now undo the compensation.
   */
  #leaveBehind(): void {
    for (const call of this.#open.values()) {
      call.stoppedBy ??= this.#races.rejectedBy(call.contender);
      if (call.stoppedBy !== undefined) this.#release(call);
      if (!this.#parked.has(call) || !mustStop(call, this.records.get(call.ref))) continue;
      this.#unpark(call);
      this.#advance(call);
    }
  }

  #pause(kind: CallKind, name: string, read: () => number | undefined): Promise<unknown> {
    return this.#perform(kind, name, () => {
      const durationMs = read();
      return (call) => this.calls.pause(call, durationMs);
    });
  }

  /** Starts or continues a call, which the caller must already have counted in `#active`. */
  #advance(call: StepCall): void {
    this.#proceed(call).catch((error: unknown) => {
      if (!this.#open.delete(call.contender)) return;
      const { contender, locks } = call;
      if (call.ref.kind === 'step') this.failures.thrown.set(error, contender);
      if (!this.#host.context.isWorkflow || !this.#halt({ error, locks }, contender)) {
        call.reject(error);
        this.#races.end(contender);
      }
      this.#returned(call);
    });
  }

  async #proceed(call: StepCall): Promise<void> {
    let wasClosed = this.#closed;
    if (call.ref.kind !== 'step') {
      // Yield so that the other calls of this tick begin first: they decide which earlier waits
      // this wait replaces. Sleeps yield too, so that they keep their order relative to waits.
      await undefined;
      if (call.ref.kind === 'wait') call.supersedes ??= this.#supersede(call);
      if (!this.#open.has(call.contender)) return;
    }
    const known = this.records.get(call.ref);
    if (known?.order !== undefined && !wasClosed) return this.#deliver(call, known);
    if (known?.superseded) return this.#park(call);
    const pending = call.supersedes?.length ? undefined : this.calls.stillPending(known);
    const startsWork = call.ref.kind === 'step' && pending === undefined;
    if (startsWork && this.records.replay?.isOpen === false) {
      await this.records.replay.pass();
      wasClosed = this.#closed;
    }
    // An interrupted call stays pending. Throwing would run the handler's `catch` blocks for a
    // shutdown.
    const isInterrupted = wasClosed || this.#host.aborted || this.#handsOver(call);
    const mayHold = startsWork && !isInterrupted && this.#host.context.isWorkflow;
    let step: Answer | undefined;
    if (mustStop(call, known) || (startsWork && call.stoppedBy !== undefined))
      step = await this.calls.stop(call.subject, call.stoppedBy!);
    else if (mayHold && this.#races.isUnawaited(call.contender)) return this.#hold(call);
    else if (!isInterrupted) step = pending ?? (await call.start(call));
    if (mustStop(call, step)) step = await this.calls.stop(call.subject, call.stoppedBy!);
    if (!this.#open.has(call.contender)) return;
    this.#interrupted ||= step === undefined && !this.calls.isDismissed(call.ref);
    if (step?.order === undefined) {
      if (step?.kind === 'step') this.records.set(step);
      if (step?.retryAtMs !== undefined && call.locks.length > 0) warnAboutLock(this.#host);
      call.listens = step?.kind === 'wait' || step?.child !== undefined;
      return this.#park(call, step?.dueInMs);
    }
    // Other calls may have ended while this one ran. They return first, as they will in a replay.
    const isNext = step.order <= this.#lastOrder + 1;
    if (this.#parked.size > 0 && !isNext) await this.#catchUp();
    this.#deliver(call, step);
  }

  /**
   * Late in a drain, the next step and all later calls are left to another worker. That must neither
   * release a lock, nor let a deadline that races the step run without it.
   */
  #handsOver({ ref, locks }: StepCall): boolean {
    const isAlone = ref.kind === 'step' && this.#open.size === 1 && locks.length === 0;
    this.#hasHandedOver ||= isAlone && this.#host.isDrainEnding;
    return this.#hasHandedOver;
  }

  #supersede({ contender }: StepCall): number[] {
    const { isWorkflow } = this.#host.context;
    if (!this.records.hasWorkflows) return [];
    return this.#races.supersededBy(contender, isWorkflow).flatMap((earlier) => {
      const call =
        this.#open.get(earlier) ??
        this.#returning.find((each) => each.call.contender === earlier)?.call;
      if (call !== undefined) call.isSuperseded = true;
      return this.records.get(earlier.ref)?.superseded ? [] : earlier.ref.occurrence;
    });
  }

  /**
   * Sets a call aside until it can continue. A local timer wakes it if it becomes due while other
   * calls keep the run from suspending.
   */
  #park(call: StepCall, dueInMs?: number): void {
    this.#parked.add(call);
    this.records.replay?.end(call.ref);
    this.#active--;
    if (dueInMs !== undefined && !this.#closed) {
      call.cancelWake = after(this.#host.context.core.clock, Math.max(1, dueInMs), () => {
        if (this.#closed || this.#host.aborted || call.isSuperseded) return;
        this.#unpark(call);
        this.#advance(call);
      });
    }
    if (call.listens) this.#listen();
    this.#check();
  }

  #unpark(call: StepCall): void {
    if (!this.#parked.delete(call)) return;
    call.cancelWake?.();
    this.#cancelTimer?.();
    this.#active++;
  }

  #hold(call: StepCall): void {
    this.#held.add(call);
    this.#active--;
    this.#check();
  }

  #release(call: StepCall | undefined): void {
    if (call === undefined || !this.#held.delete(call)) return;
    this.#resume();
    this.#cancelTimer?.();
    this.#active++;
    this.#host.context.core.clock.endOfTurn(() => this.#advance(call));
  }

  /** While a step's callback keeps the run from suspending, watches for events and children. */
  #listen(): void {
    if (this.#parked.size === 0) return;
    const isNeeded = (): boolean =>
      this.calls.isBusy &&
      !this.#closed &&
      !this.#host.aborted &&
      [...this.#parked].some(({ listens, isSuperseded }) => listens && !isSuperseded);
    this.records.listen(isNeeded, () => this.#closed || this.#catchUp(), this.#finished);
  }

  /** Reads the journal, and settles the open calls that have ended in the store. */
  async #catchUp(): Promise<void> {
    await this.records.load();
    if (this.#finished.aborted) return;
    for (const call of [...this.#open.values()]) {
      const step = this.records.get(call.ref);
      if (step?.order !== undefined) this.#deliver(call, step);
    }
  }

  /**
   * Settles one call per event-loop turn, in recorded order, so a replayed race has the same
   * winner.
   */
  #deliver(call: StepCall, step: Step): void {
    if (!this.#open.delete(call.contender)) return;
    this.#unpark(call);
    this.#lastOrder = Math.max(this.#lastOrder, step.order!);
    if (this.#returning.push({ step, call }) > 1) return;
    // A new step that ran alone can return at once: there is no other call to order it with.
    if (this.#active === 1 && !this.records.get(step)) this.#returnNext();
    else this.#host.context.core.clock.endOfTurn(() => this.#returnNext());
  }

  #returnNext(): void {
    const { call, step } = this.#returning.sort((a, b) => b.step.order! - a.step.order!).pop()!;
    if (this.#fatal !== undefined) this.#parked.add(call);
    else if (!call.isSuperseded) this.#settle(call, step);
    if (this.#returning.length > 0)
      this.#host.context.core.clock.endOfTurn(() => this.#returnNext());
    this.#returned(call);
  }

  #settle(call: StepCall, step: Step): void {
    const { order = 0, result, failure } = step;
    const { contender, locks } = call;
    contender.order = order;
    this.records.returned(order);
    if (failure === undefined) call.resolve(result === undefined ? undefined : JSON.parse(result));
    else {
      const error = reviveFailure(failure);
      this.failures.thrown.set(error, contender);
      if (isFatal(error, step) && this.#halt({ error, locks }, contender)) return;
      call.reject(error);
    }
    this.#races.end(call.contender, failure === undefined ? undefined : order);
  }

  /** Fails the run once its running steps have ended, unless the handler no longer needs the call. */
  #halt(fatal: { error: unknown; locks: StepCall['locks'] }, call?: Contender): boolean {
    if (call !== undefined && this.#races.outrunBy(call) !== undefined) return false;
    if (this.#fatal !== undefined) this.#fatal.locks.push(...fatal.locks);
    else if (!this.#closed) this.#fatal = { error: fatal.error, locks: [...fatal.locks] };
    this.#closed = true;
    return true;
  }

  #returned({ ref }: StepCall): void {
    this.records.replay?.end(ref);
    this.#overlapped = --this.#active > 0 || this.#parked.size > 0;
    this.#check();
  }

  /** Suspends the run once every remaining call waits for a timer, event or child. */
  #check(): void {
    this.#cancelTimer?.();
    if (this.#active > 0) return this.#host.aborted ? this.#watchNested() : this.#watchLosers();
    if (this.#closed) return this.#finish();
    if ((this.#held.size > 0 && this.#watchHeld()) || this.#parked.size === 0) return;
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
    if (this.#interrupted || this.records.lingerMs === 0) clock.endOfTurn(suspend);
    else this.#cancelTimer = after(clock, this.records.lingerMs, suspend);
  }

  #losers(): StepRef[] {
    return [...this.#open.values()]
      .filter((call) => !this.#parked.has(call) && this.#races.hasLostRace(call.contender))
      .map(({ ref }) => ref);
  }

  /** Aborts hung race losers. A plain queue has no step timeout, so the item would time out. */
  #watchLosers(): void {
    const { isWorkflow, core, policy } = this.#host.context;
    if (isWorkflow || (this.#parked.size === 0 && !this.#closed)) return;
    this.#cancelTimer = after(core.clock, lingerShareMax * policy.visibilityMs, () => {
      const losers = this.#losers();
      if (losers.length === this.#active) this.calls.dismiss(losers);
    });
  }

  /** An idle handler may wait for a held step through a `then` callback, which cannot be observed. */
  #watchHeld(): boolean {
    const calls = [...this.#held].filter(({ contender }) => contender.hasCallback);
    const isIdle = [...this.#parked].every(({ contender }) => this.#races.hasLostRace(contender));
    if (calls.length === 0 || !isIdle || this.#host.aborted) return false;
    const { core, policy } = this.#host.context;
    this.#cancelTimer = after(core.clock, Math.min(holdIdleMsMax, policy.visibilityMs / 2), () => {
      for (const call of calls) {
        call.contender.isShared = true;
        this.#release(call);
      }
    });
    return true;
  }

  #watchNested(): void {
    if (![...this.#parked].some(({ mayBeNested }) => mayBeNested)) return;
    this.#cancelTimer = afterNestedGrace(this.#host, () => {
      this.#closed = true;
      this.#host.suspend([]);
      this.#finish();
    });
  }

  #finish(): void {
    this.#finished.fire(undefined);
    for (const { locks, cancelWake } of this.#parked) {
      cancelWake?.();
      for (const lock of locks) lock.abandon(() => this.#resume());
    }
    for (const lock of this.#fatal?.locks ?? []) lock.abandon(() => {});
    if (this.#fatal !== undefined) this.#host.fail(this.#fatal.error);
    this.#parked.clear();
    this.#onIdle?.();
  }

  /** Requests another run if the handler turns out to have been suspended too early. */
  #resume(): void {
    if (this.#idleSinceMs === undefined) return;
    const { core, policy } = this.#host.context;
    const neededMs = core.clock.monotonicMs() - this.#idleSinceMs + lingerMarginMs;
    const wantedMs = Math.min(2 * neededMs, lingerShareMax * policy.visibilityMs);
    this.#idleSinceMs = undefined;
    this.#host.resume(wireDuration(Math.max(neededMs, wantedMs)));
  }
}

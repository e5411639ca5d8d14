/**
 * One execution of a handler with durable steps. A recorded call returns its stored outcome. A call that
 * has to wait returns a promise that never settles, so suspending triggers no `catch` or `finally`.
 * `CallState` lists the states that a call goes through here.
 */

import { assert } from '../../base/assert.ts';
import { whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { has } from '../../base/prototypes.ts';
import { nativeRequired } from '../../primitives/view.ts';
import { currentLimits } from '../../primitives/workflow/journal.ts';
import { isMarker, keyOf, type Step, type StepRef } from '../../primitives/workflow/step-record.ts';
import { ownCauseOf } from '../backends/calls/failures.ts';
import { reviveFailure } from '../items/recorded-failure.ts';
import { handlerContext } from '../runtime/handler-context.ts';
import { enclosingLocks } from '../runtime/lock-scopes.ts';
import { Branch, type Call, isWorking, type Outcome, recordedAs, releaseLocks } from './branch.ts';
import { type CallContext, currentCall } from './call-context.ts';
import { drive } from './call-driver.ts';
import type { Rest } from './call-moves.ts';
import { CaughtSteps } from './caught-steps.ts';
import { hasResult, recordedResult } from './exact-result.ts';
import { failsRun, isFatal } from './fatal-errors.ts';
import { History } from './history.ts';
import { noteReturn } from './left-calls.ts';
import { MapLists } from './map-lists.ts';
import { CallChecks } from './mistakes.ts';
import { warnAbout } from './misuse.ts';
import { TrackedRules } from './native-promises/tracked-rules.ts';
import { OpenCalls } from './open-calls.ts';
import { OutcomeQueue } from './outcome-queue.ts';
import { PatchCheck } from './patch-check.ts';
import type { PromiseRules } from './promise-rules.ts';
import { ReplayGate } from './replay-gate.ts';
import { RunState } from './run-state.ts';
import { StepCallbacks } from './step-callbacks.ts';
import { StepCalls } from './step-calls.ts';
import { StepCommands } from './step-commands.ts';
import type { HostLink, StepHost } from './step-host.ts';
import { StepRecords } from './step-records.ts';

export interface Plan {
  readonly start: Call['start'];
  /** Takes over the new call, which is then `branching`, instead of starting it. */
  readonly begin?: (call: Call) => void;
}

export class StepRunner {
  readonly link: HostLink;
  readonly root = new Branch();
  readonly open: OpenCalls;
  readonly commands: StepCommands;
  readonly callbacks: StepCallbacks;
  readonly records: StepRecords;
  readonly calls: StepCalls;
  readonly history: History;
  readonly patches: PatchCheck = new PatchCheck(this);
  readonly rules: PromiseRules;
  readonly state: RunState;
  /** The previous run crashed, and this one is still replaying the steps that it had recorded. */
  mayHaveCrashed = false;
  hasCutLoser = false;
  /** The branches of maps that have not returned, and whether they have thrown. */
  readonly unfinishedBranches = new Map<Branch, boolean>();
  readonly mapLists: MapLists;
  readonly caughtSteps: CaughtSteps;
  /** The `order` of each failure that halted the run. */
  readonly fatalOrders: number[] = [];
  readonly #checks: CallChecks;
  readonly #scopesBefore: number;
  readonly #outcomes: OutcomeQueue<Call>;
  /** The values that steps have thrown, each with its call. */
  readonly #thrown = new Map<unknown, Call>();
  /** Set if a workflow has resumed. */
  #gate: ReplayGate | undefined;
  /** The steps that were read while the run was suspended or loading, and so were not delivered. */
  #read: Step[] | undefined;
  #loadedOrder = 0;
  #returned = 0;

  constructor(host: StepHost) {
    const link = { host };
    this.link = link;
    this.open = new OpenCalls(host.context.core.clock);
    this.#checks = new CallChecks(this);
    this.#scopesBefore = host.scopesBefore;
    this.commands = new StepCommands(link);
    this.records = new StepRecords(link, this.commands, (step, isNew) => this.#onRead(step, isNew));
    this.callbacks = new StepCallbacks(link, this.records, {
      onStart: () => this.#listen(),
      onMistake: (error) =>
        this.state.isRunning ? this.reject(error, []) : warnAbout(host.context, 'lateStepWrites'),
    });
    this.mapLists = new MapLists(link, this.commands);
    this.caughtSteps = new CaughtSteps(link, this.commands, this.records);
    this.calls = new StepCalls(this);
    this.history = new History(link, this.records);
    this.rules = new TrackedRules(link, this.open, this.records, (call) => this.#restart(call));
    this.#outcomes = new OutcomeQueue(host.context.core.clock, {
      frontier: () => this.records.frontier,
      catchUp: () => this.#catchUp(),
      deliver: (call) => this.#deliver(call),
    });
    this.state = new RunState(this, {
      patches: this.patches,
      hasTurns: () => this.#outcomes.hasTurns,
      advance: (call) => this.advance(call),
    });
  }

  /** The branch, and the step if any, in whose async context the caller runs. */
  get context(): CallContext {
    const current = currentCall();
    return current?.branch.root === this.root ? current : { branch: this.root };
  }

  get isReplaying(): boolean {
    return this.#gate?.isOpen === false;
  }

  /** The locks that the handler holds around the caller. */
  get locks(): Call['locks'] {
    return enclosingLocks(this.link.host.work, this.#scopesBefore);
  }

  /**
   * Reads the journal at the start of an attempt.
   * @param epoch for a run that stayed in memory, the history that it belongs to
   * @returns the steps that it has read, or undefined if the claim or that history has ended
   */
  async load(epoch?: number): Promise<readonly Step[] | undefined> {
    const read = this.#read ?? [];
    this.#read = read;
    const isLoaded = await this.records.load(epoch);
    this.#read = undefined;
    this.mayHaveCrashed = this.records.header.hasCrashed === true;
    this.history.loaded();
    this.#loadedOrder = this.records.frontier;
    const { workflow, core } = this.link.host.context;
    if (workflow !== undefined) this.#gate = new ReplayGate(core.clock, read, this.commands.nowMs);
    return isLoaded ? read : undefined;
  }

  /** Continues a suspended run with what {@link StepRunner.load} has read since. */
  reopen(read: readonly Step[]): void {
    this.state.reopen();
    const due = this.open.takeDue(this.commands.nowMs);
    for (const { ref } of due) if (ref.kind !== 'step') this.#gate!.hold(ref);
    // A changed page brings all its pending steps, and advancing thousands would block the event loop.
    const changed = read.flatMap((step) => {
      const call = this.open.get(keyOf(step));
      const isSame = step.endedMs === undefined && step.retryAtMs === call?.pending?.retryAtMs;
      return call === undefined || (isSame && call.pending !== undefined) ? [] : call;
    });
    const waiting = [...due, ...changed].filter(({ state }) => state === 'parked');
    for (const { ref } of waiting) this.#gate!.begin(ref);
    for (const call of new Set(waiting)) this.advance(call);
    this.state.check();
  }

  progressed(): void {
    this.callbacks.progressed();
    if (this.state.isActive && !this.link.host.aborted) this.state.check();
  }

  /** A call that the handler must not leave open when it returns. */
  unfinishedWork(): Call | undefined {
    return this.rules.unfinishedWork(this.#returned);
  }

  /** The call of the step that threw this error or its cause, if any. */
  throwerOf(error: unknown): Call | undefined {
    let inner = error;
    for (let depth = 0; depth < 8 && !this.#thrown.has(inner); depth++)
      inner = ownCauseOf(inner) ?? inner;
    return this.#thrown.get(inner);
  }

  /** Makes a call in the current branch. @param prepare validates its arguments */
  perform(kind: keyof typeof recordedAs, name: string, prepare: () => Plan): Promise<unknown> {
    const { context } = this.link.host;
    const { branch, step } = this.context;
    const { locks, rules, state } = this;
    let plan: Plan;
    let ref: StepRef;
    try {
      plan = prepare();
      if (!context.core.executor.cluster.isNative) throw nativeRequired('durable steps');
      if (kind === 'step') rules.checkUnique(branch, name);
      ref = branch.nextRef(recordedAs[kind], name);
      if (!isMarker(ref) && branch.lostAt === undefined) this.#checkRoom(ref);
    } catch (error) {
      if (context.workflow === undefined) return Promise.reject(error);
      if (branch.lostAt === undefined) this.reject(error);
      return new Promise(() => {});
    }
    if (branch.lostAt === undefined && this.#checks.failsRun(ref, step, locks))
      return new Promise(() => {});
    state.continued();
    if (state.isRunning && kind !== 'patch') this.callbacks.wentOn(branch);
    const role = kind === 'step' ? kind : kind === 'sleep' || kind === 'wait' ? 'timer' : 'other';

    const caught = kind === 'patch' ? undefined : rules.noteCaught(branch, state.isRunning);
    let call!: Call;
    const promise = new Promise((resolve, reject) => {
      const [key, isNested, beganAt] = [keyOf(ref), step !== undefined, this.#returned];
      // A later attempt starts from a timer, whose context is that of any other call.
      const start = ref.kind === 'step' ? handlerContext.bind(plan.start) : plan.start;
      const state = 'branching';
      call = {
        ref,
        key,
        branch,
        position: branch.position,
        caught,
        locks,
        isNested,
        beganAt,
        state,
        isDeciding: kind === 'wait' || kind === 'patch',
        start,
        resolve,
        reject,
      };
    });
    this.history.reach(call);
    this.caughtSteps.wentOn(ref);
    this.open.add(call);
    if (branch.isRacing) branch.calls.push(Object.assign(call, { promise }));
    // A replayed failure can reject before the handler awaits it. Avoid an unhandled rejection.
    if (context.workflow !== undefined || this.records.get(call.key)?.failure)
      promise.catch(() => {});
    rules.begin(call, promise, role);
    if (plan.begin === undefined) this.start(call);
    else if (branch.closedAfterLock !== undefined) this.#drop(call);
    else if (state.isRunning) plan.begin(call);
    else this.#park(call);
    if (call.state === 'branching') state.check();
    return promise;
  }

  /** Fails the run for an invalid call, which never returns. */
  reject(error: unknown, locks = this.locks): void {
    this.state.continued();
    this.#halt(error, locks);
    this.state.check();
  }

  /** Starts a call, or replays it. */
  start(call: Call): void {
    this.#gate?.begin(call.ref);
    this.advance(call);
  }

  /** Starts or continues a call. */
  advance(call: Call): void {
    this.open.move(call, 'working');
    this.state.check();
    call.work = drive(this, call).catch((error: unknown) => {
      if (call.state !== 'working') return;
      if (call.branch.lostAt !== undefined && call.ref.kind === 'step') return this.#drop(call);
      if (call.ref.kind === 'step') this.#thrown.set(error, call);
      const isPlain = this.link.host.context.workflow === undefined;
      if (isPlain && call.ref.kind === 'step') this.caughtSteps.add(call, error);
      if (!isPlain && this.#haltFor(call, error)) this.#end(call);
      else this.settle(call, { error }, false);
    });
  }

  /** Resolves once the recorded outcomes have been replayed. */
  whenQuiet(): Promise<unknown> {
    const passed = this.#gate?.pass();
    return new Promise<void>((resolve) => {
      const unlisten = whenFired([this.state.over], () => resolve());
      void Promise.resolve(passed).then(() => {
        unlisten();
        resolve();
      });
    });
  }

  /** Reserves a turn before the next outcome. Returns the function that lets it come. */
  reserveTurn({ ref }: Call, take: () => void): () => void {
    const gate = this.history.isEmpty && this.#gate?.isOpen ? undefined : this.#gate;
    const held = { ...ref };
    gate?.hold(held);
    const onReady = this.#outcomes.reserve(() => {
      take();
      gate?.end(held);
      this.state.check();
    });
    this.state.check();
    return onReady;
  }

  /** Gives the handler a call's outcome. */
  settle(call: Call, outcome: Outcome, isRecorded = true): void {
    assert(call.returnedAt === undefined, 'a call returns only once');
    call.returnedAt = ++this.#returned;
    noteReturn(call, has(outcome, 'error'));
    if (has(outcome, 'value')) call.resolve(outcome.value);
    else call.reject(outcome.error);
    if (has(outcome, 'error')) this.link.host.output?.threw(call);
    if (has(outcome, 'error') && isRecorded && (call.reruns ?? call.ref.branch) !== undefined) {
      const reruns = call.reruns ?? [call.order!];
      call.branch.failures.push({ call, error: outcome.error, reruns });
    }
    this.rules.returned(call, has(outcome, 'error') && isRecorded);
    this.#end(call);
    this.state.returned();
  }

  /**
   * Stops the losers of a race: they start nothing more, and get no further outcome.
   * @returns the calls that are still working, which end by themselves
   */
  close(losers: readonly Branch[], lastLockBefore: number): Call[] {
    const calls: Call[] = [];
    for (const branch of losers.flatMap((loser) => loser.tree())) {
      branch.closedAfterLock = lastLockBefore;
      for (const call of branch.calls) if (call.state !== 'ended') calls.push(call);
    }
    const working = calls.filter(({ state }) => state === 'working');
    for (const call of working) {
      this.callbacks.signalLoss(call);
      this.calls.turns.endWait(call);
      this.open.endWait(call);
    }
    for (const call of calls) if (call.state !== 'working') this.#end(call);
    const release = (): void => {
      for (const call of calls) releaseLocks(call);
    };
    if (working.length === 0) release();
    else void Promise.all(working.map(({ work }) => work)).then(release);
    return working;
  }

  /** Ends the work of a call. @param isFresh the record has just come in response to it */
  rest(call: Call, move: Rest, record?: Step, isFresh = false): void {
    if (move === 'drop') return this.#drop(call);
    assert(call.state === 'working', 'only a working call can come to rest');
    const isPatch = call.ref.kind === 'patch';
    if (move === 'hold') return this.#hold(call);
    if (move === 'enqueue')
      return isPatch ? this.#enqueuePatch(call) : this.#enqueue(call, record!, isFresh);
    if (move === 'interrupt') {
      this.state.interrupt();
      // No later outcome may overtake a patch.
      if (isPatch) this.#stopOutcomes();
      return this.#park(call);
    }
    this.#park(call, record?.endedMs === undefined ? record : undefined);
  }

  #onRead(step: Step, isNew: boolean): void {
    const call = this.open.get(keyOf(step));
    if (isNew && call === undefined) {
      this.history.add(step);
      this.patches.add(step);
    }
    if (!this.state.isRunning) this.#read ??= [];
    this.#read?.push(step);
    if (this.#read !== undefined || step.order === undefined) return;
    if (call !== undefined && call.state !== 'branching' && call.state !== 'queued')
      this.#enqueue(call, step);
  }

  /** @param isFresh the step has just ended, in response to this call */
  #enqueue(call: Call, { order }: Step, isFresh = false): void {
    assert(order !== undefined, 'only a recorded outcome can reach the handler');
    if (order > (call.branch.lostAt ?? order)) return this.#drop(call);
    if (this.#outcomes.isStopped) return this.#park(call);
    this.open.move(call, 'queued');
    // If nothing has returned since the call began, the handler needs no turn to react to that.
    const isAlone = isFresh && this.open.active === 1 && call.beganAt === this.#returned;
    if (isAlone && this.#outcomes.isNext(order)) return this.#deliver(call);
    this.#outcomes.add(order, call);
    this.state.check();
  }

  #enqueuePatch(call: Call): void {
    if (this.#outcomes.isStopped) return this.#park(call);
    this.open.move(call, 'queued');
    call.onRecorded!();
  }

  async #catchUp(): Promise<void> {
    try {
      if (this.state.isRunning && (await this.records.load())) return;
      this.state.interrupt();
    } catch (error) {
      this.state.halt(error, []);
    }
    this.#stopOutcomes();
  }

  #deliver(call: Call): void {
    if (call.state !== 'queued') return;
    const step = this.records.get(call.key)!;
    if (call.isSuperseded || step.order === undefined) return this.#end(call);
    const { order, failure } = step;
    call.order = order;
    call.branch.noteOutcome(step);
    this.mayHaveCrashed &&= order <= this.#loadedOrder;
    this.link.host.keepClaim();
    if (call.outcome !== undefined) return this.settle(call, call.outcome());
    if (hasResult(step)) return this.settle(call, { value: recordedResult(step, failsRun(this)) });
    const error = reviveFailure(failure!);
    this.#thrown.set(error, call);
    this.caughtSteps.replayed(call);
    if (!isFatal(error, step) || !this.#haltFor(call, error)) return this.settle(call, { error });
    this.fatalOrders.push(order);
    this.#end(call);
  }

  /** Fails the run once its running steps have ended, unless the handler no longer needs the call. */
  #haltFor(call: Call, error: unknown): boolean {
    if (this.rules.isOutrun(call)) return false;
    this.#halt(error, call.locks);
    return true;
  }

  #halt(error: unknown, locks: Call['locks']): void {
    if (this.state.halt(error, locks)) this.#stopOutcomes();
  }

  #stopOutcomes(): void {
    this.#outcomes.stop();
    for (const call of this.open.all()) if (call.state === 'queued') this.#park(call);
    this.state.check();
  }

  #checkRoom(ref: StepRef): void {
    const { steps } = currentLimits;
    if (this.records.get(ref) !== undefined || ++this.records.count <= steps) return;
    const text = `step "${ref.name}" exceeds the maximum of ${steps} steps in one item: continue in a new item, as with run.continueAsNew()`;
    throw new QuorateError('step-limit', text);
  }

  #park(call: Call, pending?: Step): void {
    this.open.move(call, 'parked', pending);
    this.#gate?.end(call.ref);
    this.#listen();
    this.state.check();
  }

  #hold(call: Call): void {
    this.open.move(call, 'held');
    this.state.check();
  }

  #restart(call: Call): void {
    if (call.state !== 'held') return this.advance(call);
    this.state.continued();
    this.open.move(call, 'working');
    this.state.check();
    call.work = new Promise((resolve) =>
      this.link.host.context.core.clock.endOfTurn(() => {
        if (call.state === 'working') this.advance(call);
        resolve(call.state === 'working' ? call.work : undefined);
      }),
    );
  }

  /** Ends a working call of a branch that has lost. */
  #drop(call: Call): void {
    if (call.state === 'ended' || call.state === 'queued') return;
    call.onRecorded?.();
    // On a replay the call stays listed, so that its locks are released when the race closes its branch.
    if (call.branch.closedAfterLock === undefined) this.open.move(call, 'branching');
    else this.open.move(call, 'ended');
    if (call.branch.closedAfterLock !== undefined && !call.branch.calls.some(isWorking))
      releaseLocks(call);
    this.#gate?.end(call.ref);
    this.state.check();
  }

  #end(call: Call): void {
    this.open.move(call, 'ended');
    this.#gate?.end(call.ref);
    this.state.check();
  }

  /** While a step's callback or a lock keeps the run from suspending, watches for events and children. */
  #listen(): void {
    if (this.open.listening === 0) return;
    const isNeeded = () => this.state.staysAwake && this.open.listening > 0;
    this.records.listen(isNeeded, this.state.over);
  }
}

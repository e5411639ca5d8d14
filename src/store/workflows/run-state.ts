/** The lifecycle of one execution: when it suspends, hands over, halts or ends. */
import { CancelController } from '../../base/cancel-signal.ts';
import { wireDuration } from '../../base/check-number.ts';
import { shortLived } from '../../base/short-lived.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import { after } from '../../ports/sleep.ts';
import { releasedLimits } from '../../primitives/workflow/journal.ts';
import { isPermanent } from '../items/item-run.ts';
import type { Branch, Call } from './branch.ts';
import type { CaughtSteps } from './caught-steps.ts';
import { warnAbout } from './misuse.ts';
import { afterNestedGrace } from './nested-steps.ts';
import type { OpenCalls } from './open-calls.ts';
import type { PromiseRules } from './promise-rules.ts';
import type { StepCallbacks } from './step-callbacks.ts';
import type { StepCalls } from './step-calls.ts';
import type { StepCommands } from './step-commands.ts';
import type { HostLink, StepHost } from './step-host.ts';
import type { StepRecords } from './step-records.ts';

const lingerMarginMs = 50;
/** The longest that an idle handler keeps its slot, as a fraction of `stallMs`. */
const lingerShareMax = 0.8;
/** Replaying fewer records costs no more than the wake-up itself. */
const keptRecordsMin = 20;

export interface Parts {
  readonly link: HostLink;
  readonly open: OpenCalls;
  readonly commands: StepCommands;
  readonly callbacks: StepCallbacks;
  readonly records: StepRecords;
  readonly calls: StepCalls;
  readonly rules: PromiseRules;
  readonly caughtSteps: CaughtSteps;
}

interface Driver {
  hasTurns(): boolean;
  advance(call: Call): void;
  readonly patches: {
    readonly wouldSleepThrough: boolean;
    readonly lagMs: number;
    putBack(): boolean;
  };
}

type Phase =
  | { readonly name: 'running' }
  /** `isDisturbed`: the handler has gone on since, so it was waiting for something other than its calls. */
  | {
      readonly name: 'suspended';
      readonly host: StepHost;
      readonly idleMs: number;
      isDisturbed: boolean;
    }
  /** It starts nothing more. `onIdle` is called once no call is working. */
  | {
      readonly name: 'closing';
      readonly isHalted: boolean;
      readonly locks: Call['locks'][number][];
      onIdle: () => void;
    }
  | { readonly name: 'ended' };

export class RunState {
  /** Fires when the run stops running or is aborted. */
  over = new CancelController();
  /** The branch that has called `continueAsNew()`. */
  leaving: Branch | undefined;
  /** The maps that have not returned. */
  readonly maps = new Set<Call>();
  /** Set while a suspended run stays in memory: the history that it belongs to. */
  keptEpoch: number | undefined;
  readonly #parts: Parts;
  readonly #driver: Driver;
  #phase: Phase = { name: 'running' };
  /** Set once a call was interrupted: the item is then put back, with this delay, instead of suspended. */
  #releaseMs: number | undefined;
  #hasHandedOver = false;
  #hasSettled = false;
  /** Whether other calls were open when the last one returned, as in a race. */
  #overlapped = false;
  #cancelIdle: Cancel | undefined;
  #wake: { readonly dueMs: number; readonly cancel: Cancel } | undefined;

  constructor(parts: Parts, driver: Driver) {
    this.#parts = parts;
    this.#driver = driver;
  }

  get isRunning(): boolean {
    return this.#phase.name === 'running';
  }

  get mayStart(): boolean {
    return this.isRunning && !this.#host.aborted;
  }

  get isSuspended(): boolean {
    return this.#phase.name === 'suspended';
  }

  get isActive(): boolean {
    return this.#parts.open.active > 0 || this.#driver.hasTurns();
  }

  /** Whether a step's callback or a lock keeps it from suspending. */
  get staysAwake(): boolean {
    return this.mayStart && (this.#parts.callbacks.isBusy || this.#doubtfulLock !== undefined);
  }

  /**
   * A lock around a parked call that may be a request's. Suspending would have to release it, which breaks
   * that request's exclusion, or else leave it held forever if it is the handler's.
   */
  get #doubtfulLock(): Call['locks'][number] | undefined {
    for (const { locks } of this.#parts.open.enclosed)
      for (const lock of locks) if (lock.job === undefined && !lock.hasSettled) return lock;
    return undefined;
  }

  get #host(): StepHost {
    return this.#parts.link.host;
  }

  /**
   * Late in a drain, the next step or patch and all later calls are left to another worker. A step inside a lock
   * still runs, because handing it over would release the lock.
   */
  handsOver({ ref, locks }: Call): boolean {
    const { context, isDrainEnding } = this.#host;
    const isDue = isDrainEnding && context.workflow !== undefined;
    this.#hasHandedOver ||=
      isDue && (ref.kind === 'step' || ref.kind === 'patch') && locks.length === 0;
    return this.#hasHandedOver;
  }

  /** A call cannot go on in this attempt. */
  interrupt(delayMs = 0): void {
    this.#releaseMs = Math.max(this.#releaseMs ?? 0, delayMs);
  }

  /** Called when the run's signal has fired. */
  abort(): void {
    const { callbacks, records } = this.#parts;
    callbacks.interrupt();
    this.forget();
    this.over.fire(undefined);
    if (records.header.lingerMs) this.interrupt();
    this.check();
  }

  /** Called when a call has returned. */
  returned(): void {
    const { open } = this.#parts;
    this.#overlapped = open.active > 0 || open.parked.size > 0;
  }

  /** The handler has done something. If it was suspended, that was too early, so it runs again. */
  continued(): void {
    const phase = this.#phase;
    if (phase.name !== 'suspended' || phase.isDisturbed) return;
    phase.isDisturbed = true;
    this.forget();
    const { core, stallMs } = phase.host.context;
    const neededMs = core.clock.monotonicMs() - phase.idleMs + lingerMarginMs;
    const wantedMs = Math.min(2 * neededMs, lingerShareMax * stallMs);
    warnAbout(phase.host.context, 'ioOutsideStep');
    phase.host.resume(wireDuration(Math.max(neededMs, wantedMs)));
  }

  /**
   * The handler threw after it was suspended. It was suspended too early, and runs again, unless a timeout
   * around the whole handler may have ended it. That must not fail a sleeping run.
   */
  threwLate(err: unknown): void {
    const { context, id } = this.#host;
    if (this.#overlapped || isPermanent(err) || !this.#parts.rules.awaitsCall)
      return this.continued();
    this.forget();
    context.core.logger.warn(
      { queue: context.name, id, err },
      'a handler threw after it was suspended, and runs again when the item wakes: keep its I/O inside steps',
    );
  }

  /** Fails the run, without the handler's `catch`. Returns false if it has already stopped otherwise. */
  halt(error: unknown, locks: Call['locks']): boolean {
    const phase = this.#phase;
    if (phase.name === 'closing' && phase.isHalted) phase.locks.push(...locks);
    else if (phase.name === 'running') this.#close(true, locks, () => this.#host.fail(error));
    else return false;
    return true;
  }

  /** Ends the run as if the handler had returned inside these locks. */
  leave(locks: Call['locks'], onIdle: () => void): void {
    this.#abandon();
    this.#close(false, locks, onIdle);
    this.check();
  }

  /**
   * The handler has settled. Resolves when no step is running: those of a handler that returned are
   * aborted, and those of one that threw may finish, so that the next attempt need not repeat them.
   * The loser of a native race does not delay a final failure.
   */
  settled(outcome: 'returned' | 'threw' | 'failed'): Promise<void> {
    this.#hasSettled = true;
    if (outcome === 'returned') this.#abandon();
    if (outcome === 'failed') this.#dismissLosers(this.#parts.rules.losers());
    return new Promise((resolve) => {
      const phase = this.#phase;
      if (phase.name === 'running') this.#close(false, [], resolve);
      else if (phase.name !== 'closing') resolve();
      else {
        const { onIdle } = phase;
        phase.onIdle = shortLived(() => {
          onIdle();
          resolve();
        });
      }
      this.check();
    });
  }

  /** Lets a suspended run go on, in a new attempt. */
  reopen(): void {
    this.#phase = { name: 'running' };
    this.over = new CancelController();
    this.keptEpoch = undefined;
  }

  /** The run no longer stays in memory. */
  forget(): void {
    this.keptEpoch = undefined;
  }

  /** Call it after every change. It suspends the run once all calls wait for a timer, event or child. */
  check(): void {
    const { open, rules, records } = this.#parts;
    const phase = this.#phase;
    this.#cancelIdle?.();
    this.#cancelIdle = undefined;
    if (this.mayStart) this.#watchTimers();
    if (this.isActive) {
      this.#cancelIdle = this.#host.aborted ? this.#watchNested() : this.#watchLosers();
      return;
    }
    if (phase.name !== 'running') return this.#finish();
    if (open.held.size > 0) this.#cancelIdle = rules.watchHeld();
    if (this.#cancelIdle !== undefined || open.parked.size === 0) return;
    const lock = this.mayStart && this.#releaseMs === undefined ? this.#doubtfulLock : undefined;
    if (lock !== undefined) return void lock.settled.then(() => this.isRunning && this.check());
    const { clock } = this.#host.context.core;
    const idleMs = clock.monotonicMs();
    const { patches } = this.#driver;
    const lagMs = patches.wouldSleepThrough ? patches.lagMs : 0;
    const lingerMs =
      this.#releaseMs === undefined ? Math.max(lagMs, records.header.lingerMs ?? 0) : 0;
    // The handler gets at least the rest of this turn to start another step or to return.
    if (lingerMs > 0) this.#cancelIdle = after(clock, lingerMs, () => this.#suspend(idleMs));
    else {
      let isWanted = true;
      this.#cancelIdle = shortLived(() => {
        isWanted = false;
      });
      clock.endOfTurn(() => isWanted && this.#suspend(idleMs));
    }
  }

  #suspend(idleMs: number): void {
    const { open, records } = this.#parts;
    const host = this.#host;
    if (this.#releaseMs !== undefined) return this.putBack();
    if (this.#driver.patches.wouldSleepThrough && this.#driver.patches.putBack()) return;
    const recording = this.#parts.caughtSteps.record();
    if (recording !== undefined) return void this.#suspendAfter(recording);
    const until = { seen: records.frontier, wakeMs: open.nextDueMs, backsOff: open.backingOff > 0 };
    const isInMap = [...this.maps].some(({ state }) => state === 'branching');
    // Release 0.4 always replayed a run, which handlers within its limits may rely on.
    const isLarge = records.count > releasedLimits.steps || records.size > releasedLimits.size;
    const isCostly = isLarge || (isInMap && records.count >= keptRecordsMin);
    const mayKeep = host.context.workflow !== undefined;
    const isKept = mayKeep && isCostly && open.enclosed.size === 0;
    if (isKept && !host.aborted) this.keptEpoch = records.header.epoch ?? host.claim.token;
    this.#phase = { name: 'suspended', host, idleMs, isDisturbed: false };
    host.suspend({ pending: [], until });
    this.#finish();
  }

  async #suspendAfter(recording: Promise<boolean>): Promise<void> {
    try {
      if (!(await recording)) this.interrupt();
    } catch (error) {
      this.halt(error, []);
    }
    if (!this.isSuspended) this.check();
  }

  /** Returns the item to its queue, for another attempt to go on with. */
  putBack(): void {
    this.#phase = { name: 'ended' };
    this.#host.interrupted(this.#releaseMs ?? 0);
    this.#finish();
  }

  #close(isHalted: boolean, locks: Call['locks'], onIdle: () => void): void {
    this.#phase = { name: 'closing', isHalted, locks: [...locks], onIdle };
    this.over.fire(undefined);
  }

  #finish(): void {
    const { open } = this.#parts;
    const phase = this.#phase;
    this.over.fire(undefined);
    this.#wake?.cancel();
    this.#wake = undefined;
    for (const { locks } of open.enclosed)
      for (const lock of locks) lock.abandon(() => this.continued());
    open.enclosed.clear();
    if (!this.#hasSettled) this.#host.work.dropped();
    if (phase.name !== 'closing') return;
    this.#phase = { name: 'ended' };
    for (const lock of phase.locks) lock.abandon(() => {});
    phase.onIdle();
  }

  #abandon(): void {
    this.forget();
    this.#parts.calls.isOver = true;
    this.#parts.callbacks.dismiss('the handler returned while this step was running');
  }

  #dismissLosers(losers: readonly Call[]): void {
    for (const call of losers)
      this.#parts.callbacks.dismiss(`step "${call.ref.name}" lost a race and was still running`, [
        call,
      ]);
  }

  /** Continues a parked call that becomes due while others keep the run from suspending. */
  #watchTimers(): void {
    const { open, commands } = this.#parts;
    const dueMs = open.nextDueMs;
    if (dueMs === this.#wake?.dueMs) return;
    this.#wake?.cancel();
    this.#wake = undefined;
    if (dueMs === undefined) return;
    const cancel = after(this.#host.context.core.clock, Math.max(1, dueMs - commands.nowMs), () => {
      this.#wake = undefined;
      if (!this.mayStart) return;
      for (const call of open.takeDue(Math.max(dueMs, commands.nowMs)))
        if (call.state === 'parked') this.#driver.advance(call);
    });
    this.#wake = { dueMs, cancel };
  }

  /** Aborts hung race losers. A plain queue has no step timeout, so the item would time out. */
  #watchLosers(): Cancel | undefined {
    const { open, rules } = this.#parts;
    const { workflow, core, stallMs } = this.#host.context;
    if (workflow !== undefined || (open.parked.size === 0 && this.isRunning)) return undefined;
    return after(core.clock, lingerShareMax * stallMs, () => {
      const losers = rules.losers();
      if (losers.length === open.active) this.#dismissLosers(losers);
    });
  }

  #watchNested(): Cancel | undefined {
    if (![...this.#parts.open.enclosed].some(({ isNested }) => isNested)) return undefined;
    return afterNestedGrace(this.#host, () => this.putBack());
  }
}

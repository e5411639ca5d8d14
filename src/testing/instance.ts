/** One process of the application, from its start until it crashes or has closed. */
import { CancelController, whenFired } from '../base/cancel-signal.ts';
import { isQuorateError } from '../base/has-code.ts';
import { wrongValue } from '../base/known-options.ts';
import { brief, sourceLine } from '../platform/virtual/source-line.ts';
import type { Cancel } from '../ports/callbacks.ts';
import { sleep } from '../ports/sleep.ts';
import { ownCauseOf } from '../store/backends/calls/failures.ts';
import { Store } from '../store/store.ts';
import { LostReply, outside } from './outside.ts';
import type { Caller, Host } from './roles.ts';
import { SimulatedBackend, sessionTtlMs } from './simulated-backend.ts';
import { SimulatedProcess } from './simulated-process.ts';

/** Errors of a fault can still arrive this long after it has healed. */
const aftermathMs = 2_000;
const restartMs = 1_000;
const causesMax = 8;
/** How many timers an idle instance sets before it counts as polling. */
const idleTimersMax = 8;
/** The fewest polls within `settleMs`. */
const pollsMin = 6;

export class Instance extends SimulatedProcess implements Caller {
  readonly stage: Host;
  readonly store: Store;
  readonly killed = new CancelController();
  state: 'starting' | 'running' | 'closing' | 'dead' = 'starting';
  app: unknown;
  /** The workload calls that it is serving. */
  requests = 0;
  /** Until when a fault can make its calls fail. */
  disturbedUntilMs = Number.NEGATIVE_INFINITY;
  readonly #backend: SimulatedBackend;
  readonly #delays = this.random.fork();
  #cuts = 0;
  #idleTimers = 0;

  constructor(name: string, stage: Host) {
    super(name, stage);
    this.stage = stage;
    const backend = new SimulatedBackend(this);
    this.#backend = backend;
    this.store = this.enter(() => new Store(backend, { instance: name, sessionTtlMs }));
    if (stage.trace === undefined) return;
    this.store.core.executor.onCall = ({ name: operation }) => {
      const line = this.#lineOf(`store: ${operation}`);
      if (line !== undefined) backend.lines.set(operation, line);
    };
  }

  get isIdle(): boolean {
    return this.requests === 0 && this.store.core.work.filter(() => true).length === 0;
  }

  start(): void {
    const { store, name, stage } = this;
    const onCrash = (end: () => unknown): void => {
      if (typeof end !== 'function')
        throw wrongValue('the argument of onCrash()', end, 'a function');
      whenFired([this.killed], () => stage.world.guard(() => void end()));
    };
    this.enter(async () => stage.settings.start(store, { outside, onCrash, instance: name })).then(
      (app) => {
        this.app = app;
        if (this.state === 'starting') this.state = 'running';
      },
      (error: unknown) => this.onUncaught(error, 'start() threw'),
    );
  }

  async travel(): Promise<void> {
    const { stage } = this;
    if (stage.isChecking) return;
    const delayMs = 1 + this.#delays.below(stage.latencyMsMax);
    stage.settling.noteTravel(delayMs);
    await this.sleep(delayMs);
  }

  sleep(delayMs: number): Promise<void> {
    return sleep(this.#backend.clock, delayMs);
  }

  override setTimer(delayMs: number, callback: () => void): Cancel {
    const line = this.#lineOf('timer');
    return super.setTimer(this.#slowed(delayMs), () => {
      if (this.killed.aborted) return;
      this.stage.begin(this, 'timer', 'timer', line);
      if (!this.killed.aborted) callback();
    });
  }

  /** A polling loop would take most of a run's CPU time, so each further timer of an idle instance is later. */
  #slowed(delayMs: number): number {
    const { stage } = this;
    if (!stage.slowsPolling || stage.isChecking || this.state !== 'running') return delayMs;
    if (!this.isIdle || ++this.#idleTimers <= idleTimersMax) return delayMs;
    const leastMs = Math.min(2 ** this.#idleTimers, Math.floor(stage.settings.settleMs / pollsMin));
    stage.hasSlowed ||= leastMs > delayMs;
    return Math.max(delayMs, leastMs);
  }

  /** Reading the stack is too slow for a call that keeps recurring. */
  #lineOf(name: string): string | undefined {
    const { trace, settling } = this.stage;
    return trace && !settling.recurring.has(name) ? sourceLine() : undefined;
  }

  /** A real process would exit. That is no bug if a fault has caused the error. */
  override onUncaught(error: unknown, what = `${this.name} did not handle an error`): void {
    if (this.state === 'closing' || this.state === 'dead') return;
    if (this.disturbedUntilMs < 0 || !isOfFault(error))
      return this.stage.findings.threw('error', what, error);
    this.stage.note(this, `exits with ${brief(error)}`);
    this.crash();
  }

  override onRealIo(what: string, line: string | undefined): void {
    if (this.state !== 'dead') super.onRealIo(what, line);
  }

  disturb(forMs: number): void {
    const untilMs = this.clock.monotonicMs() + forMs + aftermathMs;
    this.disturbedUntilMs = Math.max(this.disturbedUntilMs, untilMs);
    this.stage.settling.isBusyFor(forMs);
  }

  cut(forMs: number, sessionLeftMs = sessionTtlMs): void {
    const backend = this.#backend;
    this.disturb(forMs);
    this.#cuts++;
    backend.connected = false;
    backend.reconnectsAtMs = Math.max(backend.reconnectsAtMs, this.clock.monotonicMs() + forMs);
    backend.clock.after(forMs, () => {
      backend.connected = --this.#cuts === 0;
    });
    if (forMs < sessionLeftMs) return;
    backend.expireSession(sessionLeftMs);
    const lose = () => this.store.core.sessions.live?.lose('the cluster was unreachable');
    backend.clock.after(sessionLeftMs - 0.2 * sessionTtlMs, lose);
  }

  crash(replacedAfterMs = restartMs): void {
    if (this.state === 'starting' || this.state === 'running') this.stage.launch(replacedAfterMs);
    this.kill();
  }

  deploy(drainMs: number): void {
    if (this.state === 'closing') return;
    this.state = 'closing';
    this.disturb(drainMs + sessionTtlMs);
    this.stage.launch(1);
    this.#backend.clock.endOfTurn(() => void this.store.close({ drainMs }).then(() => this.kill()));
  }

  kill(): void {
    if (this.state === 'dead') return;
    this.state = 'dead';
    this.stage.settling.isBusyFor(sessionTtlMs);
    this.#backend.kill();
    this.#backend.expireSession();
    this.killed.fire(undefined);
  }
}

function isOfFault(error: unknown): boolean {
  for (let depth = 0; depth < causesMax; depth++, error = ownCauseOf(error))
    if (isQuorateError(error) || error instanceof LostReply) return true;
  return false;
}

/** Tracks the handlers that the store runs, so that `close()` can stop them and wait for them. */

import { CancelController, whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { storeClosed } from '../backends/calls/deadline.ts';
import { afterCallback, hasCode, ownCauseOf } from '../backends/calls/failures.ts';
import type { RetryingClient } from '../backends/calls/retrying-client.ts';
import { abandoned } from './lock-scopes.ts';
import type { ShutdownPhase } from './shutdown-phase.ts';

/** @throws QuorateError `invalid-config` */
export function checkWork(work: unknown): void {
  if (typeof work === 'function') return;
  throw new QuorateError('invalid-config', `the handler must be a function, not ${typeof work}`);
}

/** Whether the store's shutdown has caused an error, directly or through a handler's signal. */
export function isClosingError(error: unknown): boolean {
  return hasCode(error, 'closing') || hasCode(ownCauseOf(error), 'closing');
}

/** @param beforeCallback says that the application's callback begins. Any later rejection has `maybeApplied`. */
export type Task<Result> = (beforeCallback: () => void) => Promise<Result>;

const voteCheckMs = 50;

export class TaskTracker {
  /** When half of the drain has passed, on the monotonic clock. */
  drainHalfwayMs = Number.POSITIVE_INFINITY;
  readonly #phase: ShutdownPhase;
  readonly #client: RetryingClient;
  #running = 0;
  /** The running tasks that end by themselves once the store drains. */
  #finite = 0;
  /** The running handlers of endless tasks. */
  #leading = 0;
  readonly #handlersEnded = new CancelController();
  /** Set once a drain has begun. */
  #drained: CancelController | undefined;
  readonly #handBacks = new Set<() => Promise<unknown>>();
  readonly #idle = new CancelController();
  #held: Set<() => void> | undefined;

  constructor(client: RetryingClient, phase: ShutdownPhase) {
    this.#phase = phase;
    this.#client = client;
  }

  /**
   * Settles like the task, or rejects once the store has closed. A rejection caused by `close()` is
   * marked as handled: shutting down must not crash a program that never awaited `lead()`.
   * @param isEndless it runs until its signal fires, so a drain does not wait for it
   */
  run<Result>(task: Task<Result>, isEndless = false, onEnd?: () => void): Promise<Result> {
    const promise = new Promise<Result>((resolve, reject) => {
      let isRunning = true;
      let hasCalledBack = false;
      this.#running++;
      if (!isEndless) this.#finite++;
      const subscription = this.#client.closed.subscribe(() => fail(storeClosed()));
      const done = (): void => {
        subscription.cancel();
        if (isRunning && --this.#running === 0 && this.#phase.hasReached('ending'))
          this.#idle.fire(undefined);
        if (isRunning && !isEndless) this.#finiteEnded();
        if (isRunning) onEnd?.();
        isRunning = false;
      };
      const fail = (cause: unknown): void => {
        done();
        if (cause === abandoned) return;
        const error = hasCalledBack ? afterCallback(cause) : cause;
        if (!isClosingError(error)) return reject(error);
        promise.catch(() => {});
        this.#deliver(() => reject(error), isEndless);
      };
      const beforeCallback = (): void => {
        hasCalledBack = true;
      };
      task(beforeCallback).then((result) => {
        done();
        resolve(result);
      }, fail);
    });
    return promise;
  }

  /**
   * Holds back the rejections that closing causes until the store has closed. The member may still have
   * to leave or seal, and an uncaught rejection would end the process before that.
   */
  holdRejections(): void {
    this.#held ??= new Set();
    this.#client.closed.subscribe(() => this.#release());
  }

  /** Calls `reject` now, or once it is no longer held back. */
  #deliver(reject: () => void, isEndless: boolean): void {
    const { closed } = this.#client;
    if (this.#held === undefined || closed.aborted) reject();
    else if (isEndless) closed.subscribe(reject);
    else this.#held.add(reject);
  }

  /** A running handler may be waiting for a rejection, which can do no harm once the vote is gone. */
  async #releaseEarly(): Promise<void> {
    const client = this.#client;
    for (;;) {
      await client.rest(voteCheckMs, this.#idle);
      if (this.#running === 0 || client.closed.aborted) return;
      if (this.#held!.size > 0 && !(await client.backend.isNeeded())) this.#release();
    }
  }

  #release(): void {
    for (const reject of this.#held ?? []) reject();
    this.#held?.clear();
  }

  /**
   * Excludes a task from the drain while it waits for another lock holder, which may take forever.
   */
  async whileBlocked<Result>(waiting: Result | Promise<Result>): Promise<Result> {
    this.#finiteEnded();
    try {
      return await waiting;
    } finally {
      this.#finite++;
    }
  }

  #finiteEnded(): void {
    if (--this.#finite === 0) this.#drained?.fire(undefined);
    this.#checkHandlers();
  }

  /** Runs the handler of an endless task, so that {@link TaskTracker.interrupt} waits for it. */
  async whileLeading<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    this.#leading++;
    try {
      return await work();
    } finally {
      this.#leading--;
      this.#checkHandlers();
    }
  }

  #checkHandlers(): void {
    if (this.#phase.hasReached('interrupted') && this.#finite + this.#leading <= 0)
      this.#handlersEnded.fire(undefined);
  }

  /** Signals the running handlers, and resolves when they have ended or the store has closed. */
  interrupt(): Promise<unknown> {
    this.#phase.advance('interrupted');
    this.#checkHandlers();
    return new Promise((resolve) => whenFired([this.#handlersEnded, this.#client.closed], resolve));
  }

  /**
   * Registers how to return work that outlasts the grace period, so that it uses no attempt.
   * @returns a function that unregisters it
   */
  onGraceEnd(handBack: () => Promise<unknown>): () => void {
    this.#handBacks.add(handBack);
    return () => this.#handBacks.delete(handBack);
  }

  /** Stops workers and schedules from starting more, and waits up to `drainMs` for running work. */
  async drain(drainMs: number): Promise<void> {
    // Requests have used the first half already.
    this.#noteDrain(this.#phase.current === 'winding-down' ? 0 : drainMs);
    this.#drained ??= new CancelController();
    this.#phase.advance('draining');
    if (this.#finite > 0) await this.#client.rest(drainMs, this.#drained);
  }

  /** Ends a drain that is in progress within `drainMs`. */
  async shortenDrain(drainMs: number): Promise<void> {
    if (this.#drained === undefined) return;
    this.#noteDrain(drainMs);
    if (drainMs > 0) await this.#client.rest(drainMs, this.#drained);
    this.#drained.fire(undefined);
  }

  #noteDrain(drainMs: number): void {
    const halfwayMs = this.#client.clock.monotonicMs() + drainMs / 2;
    this.drainHalfwayMs = Math.min(this.drainHalfwayMs, halfwayMs);
  }

  /** Signals all handlers and waits up to `graceMs` for them. Resolves to whether all have stopped. */
  async stop(graceMs: number): Promise<boolean> {
    this.#phase.advance('ending');
    if (this.#held !== undefined) void this.#releaseEarly();
    if (this.#running > 0 && graceMs > 0) await this.#client.rest(graceMs, this.#idle);
    return this.#running === 0;
  }

  /** Like {@link TaskTracker.stop}, and then returns the work of the handlers that remain. */
  async end(graceMs: number, handBackMs: number): Promise<boolean> {
    this.#phase.advance('ending');
    if (this.#running > 0 && graceMs > 0) await this.stop(graceMs);
    const haveStopped = this.#running === 0;
    if (this.#handBacks.size > 0) await this.#handBack(handBackMs);
    return haveStopped;
  }

  async #handBack(handBackMs: number): Promise<void> {
    const handedBack = new CancelController();
    const results = [...this.#handBacks].map((handBack) =>
      handBack().catch((err: unknown) => {
        this.#client.backend.logger.warn(
          { err },
          'could not return unfinished work at shutdown; it will use an attempt',
        );
      }),
    );
    void Promise.all(results).then(() => handedBack.fire(undefined));
    await this.#client.rest(handBackMs, handedBack);
    if (handedBack.aborted) return;
    this.#client.backend.logger.warn(
      { timeoutMs: handBackMs },
      'the cluster did not confirm the return of unfinished work at shutdown; it may use an attempt and run again when the session expires',
    );
  }
}

/** Tracks the handlers that the store runs, so that `close()` can stop them and wait for them. */
import { CancelController } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { storeClosed } from './deadline.ts';
import { hasCode } from './failures.ts';
import { abandoned } from './lock-scopes.ts';
import type { RetryingClient } from './retrying-client.ts';

/** @throws QuorateError `invalid-config` */
export function checkWork(work: unknown): void {
  if (typeof work === 'function') return;
  throw new QuorateError('invalid-config', `the handler must be a function, not ${typeof work}`);
}

export class TaskTracker {
  /** Fires when the store starts to close. No handler starts after that. */
  readonly ending = new CancelController();
  readonly #client: RetryingClient;
  #running = 0;
  readonly #handBacks = new Set<() => Promise<unknown>>();
  readonly #idle = new CancelController();

  constructor(client: RetryingClient) {
    this.#client = client;
  }

  /**
   * Settles like the task, or rejects once the store has closed. A rejection caused by `close()` is
   * marked as handled: shutting down must not crash a program that never awaited `lead()`.
   */
  run<Result>(task: () => Promise<Result>): Promise<Result> {
    const promise = new Promise<Result>((resolve, reject) => {
      let isRunning = true;
      this.#running++;
      const subscription = this.#client.closed.subscribe(() => fail(storeClosed()));
      const done = (): void => {
        subscription.cancel();
        if (isRunning && --this.#running === 0 && this.ending.aborted) this.#idle.fire(undefined);
        isRunning = false;
      };
      const fail = (error: unknown): void => {
        done();
        if (error === abandoned) return;
        if (hasCode(error, 'closing') || hasCode(Object(error).cause, 'closing'))
          promise.catch(() => {});
        reject(error);
      };
      task().then((result) => {
        done();
        resolve(result);
      }, fail);
    });
    return promise;
  }

  /** Call it right before a handler. @throws QuorateError `closing` */
  throwIfEnding(): void {
    if (this.ending.aborted) throw this.ending.reason;
  }

  /**
   * Registers how to return work that outlasts the grace period, so that it uses no attempt.
   * @returns a function that unregisters it
   */
  onGraceEnd(handBack: () => Promise<unknown>): () => void {
    this.#handBacks.add(handBack);
    return () => this.#handBacks.delete(handBack);
  }

  /** Signals all handlers, waits up to `graceMs` for them, and returns the work of those that remain. */
  async end(graceMs: number, handBackMs: number): Promise<void> {
    this.ending.fire(new QuorateError('closing', 'the store is closing'));
    if (this.#running > 0 && graceMs > 0) await this.#client.rest(graceMs, this.#idle);
    if (this.#handBacks.size === 0) return;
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

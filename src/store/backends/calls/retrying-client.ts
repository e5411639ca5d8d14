/** The store's two retry loops: one for a call with a deadline, one for background work. */
import { backoffAfter } from '../../../base/backoff.ts';
import { CancelController, type CancelSignal } from '../../../base/cancel-signal.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { RangeRequest, RangeResponse } from '../../../mvcc/request.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { Random } from '../../../ports/random.ts';
import { sleep } from '../../../ports/sleep.ts';
import type { AttemptLimits, Backend } from '../backend.ts';
import { aborted, Deadline, type Limits, storeClosed } from './deadline.ts';
import { hasCode, isQuorateError, isTransient, withOutcome } from './failures.ts';

/** Background work that must not stop silently. */
export interface Supervised {
  /** Completes "could not …" in the log. */
  readonly action: string;
  readonly fields?: object;
  /** Stops the retries. */
  readonly signal?: CancelSignal | undefined;
  /** Errors to throw instead of retrying. By default all are retried. */
  readonly isFinal?: ((error: unknown) => boolean) | undefined;
}

const backoff = { firstMs: 20, maxMs: 1_000 };
const warnEveryMs = 30_000;

/** Exponential backoff with jitter. */
export function backoffMs(failures: number, random: Random): number {
  return backoffAfter(failures, backoff) * (0.5 + random.fraction());
}

export class RetryingClient {
  /** The highest revision that a native call has returned. */
  seenRevision = 0;
  readonly backend: Backend;
  /** The default timeout of calls. */
  readonly timeoutMs: number;
  /** Fires when the store has closed. */
  readonly closed = new CancelController();
  readonly #held = new Set<Promise<void>>();
  readonly #warnedMs = new Map<string, number>();

  constructor(backend: Backend, timeoutMs: number) {
    this.backend = backend;
    this.timeoutMs = timeoutMs;
  }

  get clock(): Clock {
    return this.backend.clock;
  }

  /** Delays this store's writes until the promise resolves, so that a new watch sees them. */
  hold(until: Promise<void>): void {
    this.#held.add(until);
    void until.then(() => this.#held.delete(until));
  }

  /** A promise that writes must await while a watch is starting; usually undefined. */
  get held(): Promise<unknown> | undefined {
    return this.#held.size === 0 ? undefined : Promise.all(this.#held);
  }

  /** Sleeps, but resolves early if the signal fires or the store closes. */
  rest(delayMs: number, signal?: CancelSignal): Promise<void> {
    return sleep(this.clock, delayMs, [signal, this.closed]);
  }

  backoffMs(failures: number): number {
    return backoffMs(failures, this.backend.random);
  }

  /** A linearizable read. */
  range(request: RangeRequest, limits: Limits = {}): Promise<RangeResponse> {
    return this.retry(limits, (attempt) => this.backend.call('range', request, attempt));
  }

  /** Like {@link range}, with fewer keys after each timeout: on a slow link, a large page never arrives in time. */
  page(request: RangeRequest, limits: Limits = {}): Promise<RangeResponse> {
    let { limit } = request;
    return this.retry(limits, (attempt) =>
      this.backend.call('range', { ...request, limit }, attempt).catch((error: unknown) => {
        if (hasCode(error, 'timeout')) limit = Math.ceil(limit / 8);
        throw error;
      }),
    );
  }

  /**
   * Retries transient failures of a request that is safe to repeat.
   * @throws QuorateError `timeout`, `aborted`, `closing`, or the backend's rejection
   */
  async retry<T>(
    { signal, timeoutMs = this.timeoutMs }: Limits,
    attempt: (limits: AttemptLimits) => Promise<T>,
  ): Promise<T> {
    const deadline = new Deadline(this, { signal, timeoutMs });
    let cause: unknown;
    try {
      for (let failures = 1; ; failures++) {
        if (deadline.over !== undefined) await deadline.fail();
        try {
          return await deadline.for(
            attempt({ signal: deadline.signal, timeoutMs: deadline.leftMs }),
          );
        } catch (error) {
          if (deadline.over === undefined && !isTransient(error)) throw error;
          if (error !== deadline.over) cause = error;
        }
        await deadline.pause(this.backoffMs(failures));
      }
    } catch (error) {
      throw error === deadline.over
        ? this.explain(deadline.over!, cause)
        : withOutcome(error, false);
    } finally {
      deadline.end();
    }
  }

  /** Adds to a timeout why the cluster did not respond. */
  explain(error: QuorateError, cause: unknown): QuorateError {
    if (error.code !== 'timeout') return error;
    const last = cause instanceof QuorateError ? `; the last attempt failed: ${cause.message}` : '';
    return new QuorateError('timeout', error.message + (this.backend.obstacle || last), { cause });
  }

  /**
   * Runs `attempt` until it succeeds, with backoff and a log line.
   * @throws the final error, or QuorateError `aborted` or `closing`
   */
  async supervise<T>(task: Supervised, attempt: () => Promise<T>): Promise<T> {
    const { signal } = task;
    for (let failures = 1; ; failures++) {
      const startedMs = this.clock.monotonicMs();
      try {
        return await attempt();
      } catch (error) {
        if (task.isFinal?.(error) === true) throw error;
        if (!this.closed.aborted && !signal?.aborted)
          this.report(task, error, failures === 1 && isTransient(error));
      }
      if (this.clock.monotonicMs() - startedMs > warnEveryMs) failures = 1;
      await this.rest(this.backoffMs(failures), signal);
      if (signal?.aborted) throw aborted(signal.reason);
      if (this.closed.aborted) throw storeClosed();
    }
  }

  /** Like {@link RetryingClient.supervise} without final errors. Resolves to undefined once it is stopped. */
  persist<T>(task: Omit<Supervised, 'isFinal'>, attempt: () => Promise<T>): Promise<T | undefined> {
    return this.supervise(task, attempt).catch(() => undefined);
  }

  /** Logs a failure that will be retried. Each kind warns at most every 30 seconds. */
  report({ action, fields }: Supervised, err: unknown, isRoutine = false): void {
    const nowMs = this.clock.monotonicMs();
    const topic = `${action} ${isQuorateError(err) ? err.code : ''}`;
    const warns = !isRoutine && nowMs - (this.#warnedMs.get(topic) ?? -warnEveryMs) >= warnEveryMs;
    if (warns) this.#warnedMs.set(topic, nowMs);
    this.backend.logger[warns ? 'warn' : 'debug'](
      { ...fields, err },
      `could not ${action}; retrying`,
    );
  }
}

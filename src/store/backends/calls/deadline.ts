/** How long a caller waits: until its signal fires, its timeout passes or the store closes. */
import { CancelController, type CancelSignal, whenFired } from '../../../base/cancel-signal.ts';
import { checkNumber } from '../../../base/check-number.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { Cancel } from '../../../ports/callbacks.ts';
import type { Clock } from '../../../ports/clock.ts';
import { after, sleep } from '../../../ports/sleep.ts';

/** Call options as the store passes them internally. */
export interface Limits {
  readonly signal?: CancelSignal | undefined;
  readonly timeoutMs?: number | undefined;
}

/** The limits of one operation. */
export interface CallLimits extends Limits {
  /** How long the result is of use, for a call without a timeout because its outcome must be known once it is sent. */
  readonly wantedMs?: number | undefined;
}

export const timedOut = (timeoutMs: number): QuorateError =>
  new QuorateError('timeout', `the store did not respond within ${Math.round(timeoutMs)} ms`);
export const aborted = (cause: unknown): QuorateError =>
  new QuorateError('aborted', 'the call was aborted by its signal', { cause });
export const storeClosed = (): QuorateError => new QuorateError('closing', 'the store is closed');

export class Deadline {
  /** Fires when the deadline has passed. */
  readonly signal = new CancelController();
  /** The error that ended the wait. */
  over: QuorateError | undefined;
  readonly #clock: Clock;
  readonly #endsMs: number;
  readonly #cleanUp: Cancel[] = [];

  /** Without `timeoutMs` only the signals end it. */
  constructor(
    { clock, closed }: { readonly clock: Clock; readonly closed: CancelSignal },
    limits: Limits = {},
  ) {
    const { signal, timeoutMs = Number.POSITIVE_INFINITY } = limits;
    // Allow negative values, because callers pass what is left of a longer timeout.
    checkNumber('timeoutMs', timeoutMs, { min: Number.NEGATIVE_INFINITY });
    this.#clock = clock;
    this.#endsMs = clock.monotonicMs() + timeoutMs;
    if (timeoutMs <= 0) this.abort(timedOut(timeoutMs));
    else this.#cleanUp.push(after(clock, timeoutMs, () => this.abort(timedOut(timeoutMs))));
    this.#cleanUp.push(
      whenFired([signal, closed], (reason) =>
        this.abort(signal?.aborted ? aborted(reason) : storeClosed()),
      ),
    );
  }

  get leftMs(): number {
    return Math.max(0, this.#endsMs - this.#clock.monotonicMs());
  }

  /** Rejects in a later turn, so that a caller that retries at once cannot starve the event loop. */
  fail(): Promise<never> {
    return new Promise((_, reject) => this.#clock.endOfTurn(() => reject(this.over)));
  }

  /** Settles like `promise`, or rejects with {@link Deadline.over} if that comes first. */
  for<T>(promise: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const stop = (): void => reject(this.over);
      if (this.over !== undefined) resolve(this.fail());
      this.signal.addEventListener('abort', stop);
      promise.then(
        (value) => {
          this.signal.removeEventListener('abort', stop);
          resolve(value);
        },
        (error: unknown) => {
          this.signal.removeEventListener('abort', stop);
          reject(error);
        },
      );
    });
  }

  /** Sleeps, and rejects if the deadline passes meanwhile. */
  pause(delayMs: number): Promise<void> {
    return this.for(sleep(this.#clock, delayMs, [this.signal]));
  }

  /** Releases its timer and listeners. */
  end(): void {
    for (const clean of this.#cleanUp.splice(0)) clean();
  }

  /** Ends the wait with this error. */
  abort(error: QuorateError): void {
    if (this.over !== undefined) return;
    this.over = error;
    this.end();
    this.signal.fire(error);
  }
}

/**
 * How a store asks its home: again and again while that can help, until the caller gives up, time is
 * up, or the store closes. Whatever the home does, no promise given out here stays open longer.
 */
import { FiredSignal, whenFired } from '../../base/cancel-signal.ts';
import { type ErrorCode, QuorateError } from '../../base/errors.ts';
import { checkOptions, type NamesOf } from '../../base/known-options.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { Clock } from '../../ports/clock.ts';
import type { AttemptLimits, Home } from '../backends/home.ts';
import { checkNumber } from '../check-number.ts';

/** What may be said of every call. */
export interface CallOptions {
  /** Gives the call up: it fails as `aborted`. */
  readonly signal?: AbortSignal | undefined;
  /** How long the call may take. Default: the store's `timeoutMs`, which is 10,000. */
  readonly timeoutMs?: number | undefined;
}

export const callOptionNames: NamesOf<CallOptions> = { signal: 'signal', timeoutMs: 'number' };

/** The pause before an attempt grows from the first to the second. */
const pauseMs = { first: 20, most: 1_000 };

/** What passes by itself, or where another member may help. */
const passing: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  ...(['no-leader', 'leader-changed', 'not-leader', 'leadership-lost', 'transferring'] as const),
  ...(['request-timed-out', 'request-timed-out-leader-failure'] as const),
  ...(['request-timed-out-connection-lost', 'request-timed-out-apply-slow'] as const),
  ...(['learner-unsupported', 'server-stopped', 'unhealthy-cluster', 'too-many-requests'] as const),
  ...(['timeout', 'rpc-unavailable', 'connection-lost', 'unreachable', 'over-quota'] as const),
  ...(['connection-refused', 'connection-reset', 'connection-timeout'] as const),
  ...(['host-unreachable', 'name-not-resolved', 'socket-failed', 'invalid-auth-token'] as const),
]);

/** Whether to ask the same again can help. */
export function isPassing(error: unknown): boolean {
  return error instanceof QuorateError && passing.has(error.code);
}

export class Asking {
  readonly home: Home;
  /** How long calls take at most that do not say so themselves. */
  readonly timeoutMs: number;
  /** Fires when the store is closed, and everything with it. */
  readonly closed = new FiredSignal();
  /** What writes wait for, see {@link Asking.hold}. */
  readonly #held = new Set<Promise<void>>();

  constructor(home: Home, timeoutMs: number) {
    this.home = home;
    this.timeoutMs = timeoutMs;
  }

  get clock(): Clock {
    return this.home.clock;
  }

  /** Lets the writes of this process wait until the promise settles. */
  hold(until: Promise<void>): void {
    this.#held.add(until);
    void until.then(() => this.#held.delete(until));
  }

  /** Undefined, usually: writes need not wait. */
  get held(): Promise<unknown> | undefined {
    return this.#held.size === 0 ? undefined : Promise.all(this.#held);
  }

  /** Waits so long, or until the signal fires or the store closes. */
  async rest(delayMs: number, signal?: AbortSignal): Promise<void> {
    const wait = new Wait(this, { signal });
    await wait.pause(delayMs).catch(() => {});
    wait.end();
  }

  /**
   * Makes attempts until one succeeds or fails for good.
   *
   * @param writes whether an attempt that was not answered may have changed something
   * @throws QuorateError `timeout`, `aborted`, `closing`, or the refusal; `maybeApplied` if any
   *   attempt may have taken effect
   */
  async ask<T>(
    options: CallOptions & { readonly writes?: boolean },
    attempt: (limits: AttemptLimits, earlier: Earlier) => Promise<T>,
  ): Promise<T> {
    checkOptions(options, callOptionNames);
    const wait = new Wait(this, { timeoutMs: this.timeoutMs, ...defined(options) });
    const earlier = { unsure: false };
    let cause: unknown;
    try {
      for (let delayMs = pauseMs.first; ; delayMs = Math.min(2 * delayMs, pauseMs.most)) {
        if (wait.over !== undefined) await wait.fail();
        try {
          const { signal, leftMs: timeoutMs } = wait;
          return await wait.for(attempt({ signal, timeoutMs }, earlier));
        } catch (error) {
          if (wait.over === undefined && !isPassing(error)) throw error;
          const isUnsure =
            error === wait.over || (error instanceof QuorateError && error.maybeApplied);
          earlier.unsure ||= options.writes === true && isUnsure;
          if (error !== wait.over) cause = error;
        }
        await wait.pause(delayMs * (0.5 + this.home.random.fraction()));
      }
    } catch (error) {
      if (error !== wait.over || !(error instanceof QuorateError)) throw error;
      const facts = { maybeApplied: earlier.unsure, cause: cause ?? error.cause };
      const why = error.code === 'timeout' ? this.home.obstacle || failureOf(cause) : '';
      throw new QuorateError(error.code, `${error.message}${why}`, facts);
    } finally {
      wait.end();
    }
  }
}

/** What an attempt failed with, behind a sentence about all of them. */
function failureOf(attempt: unknown): string {
  return attempt instanceof QuorateError ? `; the last attempt failed: ${attempt.message}` : '';
}

/** What is known of the attempts before this one. */
export interface Earlier {
  /** Whether one of them may have taken effect, or may yet. */
  readonly unsure: boolean;
}

/** Leaves out what is undefined, so that defaults hold. */
function defined({ signal, timeoutMs }: CallOptions): CallOptions {
  return {
    ...(signal === undefined ? {} : { signal }),
    ...(timeoutMs === undefined ? {} : { timeoutMs }),
  };
}

/** The caller's patience: a signal, a deadline, and the life of the store. */
export class Wait {
  /** Fires when it is over. */
  readonly signal = new FiredSignal();
  /** Why it is over. */
  over: QuorateError | undefined;
  readonly #clock: Clock;
  readonly #endsMs: number;
  readonly #cleanUp: Cancel[] = [];

  /** @param options.timeoutMs infinity: as long as it takes */
  constructor({ clock, closed }: Pick<Asking, 'clock' | 'closed'>, options: CallOptions = {}) {
    const { signal, timeoutMs = Number.POSITIVE_INFINITY } = options;
    // What was left of a longer time may be less than nothing.
    checkNumber('timeoutMs', timeoutMs, { min: Number.NEGATIVE_INFINITY });
    this.#clock = clock;
    this.#endsMs = clock.monotonicMs() + timeoutMs;
    const late = (): void => this.#finish('timeout', `there was no answer within ${timeoutMs} ms`);
    if (timeoutMs <= 0) late();
    else if (timeoutMs !== Number.POSITIVE_INFINITY) {
      this.#cleanUp.push(clock.after(Math.min(timeoutMs, 2 ** 31 - 1), late));
    }
    this.#cleanUp.push(
      whenFired([signal], (reason) => this.#finish('aborted', 'the caller gave up', reason)),
      whenFired([closed], () => this.#finish('closing', 'the store has closed')),
    );
  }

  get isOver(): boolean {
    return this.over !== undefined;
  }

  get leftMs(): number {
    return Math.max(0, this.#endsMs - this.#clock.monotonicMs());
  }

  /**
   * Fails with {@link Wait.over}, but not within this turn: who asks again at once, for as long as it takes, must leave
   * the process time to do anything else.
   */
  fail(): Promise<never> {
    return new Promise((_, reject) => this.#clock.endOfTurn(() => reject(this.over)));
  }

  /** Settles as the promise does, or fails with {@link Wait.over} if that comes first. */
  for<T>(promise: Promise<T>): Promise<T> {
    if (this.over !== undefined) {
      promise.catch(() => {});
      return this.fail();
    }
    return new Promise((resolve, reject) => {
      const stop = (): void => reject(this.over);
      this.signal.addEventListener('abort', stop);
      const settle = (): void => this.signal.removeEventListener('abort', stop);
      promise.then(
        (value) => {
          settle();
          resolve(value);
        },
        (error: unknown) => {
          settle();
          reject(error);
        },
      );
    });
  }

  /** Waits so long, or until {@link Wait.over}, which it then fails with. */
  pause(delayMs: number): Promise<void> {
    let cancel: Cancel = () => {};
    const over = new Promise<void>((resolve) => {
      cancel = this.#clock.after(delayMs, resolve);
    });
    return this.for(over).finally(() => cancel());
  }

  /** Lets go of timers and listeners. */
  end(): void {
    for (const clean of this.#cleanUp.splice(0)) clean();
  }

  #finish(code: ErrorCode, text: string, cause?: unknown): void {
    if (this.over !== undefined) return;
    this.over = new QuorateError(code, text, { cause });
    this.end();
    this.signal.fire(this.over);
  }
}

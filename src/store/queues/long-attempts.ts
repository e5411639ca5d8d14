/** Logs the attempts of a worker that show no progress, long before their timeout fails them. */
import type { QueueContext } from '../items/queue-context.ts';

export interface WatchedAttempt {
  readonly undecided: boolean;
  readonly logFields: object;
  /** When it started or last made progress, on the monotonic clock. */
  readonly progressMs: number;
}

const checkEveryMs = 60_000;

/** One timer serves all attempts, and only while there are any. */
export class LongAttempts {
  readonly #context: QueueContext;
  readonly #attempts: ReadonlySet<WatchedAttempt>;
  readonly #loggedMs = new WeakMap<WatchedAttempt, number>();
  #cancel: (() => void) | undefined;

  constructor(context: QueueContext, attempts: ReadonlySet<WatchedAttempt>) {
    this.#context = context;
    this.#attempts = attempts;
  }

  start(): void {
    const { core, stallMs, policy } = this.#context;
    // A program that has set `visibilityMs` has said how long an attempt may take.
    if (stallMs < policy.visibilityMs)
      this.#cancel ??= core.clock.after(checkEveryMs, () => this.#check());
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }

  /** Logs an attempt after a minute or two, and again whenever it has been quiet for twice as long. */
  #check(): void {
    const { core, policy } = this.#context;
    const nowMs = core.clock.monotonicMs();
    const running = [...this.#attempts].filter(({ undecided }) => undecided);
    for (const attempt of running) {
      const quietMs = Math.round(nowMs - attempt.progressMs);
      const quietWhenLoggedMs = (this.#loggedMs.get(attempt) ?? 0) - attempt.progressMs;
      if (quietMs < Math.max(checkEveryMs - 1_000, 2 * quietWhenLoggedMs)) continue;
      this.#loggedMs.set(attempt, nowMs);
      core.logger.warn(
        { ...attempt.logFields, quietMs, visibilityMs: policy.visibilityMs },
        'a queue item is still running without progress: if it hangs, lower `visibilityMs`; otherwise call run.progress()',
      );
    }
    this.#cancel = undefined;
    if (running.length > 0) this.start();
  }
}

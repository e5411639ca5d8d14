/** Runs a store's live queries and delivers their results in order, a short slice at a time. */

import type { Cancel } from '../../../ports/callbacks.ts';
import type { Clock } from '../../../ports/clock.ts';
import { endOfTurn, nextSlice } from '../../../ports/sleep.ts';
import type { Backend } from '../../backends/backend.ts';
import { handlerContext } from '../../runtime/handler-context.ts';

export interface LiveTask {
  /** Must not throw. */
  perform(): void;
}

/** Far less than other bulk work gets, because a command waits for a slice in each of its several turns. */
const slice = { ms: 0.1, tasks: 256 };
/** Tasks that have waited this long get several slices in each of a busy host's turns. */
const overdueMs = 100;

export class LiveTasks {
  readonly #backend: Pick<Backend, 'skipsMs'>;
  readonly #clock: Clock;
  #due: LiveTask[] = [];
  /** Reversed, and older than those that are due. */
  #taken: LiveTask[] = [];
  #takenMs = 0;
  #isRunning = false;

  constructor(backend: Pick<Backend, 'clock' | 'skipsMs'>) {
    this.#backend = backend;
    this.#clock = backend.clock;
  }

  add(task: LiveTask): void {
    this.#due.push(task);
    if (this.#isRunning) return;
    this.#isRunning = true;
    // Viewers share a run, so it must not see the async context of any of them.
    void handlerContext.detached(() => this.#run());
  }

  /** Calls `callback` at an interval. The timer retains the async context of no viewer. */
  every(intervalMs: number, callback: () => void): Cancel {
    let cancel: Cancel;
    const arm = (): void => {
      // A test that skips months would otherwise spend minutes here.
      const delayMs = Math.max(intervalMs, Math.floor(this.#backend.skipsMs / 100));
      cancel = this.#clock.after(delayMs, () => {
        arm();
        callback();
      });
    };
    handlerContext.detached(arm);
    return () => cancel();
  }

  async #run(): Promise<void> {
    const clock = this.#clock;
    // Lets the rest of a commit arrive, and its caller go first.
    await endOfTurn(clock);
    while (await this.#runSlice()) {
      const isOverdue = clock.monotonicMs() - this.#takenMs > overdueMs;
      await (isOverdue ? nextSlice(clock) : endOfTurn(clock));
    }
  }

  /** Resolves to whether tasks may be left. */
  async #runSlice(): Promise<boolean> {
    const startMs = this.#clock.monotonicMs();
    for (let left = slice.tasks; left > 0; left--) {
      if (this.#taken.length === 0) {
        [this.#taken, this.#due] = [this.#due.reverse(), []];
        this.#takenMs = startMs;
      }
      const task = this.#taken.pop();
      this.#isRunning = task !== undefined;
      if (task === undefined) return false;
      task.perform();
      // The viewer's loop runs now, so its time counts.
      await undefined;
      if (this.#clock.monotonicMs() > startMs + slice.ms) break;
    }
    return true;
  }
}

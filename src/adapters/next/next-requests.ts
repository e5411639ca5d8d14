/**
 * Makes the store's drain wait for Next's requests, and Next's exit wait for the store. At a signal, both Next and
 * `runService()` exit when their own work is done, which could cut off a job, `after()` or a revalidation.
 */
import { whenFired } from '../../base/cancel-signal.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';
import { sleep } from '../../ports/sleep.ts';
import type { Store } from '../../store/store.ts';

const exitDelayMs = 1_000;

export class NextRequests {
  readonly #server: { stop(): Promise<void> };
  readonly #logger: Logger;
  readonly #background = new Set<Promise<unknown>>();
  #store: Store | undefined;

  constructor(server: { stop(): Promise<void> }, logger: Logger) {
    this.#server = server;
    this.#logger = logger;
  }

  /** Next passes it what outlasts a response: `after()`, and the revalidations of a route handler. */
  readonly waitUntil = (work: Promise<unknown>): void => {
    const ended: Promise<unknown> = work
      .catch((err: unknown) => this.#logger.error({ err }, 'background work of Next.js failed'))
      .then(() => this.#background.delete(ended));
    this.#background.add(ended);
  };

  finishInDrainOf(store: Store): void {
    const { phase, tasks } = store.core;
    this.#store = store;
    whenFired([phase.signal('draining')], () => {
      // A plain `close()` skips the drain, and need not be the end of the process.
      if (phase.current === 'draining') void tasks.run(() => this.#finish());
    });
  }

  async #finish(): Promise<void> {
    await this.#server.stop();
    await this.backgroundEnded();
  }

  async backgroundEnded(): Promise<void> {
    while (this.#background.size > 0) await Promise.all(this.#background);
  }

  /** Waits for a shutdown of the store that has begun. Its owner then exits first, with its own code. */
  async storeClosed(clock: Pick<Clock, 'after'>): Promise<void> {
    if (!this.#store?.core.phase.hasReached('unready')) return;
    await this.#store.closed;
    await sleep(clock, exitDelayMs);
  }
}

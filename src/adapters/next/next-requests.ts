/**
 * Makes the store's drain wait for Next's requests. With `NEXT_MANUAL_SIG_HANDLE`, Next does nothing at a signal,
 * and `runService()` would exit in the middle of a Server Action, perhaps between its write and its revalidation.
 */
import { whenFired } from '../../base/cancel-signal.ts';
import type { Logger } from '../../ports/logger.ts';
import type { Core } from '../../store/runtime/core.ts';

export class NextRequests {
  readonly #server: { stop(): Promise<void> };
  readonly #logger: Logger;
  readonly #background = new Set<Promise<unknown>>();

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

  finishInDrainOf({ phase, tasks }: Core): void {
    whenFired([phase.signal('draining')], () => {
      // A plain `close()` skips the drain, and need not be the end of the process.
      if (phase.current === 'draining') void tasks.run(() => this.#finish());
    });
  }

  async #finish(): Promise<void> {
    await this.#server.stop();
    while (this.#background.size > 0) await Promise.all(this.#background);
  }
}

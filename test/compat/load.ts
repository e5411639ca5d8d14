/** A continuous load of requests during upgrades. */
import { setTimeout as pause } from 'node:timers/promises';
import { onTestFinished } from 'vitest';
import { until } from '../processes/waiting.ts';

/** Without a pause, the load would starve the member that is restarting, and lengthen its catch-up. */
const pauseMs = 25;

/** Calls `once` in a loop until stopped, and counts the acknowledged calls. */
export class Load {
  done = 0;
  #stopped = false;
  readonly #ended: Promise<void>;

  constructor(once: (n: number) => Promise<unknown>) {
    this.#ended = (async () => {
      while (!this.#stopped) {
        await once(this.done + 1);
        this.done++;
        await pause(pauseMs);
      }
    })();
    // `stop()` reports the failure.
    this.#ended.catch(() => {});
    onTestFinished(() => this.stop());
  }

  more(count: number): Promise<void> {
    const aim = this.done + count;
    return until(`${aim} commands`, () => this.#stopped || this.done >= aim);
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#ended;
  }
}

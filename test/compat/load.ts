/** A continuous load of requests during upgrades. */
import { onTestFinished } from 'vitest';
import { until } from '../processes/waiting.ts';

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

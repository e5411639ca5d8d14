/**
 * Runs large range reads incrementally, yielding between steps. Concurrency is limited, because
 * each pins a store snapshot and a growing response; further reads are queued.
 */

import { QuorateError } from '../base/errors.ts';
import type { Clock } from '../ports/clock.ts';
import type { Lane } from '../ports/scheduler.ts';
import { sleep } from '../ports/sleep.ts';

/** The number of keys read per step, which takes a few milliseconds. */
const stepKeys = 1000;
const atOnceMax = 64;
/** Further reads are rejected with `too-many-requests`. */
const waitingMax = 10_000;

/** An incremental read. It must be closed. */
export interface LongRead<Response> {
  /** Returns whether there is more to read. */
  step(keysMax: number): boolean;
  answer(): Response;
  close(): void;
}

export class LongReads {
  readonly #clock: Pick<Clock, 'after'>;
  readonly #scans: Lane;
  readonly #waiting: (() => void)[] = [];
  #count = 0;

  constructor(clock: Pick<Clock, 'after'>, scans: Lane) {
    this.#clock = clock;
    this.#scans = scans;
  }

  /**
   * Returns the response. At the concurrency limit, it closes the read, waits for a free slot and
   * returns undefined. The caller must then start again, so that queued reads pin no snapshot.
   * @param check throws if the response is no longer needed
   */
  async read<Response>(long: LongRead<Response>, check: () => void): Promise<Response | undefined> {
    if (this.#count < atOnceMax) return this.#inSteps(long, check);
    long.close();
    if (this.#waiting.length >= waitingMax) {
      throw new QuorateError('too-many-requests', 'too many large range reads are in progress');
    }
    await new Promise<void>((resolve) => void this.#waiting.push(resolve));
    check();
    return undefined;
  }

  async #inSteps<Response>(long: LongRead<Response>, check: () => void): Promise<Response> {
    this.#count++;
    try {
      for (let hasMore = long.step(stepKeys); hasMore;) {
        await sleep(this.#clock, 0);
        hasMore = await this.#scans.run(() => {
          check();
          return long.step(stepKeys);
        });
      }
      return long.answer();
    } finally {
      this.#count--;
      long.close();
      // A woken read may be canceled or no longer need a slot, and would then wake no other. So the
      // last active read wakes all.
      const called = this.#waiting.splice(0, this.#count === 0 ? this.#waiting.length : 1);
      for (const call of called) call();
    }
  }
}

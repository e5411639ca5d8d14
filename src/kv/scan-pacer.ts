/**
 * Spreads concurrent range reads over turns of the event loop. One read index releases all of them at
 * once, so bounding each read does not bound the turn. It measures time, because the cost of a key
 * depends on its size, its history and the page cache.
 */
import type { Clock } from '../ports/clock.ts';

/** The last scan of a turn may exceed this. */
export const scanMsPerTurnMax = 5;

type PacerClock = Pick<Clock, 'monotonicMs' | 'nextSlice'>;

export class ScanPacer {
  readonly #clock: PacerClock;
  readonly #waiting: (() => void)[] = [];
  #spentMs = 0;
  #isPaused = false;

  constructor(clock: PacerClock) {
    this.#clock = clock;
  }

  /** Runs `scan` now, or in order in a later turn. Only its synchronous part is counted. */
  run<Result>(scan: () => Result | Promise<Result>): Promise<Result> {
    if (!this.#isPaused) return this.#timed(scan);
    return new Promise((resolve) => {
      this.#waiting.push(() => resolve(this.#timed(scan)));
    });
  }

  async #timed<Result>(scan: () => Result | Promise<Result>): Promise<Result> {
    const startMs = this.#clock.monotonicMs();
    try {
      return scan();
    } finally {
      this.#spentMs += Math.max(0, this.#clock.monotonicMs() - startMs);
      if (this.#spentMs >= scanMsPerTurnMax && !this.#isPaused) {
        this.#isPaused = true;
        this.#clock.nextSlice(this.#resume);
      }
    }
  }

  readonly #resume = (): void => {
    this.#spentMs = 0;
    this.#isPaused = false;
    let count = 0;
    while (!this.#isPaused && count < this.#waiting.length) this.#waiting[count++]!();
    this.#waiting.splice(0, count);
  };
}

/**
 * Spreads concurrent range reads over turns of the event loop. One read index releases all of them at
 * once, so bounding each read does not bound the turn. It measures time, because the cost of a key
 * depends on its size, its history and the page cache.
 */
import type { Clock } from '../ports/clock.ts';

/** The last scan of a turn may exceed this. */
export const scanMsPerTurnMax = 5;
/**
 * Once a scan has waited this long, scans may take as much of a turn as everything else does, up to a
 * limit. A host with long turns would otherwise starve them.
 */
export const overdue = { afterMs: 250, msPerTurnMax: 100 };

type PacerClock = Pick<Clock, 'monotonicMs' | 'endOfTurn'>;

export class ScanPacer {
  readonly #clock: PacerClock;
  readonly #waiting: { readonly sinceMs: number; start(): void }[] = [];
  #spentMs = 0;
  #allowedMs = scanMsPerTurnMax;
  #isPaused = false;
  #pausedAtMs = 0;

  constructor(clock: PacerClock) {
    this.#clock = clock;
  }

  /** Runs `scan` now, or in order in a later turn. Only its synchronous part is counted. */
  run<Result>(scan: () => Result | Promise<Result>): Promise<Result> {
    if (!this.#isPaused) return this.#timed(scan);
    const sinceMs = this.#clock.monotonicMs();
    return new Promise((resolve) => {
      this.#waiting.push({ sinceMs, start: () => resolve(this.#timed(scan)) });
    });
  }

  async #timed<Result>(scan: () => Result | Promise<Result>): Promise<Result> {
    const startMs = this.#clock.monotonicMs();
    try {
      return scan();
    } finally {
      const nowMs = this.#clock.monotonicMs();
      this.#spentMs += Math.max(0, nowMs - startMs);
      if (this.#spentMs >= this.#allowedMs && !this.#isPaused) {
        this.#isPaused = true;
        this.#pausedAtMs = nowMs;
        this.#clock.endOfTurn(this.#resume);
      }
    }
  }

  readonly #resume = (): void => {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - (this.#waiting[0]?.sinceMs ?? nowMs) >= overdue.afterMs) {
      const othersMs = Math.min(nowMs - this.#pausedAtMs, overdue.msPerTurnMax);
      this.#allowedMs = Math.max(scanMsPerTurnMax, othersMs);
    }
    this.#spentMs = 0;
    this.#isPaused = false;
    let count = 0;
    while (!this.#isPaused && count < this.#waiting.length) this.#waiting[count++]!.start();
    this.#waiting.splice(0, count);
    this.#allowedMs = scanMsPerTurnMax;
  };
}

/** The longest time that the engine recently kept the event loop busy. Its driver does the timing. */

/** A value is reported for one to two windows, so that a scrape every minute misses none. */
const windowMs = 60_000;

export class LongestTurn {
  #windowEndsMs = Number.NEGATIVE_INFINITY;
  #currentMs = 0;
  #previousMs = 0;

  get ms(): number {
    return Math.max(this.#currentMs, this.#previousMs);
  }

  /** Records one turn, from its start and end on the monotonic clock. */
  note({ beganMs, endedMs }: { readonly beganMs: number; readonly endedMs: number }): void {
    if (endedMs >= this.#windowEndsMs) {
      this.#windowEndsMs = endedMs + windowMs;
      this.#previousMs = this.#currentMs;
      this.#currentMs = 0;
    }
    this.#currentMs = Math.max(this.#currentMs, endedMs - beganMs);
  }
}

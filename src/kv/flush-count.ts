/** Numbers a store's flushes, so that callers can request one, and learn when their changes are on disk. */
export class FlushCount {
  #started = 0;
  #requested = 0;
  #written = 0;

  /** Whether a requested flush has not completed. */
  get isOwed(): boolean {
    return this.#written < this.#requested;
  }

  /** Returns the function to call if the flush succeeds. */
  start(): () => void {
    const number = ++this.#started;
    return () => {
      this.#written = number;
    };
  }

  request(): void {
    this.#requested = this.#started + 1;
  }

  /** Returns a function that reports whether the changes so far have been flushed. */
  watch(): () => boolean {
    const started = this.#started;
    return () => this.#written > started;
  }
}

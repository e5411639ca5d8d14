/**
 * A Lamport clock ("Time, Clocks, and the Ordering of Events", 1978), which orders messages
 * causally. Serf uses three. Times start at 1 and never decrease.
 */
export class LamportClock {
  #time: number;

  constructor(time = 1) {
    this.#time = Math.min(Math.max(1, Math.floor(time)), Number.MAX_SAFE_INTEGER);
  }

  get time(): number {
    return this.#time;
  }

  /** Returns the time for an outgoing message and advances the clock. */
  tick(): number {
    const time = this.#time;
    this.witness(time);
    return time;
  }

  /** Advances the clock past a received time. */
  witness(time: number): void {
    // Saturate at the largest safe integer rather than lose precision.
    if (time >= this.#time) this.#time = Math.min(time + 1, Number.MAX_SAFE_INTEGER);
  }
}

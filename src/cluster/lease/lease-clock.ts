/**
 * The time by which a lease expires. Linux stops the monotonic clock while it is suspended, so this one
 * also follows each forward jump of the wall clock. It may run ahead, so nothing may wait by it.
 */
import type { Clock } from '../../ports/clock.ts';

/** The clocks are read one after the other, and the wall clock has whole milliseconds. */
const noiseMs = 2;

export class LeaseClock {
  readonly #clock: Pick<Clock, 'monotonicMs' | 'wallMs'>;
  readonly #onJump: () => void;
  #offsetMs: number;
  #skippedMs = 0;

  constructor(clock: Pick<Clock, 'monotonicMs' | 'wallMs'>, onJump: () => void) {
    this.#clock = clock;
    this.#onJump = onJump;
    this.#offsetMs = clock.wallMs() - clock.monotonicMs();
  }

  /** Never decreases, so a lease stays expired when the wall clock is set back. */
  nowMs(): number {
    const monotonicMs = this.#clock.monotonicMs();
    const jumpMs = this.#clock.wallMs() - monotonicMs - this.#offsetMs;
    if (Math.abs(jumpMs) > noiseMs) this.#offsetMs += jumpMs;
    if (jumpMs > noiseMs) {
      this.#skippedMs += jumpMs;
      this.#onJump();
    }
    return monotonicMs + this.#skippedMs;
  }
}

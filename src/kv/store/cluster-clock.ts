/**
 * Cluster time: the latest time in the log plus the monotonic time since this member applied it.
 * Time during an election counts, because the next leader kept the clock as a follower. Wall clocks
 * play a part only after the whole cluster was stopped: see `downtime.ts`.
 */
import type { Clock } from '../../ports/clock.ts';

export class ClusterClock {
  readonly #clock: Clock;
  #offsetMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * The cluster time. Before the first entry it is the wall clock, to match the due times of queue
   * items migrated from release 0.2.
   */
  get nowMs(): number {
    const nowMs = this.#clock.monotonicMs() + this.#offsetMs;
    return Math.floor(Number.isFinite(nowMs) ? nowMs : Math.max(0, this.#clock.wallMs()));
  }

  /** The monotonic time at which cluster time reaches `atMs`, unless it jumps before. */
  monotonicAt(atMs: number): number {
    return atMs - this.#offsetMs;
  }

  /** A follower resets its estimate on each new time, so the drift of its clock never adds up. */
  observe(loggedMs: number, isLeader: boolean): void {
    const offsetMs = loggedMs - this.#clock.monotonicMs();
    this.#offsetMs = isLeader ? Math.max(this.#offsetMs, offsetMs) : offsetMs;
  }
}

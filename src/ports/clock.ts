/**
 * Time. The protocol never relies on the wall clock, which can jump in either direction. Elections,
 * leases and deadlines use the monotonic clock, which may run fast or slow but never goes back. In a
 * simulation both are virtual and differ from member to member (in offset, in rate, and by jumps),
 * and time passes only between events.
 */
import type { Cancel } from './callbacks.ts';

/** The maximum timer delay: just under 25 days, the limit of Node's timers. */
export const timerDelayMsMax = 2 ** 31 - 1;

/** A process's clocks and timers. */
export interface Clock {
  /**
   * Fractional milliseconds since an arbitrary origin, ≥ 0. Never decreases within a process, and
   * restarts with each process.
   */
  monotonicMs(): number;
  /** Milliseconds since the Unix epoch, for display and logs. May jump in either direction. */
  wallMs(): number;
  /**
   * Calls `callback` once, no earlier than `delayMs` (0 … {@link timerDelayMsMax}, fractions
   * allowed) of the monotonic clock from now, and never within this call. A pending timer keeps
   * the process alive.
   */
  after(delayMs: number, callback: () => void): Cancel;
  /**
   * Calls `callback` after all pending events of this event loop turn, and before waiting for
   * timers. Use it to batch a turn's work. Callbacks run in registration order; one that is
   * registered while they run waits for the next turn.
   */
  endOfTurn(callback: () => void): void;
  /**
   * Like `endOfTurn`, for the next slice of a bulk job. If the host's turns are long, it may run later
   * in the current turn, so do not use it to wait for I/O or for other callbacks.
   */
  nextSlice(callback: () => void): void;
}

/**
 * The worker's timer for the visibility timeout of one claim. Every step restarts that timeout, so
 * a restart only notes the new deadline, and the timer moves when it fires too early.
 */
import type { Cancel } from '../../ports/callbacks.ts';
import type { Clock } from '../../ports/clock.ts';
import { after } from '../../ports/sleep.ts';

export interface ClaimEvents {
  /** If given, it is called when half of the timeout has passed. */
  readonly onHalfway: (() => void) | undefined;
  onTimeout(): void;
}

export class ClaimTimer {
  /** Half of the timeout has passed. The owner clears this when it sends a renewal. */
  needsRenewal = false;
  readonly #clock: Clock;
  readonly #events: ClaimEvents;
  /** When the next event is due. */
  #dueMs = 0;
  /** The length of the second half, or undefined if the next event is the timeout. */
  #secondHalfMs: number | undefined;
  #armed: { readonly atMs: number; readonly cancel: Cancel } | undefined;

  constructor(clock: Clock, events: ClaimEvents) {
    this.#clock = clock;
    this.#events = events;
  }

  /** Whether at least half of the timeout is left. Only known with `onHalfway`. */
  get isEarly(): boolean {
    return this.#secondHalfMs !== undefined;
  }

  restart(timeoutMs: number): void {
    this.needsRenewal = false;
    this.#secondHalfMs = this.#events.onHalfway && timeoutMs / 2;
    this.#schedule(this.#secondHalfMs ?? timeoutMs);
  }

  cancel(): void {
    this.#armed?.cancel();
    this.#armed = undefined;
  }

  #schedule(delayMs: number): void {
    const atMs = this.#clock.monotonicMs() + delayMs;
    this.#dueMs = atMs;
    if (this.#armed !== undefined && this.#armed.atMs <= atMs) return;
    this.cancel();
    this.#armed = { atMs, cancel: after(this.#clock, delayMs, () => this.#fire(atMs)) };
  }

  #fire(atMs: number): void {
    this.#armed = undefined;
    if (this.#dueMs > atMs) return this.#schedule(this.#dueMs - this.#clock.monotonicMs());
    if (this.#secondHalfMs === undefined) return this.#events.onTimeout();
    // The second half counts from now, so that a renewal gets its time after a stalled event loop.
    this.#schedule(this.#secondHalfMs);
    this.#secondHalfMs = undefined;
    this.needsRenewal = true;
    this.#events.onHalfway?.();
  }
}

/**
 * Decides when a run has come to rest: `settleMs` after its last progress. A call is progress unless its name
 * keeps recurring, as that of a schedule or a polling loop does, which would never let the run end.
 */
import type { Clock } from '../ports/clock.ts';

/** In how many separate seconds a name counts as progress. A queue's work usually does end. */
const secondsMax = { queue: 100, other: 5 };
/** How long the end may wait for a moment at which no call is on its way. */
const gapWaitMs = 1_000;
/** Work counts as never settling after this much time without progress. */
const stalledMsMax = 40 * 86_400_000;
/** The same for a handler that no timer can wake. Its default timeout of an hour would hide that. */
const handlerStalledMsMax = 50 * 60_000;
/** A longer `settleMs` is cut short here if nothing is left to do, so that `check` still finds the finished items. */
const quietMsMax = 12 * 3_600_000;

export class Settling {
  /** When the run last made progress, or will have. */
  progressMs = 0;
  /** The names that no longer count. */
  readonly recurring = new Set<string>();
  readonly #clock: Clock;
  readonly #settleMs: number;
  readonly #seen = new Map<string, { seconds: number; lastMs: number }>();
  #travelsUntilMs = 0;
  /** When the latest timer of the application or a fake is due. */
  #timersUntilMs = 0;

  constructor(clock: Clock, settleMs: number) {
    this.#clock = clock;
    this.#settleMs = settleMs;
  }

  /** The time until the run is at rest, unless something happens. */
  get leftMs(): number {
    const restMs = this.progressMs + this.#settleMs;
    const gapMs = Math.min(this.#travelsUntilMs, restMs + gapWaitMs);
    return Math.max(restMs, gapMs) - this.#clock.monotonicMs();
  }

  /** The time until the run has been idle for so long that it may end before `settleMs`. */
  get quietInMs(): number {
    return this.progressMs + quietMsMax - this.#clock.monotonicMs();
  }

  get hasTimers(): boolean {
    return this.#timersUntilMs > this.#clock.monotonicMs();
  }

  /** The time until a wait that began at `fromMs` counts as never settling. */
  stalledInMs(fromMs: number, isHandler: boolean): number {
    const sinceMs = Math.max(fromMs, this.progressMs);
    const handlerEndMs = Math.max(sinceMs, this.#timersUntilMs) + handlerStalledMsMax;
    const endMs = Math.min(sinceMs + stalledMsMax, isHandler ? handlerEndMs : Infinity);
    return endMs - this.#clock.monotonicMs();
  }

  noteCall(name: string): void {
    // A worker renews the claim of a hanging step by itself.
    if (name.endsWith(': progress')) return;
    const nowMs = this.#clock.monotonicMs();
    const seen = this.#seen.getOrInsert(name, { seconds: 1, lastMs: nowMs });
    if (nowMs - seen.lastMs >= 1_000)
      Object.assign(seen, { seconds: seen.seconds + 1, lastMs: nowMs });
    if (seen.seconds <= secondsMax[name.startsWith('queue') ? 'queue' : 'other']) this.isBusyFor(0);
    else this.recurring.add(name);
  }

  noteTimer(delayMs: number): void {
    this.#timersUntilMs = Math.max(this.#timersUntilMs, this.#clock.monotonicMs() + delayMs);
  }

  noteTravel(delayMs: number): void {
    this.#travelsUntilMs = Math.max(this.#travelsUntilMs, this.#clock.monotonicMs() + delayMs);
  }

  isBusyFor(durationMs: number): void {
    this.progressMs = Math.max(this.progressMs, this.#clock.monotonicMs() + durationMs);
  }

  /** After a fault or a workload call, recurring work has something new to do. */
  restart(): void {
    this.#seen.clear();
    this.recurring.clear();
    this.isBusyFor(0);
  }
}

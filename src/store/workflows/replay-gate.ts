/**
 * Keeps a resumed workflow from starting new work before it has replayed what is already decided.
 * Otherwise an interrupted step would run again although the handler has since compensated for it.
 */
import type { Clock } from '../../ports/clock.ts';
import { keyOf, type Step, type StepRef } from '../../primitives/workflow/step-record.ts';

export class ReplayGate {
  readonly #clock: Clock;
  /** The keys of the steps that have ended or expired, until the handler calls them. */
  readonly #decided = new Set<string>();
  readonly #replaying = new Set<StepRef>();
  #replayed = 0;
  readonly #waiting: (() => void)[] = [];

  constructor(clock: Clock, steps: Iterable<Step>, nowMs: number) {
    this.#clock = clock;
    for (const step of steps)
      if (
        step.order !== undefined ||
        (step.endedMs === undefined && (step.wakeMs ?? Infinity) <= nowMs)
      )
        this.#decided.add(keyOf(step));
  }

  get isOpen(): boolean {
    return this.#decided.size === 0 && this.#replaying.size === 0;
  }

  begin(ref: StepRef): void {
    if (this.#decided.delete(keyOf(ref))) this.#replaying.add(ref);
  }

  /** Keeps the gate closed until `end`, for a turn that can lead to recorded steps. */
  hold(ref: StepRef): void {
    this.#replaying.add(ref);
  }

  end(ref: StepRef): void {
    if (!this.#replaying.delete(ref)) return;
    this.#replayed++;
    this.#check();
  }

  /** Resolves after a turn in which nothing was replayed. Some recorded steps may never be called. */
  pass(): Promise<void> {
    return new Promise((resolve) => {
      if (this.#waiting.push(resolve) === 1) this.#check();
    });
  }

  #check(): void {
    if (this.#waiting.length === 0 || this.#replaying.size > 0) return;
    const replayed = this.#replayed;
    this.#clock.endOfTurn(() => {
      if (this.#replayed !== replayed || this.#replaying.size > 0) return;
      for (const resolve of this.#waiting.splice(0)) resolve();
    });
  }
}

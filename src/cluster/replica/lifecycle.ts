/** Holds a replica's phase, which changes only as phase.ts allows. */
import { firstPhase, nextPhase, type Phase, type PhaseEvent } from './phase.ts';

type Listener = (phase: Phase, before: Phase) => void;

export class Lifecycle {
  #phase = firstPhase;
  readonly #listeners = new Set<Listener>();

  get phase(): Phase {
    return this.#phase;
  }

  send(event: PhaseEvent): void {
    const before = this.#phase;
    this.#phase = nextPhase(before, event);
    for (const listener of this.#listeners) listener(this.#phase, before);
  }

  /** Returns a function that unsubscribes. */
  onChange(listener: Listener): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Calls `listener` when the replica becomes ready for the first time. */
  onOpen(listener: () => void): void {
    this.onChange((phase, before) => phase.isOpen && !before.isOpen && listener());
  }
}

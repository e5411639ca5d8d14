/**
 * A shared memory budget for partial requests and unsent responses. When it is exceeded, the holder
 * that has gone longest without progress is evicted, so stalled streams cannot starve the others.
 */

/** A consumer of the budget. */
export interface BudgetHolder {
  /** Called on eviction. The holder's bytes are no longer counted. */
  onEvicted(): void;
}

export class MemoryBudget {
  readonly #bytesMax: number;
  /** Ordered by last progress, oldest first. */
  readonly #held = new Map<BudgetHolder, number>();
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The total bytes held. */
  get heldBytes(): number {
    return this.#bytes;
  }

  /** Updates a holder's usage, which counts as progress. A sole holder may exceed the budget. */
  hold(holder: BudgetHolder, bytes: number): void {
    this.release(holder);
    if (bytes === 0) return;
    this.#held.set(holder, bytes);
    this.#bytes += bytes;
    for (const longest of this.#held.keys()) {
      if (this.#bytes <= this.#bytesMax || this.#held.size === 1) return;
      this.release(longest);
      longest.onEvicted();
    }
  }

  release(holder: BudgetHolder): void {
    const bytes = this.#held.get(holder);
    if (bytes === undefined) return;
    this.#held.delete(holder);
    this.#bytes -= bytes;
  }
}

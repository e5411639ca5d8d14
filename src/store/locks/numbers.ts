/**
 * Numbers that tell apart what one process keeps below one key. They are used again: a store remembers
 * deleted keys for a while, and ever new ones would make it slow to look for those that are there.
 */

export class Numbers {
  readonly #used = new Map<string, Set<number>>();

  /** The lowest that is free. */
  take(below: string): number {
    const used = this.#used.get(below) ?? new Set();
    this.#used.set(below, used);
    let number = 0;
    while (used.has(number)) number++;
    used.add(number);
    return number;
  }

  /** Only once its key is surely gone. */
  giveBack(below: string, number: number): void {
    const used = this.#used.get(below);
    used?.delete(number);
    if (used?.size === 0) this.#used.delete(below);
  }
}

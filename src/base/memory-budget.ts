/**
 * A shared memory budget for partial requests and unsent responses. When it is exceeded, the holder
 * that has gone longest without progress is evicted, so stalled streams cannot starve the others.
 */

/** Who holds some of it. */
export interface RoomHolder {
  /** There is no room for it any more; what it held is not counted any longer. */
  onEvicted(): void;
}

export class MemoryBudget {
  readonly #bytesMax: number;
  /** Who got on longest ago comes first. */
  readonly #held = new Map<RoomHolder, number>();
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** What all hold together. */
  get heldBytes(): number {
    return this.#bytes;
  }

  /** Says how much this one holds by now: it has got on. One alone may hold more than there is. */
  hold(holder: RoomHolder, bytes: number): void {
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

  release(holder: RoomHolder): void {
    const bytes = this.#held.get(holder);
    if (bytes === undefined) return;
    this.#held.delete(holder);
    this.#bytes -= bytes;
  }
}

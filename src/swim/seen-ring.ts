/**
 * Deduplicates gossiped messages in a ring of 512 slots, indexed by Lamport time modulo its length.
 * Messages more than one ring length older than the clock are dropped.
 *
 * Invariant: a slot holds entries of one Lamport time only; at most `perTimeMax` of them.
 */

/** The number of Lamport times retained. It must be the same on all members. */
export const ringSlots = 512;
/** The maximum number of entries per Lamport time, which concurrent senders can share. */
const perTimeMax = 1_024;

/** The result of adding an entry. */
export type Novelty = 'new' | 'seen' | 'old' | 'full';

export class SeenRing<T> {
  readonly #same: (a: T, b: T) => boolean;
  readonly #slots: ({ time: number; entries: T[] } | undefined)[] = new Array(ringSlots);

  constructor(same: (a: T, b: T) => boolean) {
    this.#same = same;
  }

  /** Records an entry with Lamport time `time`. `clockTime` is the local clock's current time. */
  add(time: number, clockTime: number, entry: T): Novelty {
    if (clockTime > ringSlots && time < clockTime - ringSlots) return 'old';
    const slot = this.#slots[time % ringSlots];
    if (slot === undefined || slot.time < time) {
      this.#slots[time % ringSlots] = { time, entries: [entry] };
      return 'new';
    }
    if (slot.time > time) return 'old';
    if (slot.entries.some((other) => this.#same(entry, other))) return 'seen';
    if (slot.entries.length >= perTimeMax) return 'full';
    slot.entries.push(entry);
    return 'new';
  }

  /** Yields all retained entries. */
  *all(): IterableIterator<{ time: number; entry: T }> {
    for (const slot of this.#slots) {
      if (slot === undefined) continue;
      for (const entry of slot.entries) yield { time: slot.time, entry };
    }
  }
}

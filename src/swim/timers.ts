/**
 * The core's timer queue, a binary heap. The driver wakes the core when the earliest is due.
 * Cancelled entries remain until they reach the top, which takes minutes at most.
 *
 * Invariant: entries of the same time run in the order in which they were set.
 */

/** A scheduled action. */
export interface Timer {
  readonly atMs: number;
  cancel(): void;
}

class Entry implements Timer {
  readonly atMs: number;
  readonly order: number;
  action: (() => void) | undefined;

  constructor(atMs: number, order: number, action: () => void) {
    this.atMs = atMs;
    this.order = order;
    this.action = action;
  }

  cancel(): void {
    this.action = undefined;
  }

  isBefore(other: Entry): boolean {
    return this.atMs < other.atMs || (this.atMs === other.atMs && this.order < other.order);
  }
}

export class Timers {
  readonly #heap: Entry[] = [];
  #order = 0;

  /** Schedules `action` to run at `atMs`. */
  at(atMs: number, action: () => void): Timer {
    const entry = new Entry(atMs, this.#order++, action);
    const heap = this.#heap;
    let place = heap.length;
    while (place > 0) {
      const parent = (place - 1) >> 1;
      if (!entry.isBefore(heap[parent]!)) break;
      heap[place] = heap[parent]!;
      place = parent;
    }
    heap[place] = entry;
    return entry;
  }

  /** When the earliest timer is due, or `Infinity` if there is none. */
  get nextAtMs(): number {
    const heap = this.#heap;
    while (heap.length > 0 && heap[0]!.action === undefined) this.#removeFirst();
    return heap.length > 0 ? heap[0]!.atMs : Number.POSITIVE_INFINITY;
  }

  /** Runs all timers that are due at `nowMs`. Timers that they schedule run in a later call. */
  run(nowMs: number): void {
    // Defer timers that an action schedules for now, so that a bug cannot cause an endless loop.
    const orderEnd = this.#order;
    while (this.nextAtMs <= nowMs) {
      const first = this.#heap[0]!;
      if (first.order >= orderEnd) return;
      this.#removeFirst();
      first.action!();
    }
  }

  clear(): void {
    this.#heap.length = 0;
  }

  #removeFirst(): void {
    const heap = this.#heap;
    const last = heap.pop()!;
    if (heap.length === 0) return;
    let place = 0;
    for (;;) {
      let child = place * 2 + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && heap[child + 1]!.isBefore(heap[child]!)) child++;
      if (!heap[child]!.isBefore(last)) break;
      heap[place] = heap[child]!;
      place = child;
    }
    heap[place] = last;
  }
}

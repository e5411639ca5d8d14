/**
 * The core's timer queue, a binary heap. The driver wakes the core when the earliest is due.
 * Cancelled entries remain until they reach the top, which takes minutes at most.
 *
 * Invariant: entries of the same time run in the order in which they were set.
 */
import { MinHeap } from '../base/min-heap.ts';

/** A scheduled action. */
export interface Timer {
  readonly atMs: number;
  cancel(): void;
}

class Entry implements Timer {
  readonly atMs: number;
  action: (() => void) | undefined;

  constructor(atMs: number, action: () => void) {
    this.atMs = atMs;
    this.action = action;
  }

  cancel(): void {
    this.action = undefined;
  }
}

export class Timers {
  readonly #heap = new MinHeap<Entry>();

  /** Schedules `action` to run at `atMs`. */
  at(atMs: number, action: () => void): Timer {
    const entry = new Entry(atMs, action);
    this.#heap.add(atMs, entry);
    return entry;
  }

  /** When the earliest timer is due, or `Infinity` if there is none. */
  get nextAtMs(): number {
    const heap = this.#heap;
    while (heap.size > 0 && heap.first!.value.action === undefined) heap.take();
    return heap.first?.rank ?? Number.POSITIVE_INFINITY;
  }

  /** Runs all timers that are due at `nowMs`. Timers that they schedule run in a later call. */
  run(nowMs: number): void {
    // Defer timers that an action schedules for now, so that a bug cannot cause an endless loop.
    const { added } = this.#heap;
    while (this.nextAtMs <= nowMs) {
      if (this.#heap.first!.number >= added) return;
      this.#heap.take()!.action!();
    }
  }

  clear(): void {
    this.#heap.retain(() => false);
  }
}

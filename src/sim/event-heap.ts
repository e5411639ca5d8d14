/**
 * The simulator's event queue, ordered by (time, sequence). Simultaneous events run in scheduling
 * order, so a run depends only on its seed.
 *
 * Cancelled events are skipped when due, and purged once they are the majority.
 */

import { assert } from '../base/assert.ts';
import { MinHeap } from '../base/min-heap.ts';

/** The maximum number of pending events. More indicates a runaway scheduling loop. */
export const eventsMax = 2 ** 22;
const tooManyEvents = `too many pending simulation events (${eventsMax})`;

/** A scheduled event. */
export interface EventTicket<Owner = unknown> {
  readonly owner: Owner | null;
  readonly label: string;
  /** Undefined once the event has run or was cancelled. */
  action: (() => void) | undefined;
}

/** Scheduled events, each with an optional `Owner`. */
export class EventHeap<Owner> {
  readonly #heap = new MinHeap<EventTicket<Owner>>();
  #cancelled = 0;

  /** The time, sequence number, owner and label of the last popped event. */
  time = 0;
  sequence = 0;
  owner: Owner | null = null;
  label = '';

  /** The number of pending events, excluding cancelled ones. */
  get size(): number {
    return this.#heap.size - this.#cancelled;
  }

  /**
   * Schedules `action` at `time` ≥ 0, described by the constant `label`. Returns a ticket for
   * {@link cancel}.
   */
  push(time: number, owner: Owner | null, label: string, action: () => void): EventTicket {
    assert(this.#heap.size < eventsMax, tooManyEvents);
    const ticket = { owner, label, action };
    this.#heap.add(time, ticket);
    return ticket;
  }

  /** Cancels an event. Does nothing if it has already run. */
  cancel(ticket: EventTicket): void {
    if (ticket.action === undefined) return;
    ticket.action = undefined;
    this.#cancelled++;
    if (this.#cancelled <= 1024 || this.#cancelled * 2 <= this.#heap.size) return;
    this.#heap.retain(({ action }) => action !== undefined);
    this.#cancelled = 0;
  }

  /** When the next event happens; infinite if there is none. */
  nextTime(): number {
    this.#dropCancelled();
    return this.#heap.first?.rank ?? Number.POSITIVE_INFINITY;
  }

  /** Removes the next event and returns its action, or `undefined` if there is none. */
  pop(): (() => void) | undefined {
    this.#dropCancelled();
    const { first } = this.#heap;
    if (first === undefined) return undefined;
    const ticket = this.#heap.take()!;
    this.time = first.rank;
    this.sequence = first.number;
    this.owner = ticket.owner;
    this.label = ticket.label;
    const { action } = ticket;
    ticket.action = undefined;
    return action;
  }

  #dropCancelled(): void {
    while (this.#cancelled > 0 && this.#heap.first!.value.action === undefined) {
      this.#cancelled--;
      this.#heap.take();
    }
  }
}

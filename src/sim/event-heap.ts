/**
 * The simulator's event queue, ordered by (time, sequence). Simultaneous events run in scheduling
 * order, so a run depends only on its seed.
 *
 * It is a 4-ary heap in typed arrays, which is shallower than a binary heap and keeps siblings
 * adjacent. Actions are stored in reusable slots, so events allocate no objects. Cancelled events
 * are skipped when due, and purged once they are the majority.
 */
import { assert } from '../base/assert.ts';

/** The maximum number of pending events. More indicates a runaway scheduling loop. */
export const eventsMax = 2 ** 22;

/** The maximum number of events per world, which keeps event ids (tickets) below 2^53. */
export const sequenceMax = 2 ** 31;

/** Scheduled events, each with an optional `Owner`. */
export class EventHeap<Owner> {
  #size = 0;
  #cancelled = 0;
  #nextSequence = 0;
  // The heap itself, in heap order.
  #times = new Float64Array(1024);
  #sequences = new Float64Array(1024);
  #slots = new Int32Array(1024);
  // The contents of the slots, and the list of free slots.
  readonly #actions: ((() => void) | undefined)[] = [];
  readonly #owners: (Owner | null)[] = [];
  readonly #labels: string[] = [];
  readonly #sequenceOfSlot: number[] = [];
  readonly #free: number[] = [];

  /** The time, sequence number, owner and label of the last popped event. */
  time = 0;
  sequence = 0;
  owner: Owner | null = null;
  label = '';

  /** The number of pending events, excluding cancelled ones. */
  get size(): number {
    return this.#size - this.#cancelled;
  }

  /**
   * Schedules `action` at `time` ≥ 0, described by the constant `label`. Returns an id for
   * {@link cancel}.
   */
  push(time: number, owner: Owner | null, label: string, action: () => void): EventTicket {
    const slot = this.#free.pop() ?? this.#actions.length;
    const sequence = this.#nextSequence++;
    assert(sequence < sequenceMax, 'the simulation exceeded its maximum number of events');
    this.#actions[slot] = action;
    this.#owners[slot] = owner;
    this.#labels[slot] = label;
    this.#sequenceOfSlot[slot] = sequence;
    if (this.#size === this.#slots.length) this.#grow();
    this.#siftUp(this.#size++, time, sequence, slot);
    return (sequence * eventsMax + slot) as EventTicket;
  }

  /** Cancels an event. Does nothing if it has already run. */
  cancel(ticket: EventTicket): void {
    const slot = ticket % eventsMax;
    const sequence = Math.floor(ticket / eventsMax);
    if (this.#sequenceOfSlot[slot] !== sequence || this.#actions[slot] === undefined) return;
    this.#actions[slot] = undefined;
    this.#owners[slot] = null;
    this.#cancelled++;
    if (this.#cancelled > 1024 && this.#cancelled * 2 > this.#size) this.#purgeCancelled();
  }

  /** When the next event happens; infinite if there is none. */
  nextTime(): number {
    this.#dropCancelled();
    return this.#size === 0 ? Number.POSITIVE_INFINITY : this.#times[0]!;
  }

  /** Removes the next event and returns its action, or `undefined` if there is none. */
  pop(): (() => void) | undefined {
    this.#dropCancelled();
    if (this.#size === 0) return undefined;
    const slot = this.#slots[0]!;
    this.time = this.#times[0]!;
    this.sequence = this.#sequences[0]!;
    this.owner = this.#owners[slot]!;
    this.label = this.#labels[slot]!;
    const action = this.#actions[slot]!;
    this.#removeFirst();
    return action;
  }

  #dropCancelled(): void {
    while (this.#size > 0 && this.#actions[this.#slots[0]!] === undefined) {
      this.#cancelled--;
      this.#removeFirst();
    }
  }

  #removeFirst(): void {
    this.#release(this.#slots[0]!);
    const last = --this.#size;
    if (last > 0) this.#siftDown(0, this.#times[last]!, this.#sequences[last]!, this.#slots[last]!);
  }

  #release(slot: number): void {
    this.#actions[slot] = undefined;
    this.#owners[slot] = null;
    this.#sequenceOfSlot[slot] = -1;
    this.#free.push(slot);
  }

  /** Sifts an event up from a vacant position until its parent is earlier. */
  #siftUp(position: number, time: number, sequence: number, slot: number): void {
    const times = this.#times;
    const sequences = this.#sequences;
    const slots = this.#slots;
    let at = position;
    while (at > 0) {
      const parent = (at - 1) >> 2;
      const parentTime = times[parent]!;
      if (parentTime < time || (parentTime === time && sequences[parent]! < sequence)) break;
      times[at] = parentTime;
      sequences[at] = sequences[parent]!;
      slots[at] = slots[parent]!;
      at = parent;
    }
    times[at] = time;
    sequences[at] = sequence;
    slots[at] = slot;
  }

  /** Sifts an event down from a vacant position until no child is earlier. */
  #siftDown(position: number, time: number, sequence: number, slot: number): void {
    const times = this.#times;
    const sequences = this.#sequences;
    const slots = this.#slots;
    const size = this.#size;
    let at = position;
    for (;;) {
      const first = 4 * at + 1;
      if (first >= size) break;
      let child = first;
      let childTime = times[first]!;
      let childSequence = sequences[first]!;
      const end = Math.min(first + 4, size);
      for (let other = first + 1; other < end; other++) {
        const otherTime = times[other]!;
        if (otherTime > childTime) continue;
        const otherSequence = sequences[other]!;
        if (otherTime === childTime && otherSequence > childSequence) continue;
        child = other;
        childTime = otherTime;
        childSequence = otherSequence;
      }
      if (childTime > time || (childTime === time && childSequence > sequence)) break;
      times[at] = childTime;
      sequences[at] = childSequence;
      slots[at] = slots[child]!;
      at = child;
    }
    times[at] = time;
    sequences[at] = sequence;
    slots[at] = slot;
  }

  /** Purges cancelled events and rebuilds the heap. */
  #purgeCancelled(): void {
    let kept = 0;
    for (let at = 0; at < this.#size; at++) {
      const slot = this.#slots[at]!;
      if (this.#actions[slot] === undefined) {
        this.#release(slot);
        continue;
      }
      this.#times[kept] = this.#times[at]!;
      this.#sequences[kept] = this.#sequences[at]!;
      this.#slots[kept++] = slot;
    }
    this.#size = kept;
    this.#cancelled = 0;
    for (let at = (kept - 2) >> 2; at >= 0; at--) {
      this.#siftDown(at, this.#times[at]!, this.#sequences[at]!, this.#slots[at]!);
    }
  }

  #grow(): void {
    const length = this.#slots.length * 2;
    assert(this.#size < eventsMax, () => `too many pending simulation events (${this.#size})`);
    const times = new Float64Array(length);
    times.set(this.#times);
    this.#times = times;
    const sequences = new Float64Array(length);
    sequences.set(this.#sequences);
    this.#sequences = sequences;
    const slots = new Int32Array(length);
    slots.set(this.#slots);
    this.#slots = slots;
  }
}

declare const ticketBrand: unique symbol;
/** Identifies a scheduled event. */
export type EventTicket = number & { readonly [ticketBrand]: true };

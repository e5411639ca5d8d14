/**
 * Seeks in a recording by event count or time. Periodic checkpoints keep each seek to a few steps.
 * The recording may still be growing.
 */
import { GrowingMoment, type Moment, type Underway } from './moment.ts';
import type { Recorded, SaidFact } from './recording.ts';

/** How many events lie between two moments that are kept. */
const keptEvery = 256;

/** How long a message is taken to be under way whose end is not known yet. */
const usualWayMs = 40;

/** A line of the story, and the number of its event: 1 is the first. */
export interface StoryLine extends SaidFact {
  readonly atMs: number;
  readonly event: number;
}

/** A message on its way at some time. */
export interface MessageOnWay extends Underway {
  /** How much of its way lies behind it: 0 … 1. */
  readonly fraction: number;
  /** How long its whole way takes. */
  readonly wayMs: number;
  /** Whether it will never arrive. */
  readonly lost: boolean;
}

export class Playback {
  readonly #events: readonly Recorded[];
  readonly #kept: Moment[] = [new GrowingMoment()];
  readonly #ends = new Map<number, { readonly atMs: number; readonly lost: boolean }>();
  readonly #story: StoryLine[] = [];
  #read = 0;

  /** Plays these events; those that are added to the list later belong to it as well. */
  constructor(events: readonly Recorded[]) {
    this.#events = events;
  }

  /** How many events there are. */
  get length(): number {
    return this.#events.length;
  }

  /** When the last event was. */
  get endMs(): number {
    return this.#events.at(-1)?.atMs ?? 0;
  }

  /** All that was said, in order. */
  get story(): readonly StoryLine[] {
    this.#readOn();
    return this.#story;
  }

  /** How the cluster stood after the first `count` events: 0 … {@link length}. */
  after(count: number): Moment {
    const end = Math.max(0, Math.min(this.length, Math.floor(count)));
    const wanted = Math.floor(end / keptEvery);
    while (this.#kept.length <= wanted) {
      this.#kept.push(this.#onFrom(this.#kept.at(-1)!, this.#kept.length * keptEvery));
    }
    return this.#onFrom(this.#kept[wanted]!, end);
  }

  /** How many events have happened by a time. */
  countAt(timeMs: number): number {
    let low = 0;
    let high = this.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#events[middle]!.atMs <= timeMs) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Messages under way at a time, in a moment of that time or shortly before. */
  messages(moment: Moment, timeMs = moment.atMs): readonly MessageOnWay[] {
    this.#readOn();
    return [...moment.underway.values()].map((message) => {
      const end = this.#ends.get(message.message);
      const wayMs = (end?.atMs ?? Math.max(this.endMs, message.atMs + usualWayMs)) - message.atMs;
      const fraction = wayMs <= 0 ? 1 : Math.max(0, Math.min(1, (timeMs - message.atMs) / wayMs));
      return { ...message, fraction, wayMs, lost: end?.lost ?? false };
    });
  }

  #onFrom(before: Moment, count: number): Moment {
    if (before.count === count) return before;
    const moment = new GrowingMoment(before);
    while (moment.count < count) moment.add(this.#events[moment.count]!);
    return moment;
  }

  /** Takes note of ends and lines among the events that are new. */
  #readOn(): void {
    for (; this.#read < this.#events.length; this.#read++) {
      const event = this.#events[this.#read]!;
      if (event.type === 'arrived' || event.type === 'lost') {
        this.#ends.set(event.message, { atMs: event.atMs, lost: event.type === 'lost' });
      } else if (event.type === 'said') {
        this.#story.push({ ...event, event: this.#read + 1 });
      }
    }
  }
}

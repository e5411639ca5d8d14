/**
 * Seeks in a recording by event count or time. Periodic checkpoints keep each seek to a few steps.
 * The recording may still be growing.
 */
import { GrowingMoment, type Moment, type Underway } from './moment.ts';
import type { Recorded, SaidFact } from './recording.ts';

/** The number of events between checkpoints. */
const keptEvery = 256;

/** The assumed latency of a message whose fate is not recorded yet. */
const usualWayMs = 40;

/** A timeline entry and its 1-based event number. */
export interface StoryLine extends SaidFact {
  readonly atMs: number;
  readonly event: number;
}

/** A message in flight at a given time. */
export interface MessageOnWay extends Underway {
  /** Its progress, from 0 to 1. */
  readonly fraction: number;
  /** Its total transit time. */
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

  /** Plays `events`, including any that are appended later. */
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

  /** All timeline entries, in order. */
  get story(): readonly StoryLine[] {
    this.#readOn();
    return this.#story;
  }

  /** The cluster's state after the first `count` events: 0 … {@link length}. */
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

  /** The messages in flight at `timeMs`, given a state at or shortly before that time. */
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

  /** Indexes the message outcomes and timeline entries among new events. */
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

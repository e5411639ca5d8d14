/**
 * Seeks in a recording by event count or time. Periodic checkpoints keep each seek to a few steps.
 * The recording may still be growing.
 */

import { partitionPoint } from '../base/partition-point.ts';
import { GrowingMoment, type InFlightMessage, type Moment } from './moment.ts';
import type { Recorded, SaidFact } from './recording.ts';

/** The number of events between checkpoints. */
const checkpointEvery = 256;

/** The assumed latency of a message whose arrival or loss is not recorded yet. */
const assumedLatencyMs = 40;

/** A timeline entry and its 1-based event number. */
export interface StoryLine extends SaidFact {
  readonly atMs: number;
  readonly event: number;
}

/** A message in flight at a given time. */
export interface MessageProgress extends InFlightMessage {
  /** Its progress, from 0 to 1. */
  readonly fraction: number;
  /** Its total transit time. */
  readonly wayMs: number;
  /** Whether it will never arrive. */
  readonly lost: boolean;
}

export class Playback {
  readonly #events: readonly Recorded[];
  readonly #checkpoints: Moment[] = [new GrowingMoment()];
  readonly #outcomes = new Map<number, { readonly atMs: number; readonly lost: boolean }>();
  readonly #story: StoryLine[] = [];
  #indexedCount = 0;

  /** Plays `events`, including any that are appended later. */
  constructor(events: readonly Recorded[]) {
    this.#events = events;
  }

  /** How many events there are. */
  get length(): number {
    return this.#events.length;
  }

  /** The time of the last event. */
  get endMs(): number {
    return this.#events.at(-1)?.atMs ?? 0;
  }

  /** All timeline entries, in order. */
  get story(): readonly StoryLine[] {
    this.#indexNewEvents();
    return this.#story;
  }

  /** The cluster's state after the first `count` events: 0 … {@link length}. */
  after(count: number): Moment {
    const end = Math.max(0, Math.min(this.length, Math.floor(count)));
    const checkpoint = Math.floor(end / checkpointEvery);
    while (this.#checkpoints.length <= checkpoint) {
      this.#checkpoints.push(
        this.#replayFrom(this.#checkpoints.at(-1)!, this.#checkpoints.length * checkpointEvery),
      );
    }
    return this.#replayFrom(this.#checkpoints[checkpoint]!, end);
  }

  event(index: number): Recorded {
    return this.#events[index]!;
  }

  /** How many events have happened by a time. */
  countAt(timeMs: number): number {
    return partitionPoint(0, this.length, (at) => this.#events[at]!.atMs <= timeMs);
  }

  /** The messages in flight at `timeMs`, given a state at or shortly before that time. */
  messages(moment: Moment, timeMs = moment.atMs): readonly MessageProgress[] {
    this.#indexNewEvents();
    return [...moment.inFlight.values()].map((message) => {
      const end = this.#outcomes.get(message.message);
      const wayMs =
        (end?.atMs ?? Math.max(this.endMs, message.atMs + assumedLatencyMs)) - message.atMs;
      const fraction = wayMs <= 0 ? 1 : Math.max(0, Math.min(1, (timeMs - message.atMs) / wayMs));
      return { ...message, fraction, wayMs, lost: end?.lost ?? false };
    });
  }

  #replayFrom(before: Moment, count: number): Moment {
    if (before.count === count) return before;
    const moment = new GrowingMoment(before);
    while (moment.count < count) moment.add(this.#events[moment.count]!);
    return moment;
  }

  /** Indexes the message outcomes and timeline entries among new events. */
  #indexNewEvents(): void {
    for (; this.#indexedCount < this.#events.length; this.#indexedCount++) {
      const event = this.#events[this.#indexedCount]!;
      if (event.type === 'arrived' || event.type === 'lost') {
        this.#outcomes.set(event.message, { atMs: event.atMs, lost: event.type === 'lost' });
      } else if (event.type === 'said') {
        this.#story.push({ ...event, event: this.#indexedCount + 1 });
      }
    }
  }
}

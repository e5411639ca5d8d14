/**
 * The notable events of a run, for text and HTML reports: leader changes, crashes, network faults
 * and data loss. The full event trace is separate.
 */

import type { GroupId } from '../../engine/ids.ts';
import type { SaidFact } from '../../recording/recording.ts';

/** The kind of an event, which sets its colour in the HTML report. */
export type StoryKind = Exclude<SaidFact['kind'], 'client'>;

export interface StoryEvent {
  readonly atMs: number;
  /** The member concerned, if any. */
  readonly who: string | undefined;
  readonly kind: StoryKind;
  readonly text: string;
  /** The group of a `leader` event. */
  readonly group: GroupId | undefined;
}

/** The maximum number of events per run. Later ones are only counted, except for violations. */
const eventsMax = 5_000;

export class Story {
  readonly events: StoryEvent[] = [];
  #omitted = 0;
  readonly #nowMs: () => number;
  readonly #onEvent: ((event: StoryEvent) => void) | undefined;

  constructor(nowMs: () => number, onEvent?: (event: StoryEvent) => void) {
    this.#nowMs = nowMs;
    this.#onEvent = onEvent;
  }

  /** The number of dropped events. */
  get omitted(): number {
    return this.#omitted;
  }

  record(kind: StoryKind, who: string | undefined, text: string, group?: GroupId): void {
    const event = { atMs: this.#nowMs(), who, kind, text, group };
    this.#onEvent?.(event);
    if (this.events.length >= eventsMax && kind !== 'violation') {
      this.#omitted++;
      return;
    }
    this.events.push(event);
  }
}

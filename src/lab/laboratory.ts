/** The interface between the web UI and any kind of laboratory. */
import type { Recorded, Recording } from '../recording/recording.ts';
import type { Act, Session, TimedAction } from './session.ts';

export interface Laboratory {
  /** What has happened, in the form of a recording; it grows. */
  readonly events: readonly Recorded[];
  /** Virtual milliseconds since the beginning: a whole number. */
  readonly nowMs: number;
  /** The seed and all that was done: a new laboratory of it comes to the same. */
  readonly session: Session;
  /**
   * Lets the world go on until something more is recorded, at most for so long. Deeds of the session
   * happen when their time comes. To be called again only once it has settled.
   */
  advance(limitMs: number): Promise<void>;
  /** Does something now; what cannot be done, as killing the dead, changes nothing. */
  act(act: Act): TimedAction;
  recording(): Recording;
}

/** Lets deeds happen at their times, and time pass in whole milliseconds between them. */
export class Timetable {
  readonly #deeds: TimedAction[];
  readonly #session: Session;
  #next = 0;

  constructor(session: Session) {
    this.#session = session;
    this.#deeds = [...session.deeds];
  }

  get session(): Session {
    return { ...this.#session, deeds: [...this.#deeds] };
  }

  /** The deeds whose time has come; each is given out once. */
  *due(nowMs: number): Generator<TimedAction> {
    for (let deed = this.#deeds[this.#next]; deed !== undefined; deed = this.#deeds[this.#next]) {
      if (deed.atMs > nowMs) return;
      this.#next++;
      yield deed;
    }
  }

  /** Something was done just now: what was to come after it will not come. */
  add(act: Act, nowMs: number): TimedAction {
    const deed = { ...act, atMs: nowMs };
    this.#deeds.splice(this.#next, Number.POSITIVE_INFINITY, deed);
    this.#next++;
    return deed;
  }
}

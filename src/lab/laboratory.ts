/** The interface between the web UI and any kind of laboratory. */
import type { Recorded, Recording } from '../recording/recording.ts';
import type { Act, Session, TimedAction } from './session.ts';

export interface Laboratory {
  /** The events recorded so far. The array grows. */
  readonly events: readonly Recorded[];
  /** Virtual milliseconds since the beginning: a whole number. */
  readonly nowMs: number;
  /** The seed and all actions. Replaying them reproduces this laboratory's state. */
  readonly session: Session;
  /**
   * Advances until a new event is recorded, for at most `limitMs`, running the session's actions
   * when they are due. Calls must not overlap.
   */
  advance(limitMs: number): Promise<void>;
  /** Performs an action now. An impossible one, such as killing a stopped member, has no effect. */
  act(act: Act): TimedAction;
  recording(): Recording;
}

/** Schedules a session's actions, at whole milliseconds. */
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

  /** Yields each due action once. */
  *due(nowMs: number): Generator<TimedAction> {
    for (let deed = this.#deeds[this.#next]; deed !== undefined; deed = this.#deeds[this.#next]) {
      if (deed.atMs > nowMs) return;
      this.#next++;
      yield deed;
    }
  }

  /** Adds an action at the current time and discards all pending ones. */
  add(act: Act, nowMs: number): TimedAction {
    const deed = { ...act, atMs: nowMs };
    this.#deeds.splice(this.#next, Number.POSITIVE_INFINITY, deed);
    this.#next++;
    return deed;
  }
}

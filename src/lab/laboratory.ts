/**
 * The interface between the web UI and a laboratory: a simulated Raft or gossip cluster that the
 * user controls interactively.
 */
import type { Recorded, Recording } from '../recording/recording.ts';
import type { Act, Session, TimedAction } from './session.ts';

export interface Laboratory {
  /** The events recorded so far. The array grows. */
  readonly events: readonly Recorded[];
  /** Virtual milliseconds since the start, as an integer. */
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

/** Schedules the user's recorded actions for replay, at whole milliseconds. */
export class Timetable {
  readonly #actions: TimedAction[];
  readonly #session: Session;
  #next = 0;

  constructor(session: Session) {
    this.#session = session;
    this.#actions = [...session.actions];
  }

  get session(): Session {
    return { ...this.#session, actions: [...this.#actions] };
  }

  /** Yields each due action once. */
  *due(nowMs: number): Generator<TimedAction> {
    for (
      let action = this.#actions[this.#next];
      action !== undefined;
      action = this.#actions[this.#next]
    ) {
      if (action.atMs > nowMs) return;
      this.#next++;
      yield action;
    }
  }

  /** Adds an action at the current time and discards all pending ones. */
  add(act: Act, nowMs: number): TimedAction {
    const action = { ...act, atMs: nowMs };
    this.#actions.splice(this.#next, Number.POSITIVE_INFINITY, action);
    this.#next++;
    return action;
  }
}

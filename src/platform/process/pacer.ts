/**
 * Separates the slices of a background job. Yielding to the event loop is not enough: a request needs
 * several turns on several members, and would wait for a slice in each of them.
 */
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';

/** About ten times the length of a slice. */
const pauseMs = 20;

export class Pacer {
  readonly #mayPause: () => boolean;

  /** @param mayPause false while something waits for the job, which then runs at full speed */
  constructor(mayPause = (): boolean => false) {
    this.#mayPause = mayPause;
  }

  next(): Promise<void> {
    return this.#mayPause() ? sleep(pauseMs) : nextTurn();
  }
}

/**
 * Runs large range reads incrementally, yielding between steps. Concurrency is limited, because
 * each pins a store snapshot and a growing response; further reads are queued.
 */
import { QuorateError } from '../base/errors.ts';
import type { Clock } from '../ports/clock.ts';

/** Keys that are read in one turn: some ten milliseconds. */
const stepKeys = 2000;
const atOnceMax = 64;
/** Beyond it `too-many-requests`. */
const waitingMax = 10_000;

/** What is read in steps; to be closed. */
export interface LongRead<Response> {
  /** Answers whether there is more to read. */
  step(keysMax: number): boolean;
  answer(): Response;
  close(): void;
}

export class LongReads {
  readonly #clock: Pick<Clock, 'after'>;
  readonly #waiting: (() => void)[] = [];
  #count = 0;

  constructor(clock: Pick<Clock, 'after'>) {
    this.#clock = clock;
  }

  /**
   * The answer; or undefined, once there is a place, where there was none: what waits holds nothing, so
   * that the read has to begin anew.
   * @param check throws when nobody needs the answer any more
   */
  async read<Response>(long: LongRead<Response>, check: () => void): Promise<Response | undefined> {
    if (this.#count < atOnceMax) return this.#inSteps(long, check);
    long.close();
    if (this.#waiting.length >= waitingMax) {
      throw new QuorateError('too-many-requests', 'too many large range reads are in progress');
    }
    await new Promise<void>((resolve) => void this.#waiting.push(resolve));
    check();
    return undefined;
  }

  async #inSteps<Response>(long: LongRead<Response>, check: () => void): Promise<Response> {
    this.#count++;
    try {
      while (long.step(stepKeys)) {
        await new Promise<void>((resolve) => void this.#clock.after(0, resolve));
        check();
      }
      return long.answer();
    } finally {
      this.#count--;
      long.close();
      // Who is called may have gone, or need no place any more: so the last one calls all.
      const called = this.#waiting.splice(0, this.#count === 0 ? this.#waiting.length : 1);
      for (const call of called) call();
    }
  }
}

/** The work of users that the store runs: told to end when the store closes, and waited for a while. */
import { FiredSignal } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { type Asking, Wait } from './asking.ts';

/** Looked at before anything waits for its turn. @throws QuorateError `invalid-config` */
export function checkWork(work: unknown): void {
  if (typeof work === 'function') return;
  throw new QuorateError('invalid-config', `the work to do is a function, not ${typeof work}`);
}

export class Works {
  /** Fires when the store begins to close: nothing new begins, and what runs shall come to its end. */
  readonly ending = new FiredSignal();
  readonly #asking: Asking;
  readonly #running = new Set<Promise<unknown>>();

  constructor(asking: Asking) {
    this.#asking = asking;
  }

  /** Settles as the work does, or when the store has closed and waits no longer. */
  async run<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    const running = (async () => work())();
    const wait = new Wait(this.#asking);
    const over = wait.for(running).finally(() => {
      this.#running.delete(over);
      wait.end();
    });
    this.#running.add(over);
    return over;
  }

  /** Tells all work to end, and waits until it has, or for so long. */
  async end(graceMs: number): Promise<void> {
    this.ending.fire(new QuorateError('closing', 'the store is closing'));
    const wait = new Wait(this.#asking, { timeoutMs: graceMs });
    // What is released last may begin something new, such as giving a lock back.
    while (this.#running.size > 0 && wait.over === undefined) {
      await wait.for(Promise.allSettled(this.#running)).catch(() => {});
    }
    wait.end();
  }
}

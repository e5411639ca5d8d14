/**
 * Sends calls in order, a limited number at a time, in batches of their own. So a flood of cache calls
 * neither delays the store's other calls, nor uses up their `pendingBytesMax`.
 */
import { endOfTurn } from '../../ports/sleep.ts';
import type { Rule } from '../../primitives/view.ts';
import type { Reply } from '../runtime/calls.ts';
import type { Core } from '../runtime/core.ts';
import { Executor } from '../runtime/executor.ts';
import { callBytes } from '../runtime/pending-bytes.ts';
import { perStore } from '../runtime/per-store.ts';

/** A call counts once for each of its keys and tags. The last one may exceed the limit. */
const inFlightMax = 500;
/** A window takes at most about one part in this many of `pendingBytesMax`. */
const allowanceParts = 16;
/** A caller's timeout ends only its wait, so a delete still applies in its place after an outage. */
const noTimeout = { timeoutMs: Number.POSITIVE_INFINITY };
const noBlobs: readonly Uint8Array[] = [];
/** The callers of a reply go on in its turn. From this size, a turn therefore gets only one. */
const largeReplyMin = 64;

/** Runs each callback in a turn of its own: at once, unless another has just run. */
const turnsOf = perStore(({ clock }: Core) => {
  let turn = Promise.resolve();
  return (callback: () => void): void => {
    turn = turn.then(callback).then(() => endOfTurn(clock));
  };
});

export class CallWindow {
  /** For a rare call that has limits of its own. It too must stay out of the store's batches. */
  readonly executor: Executor;
  /** The size of the calls that have not been sent. */
  waiting = 0;
  readonly #inOwnTurn: (callback: () => void) => void;
  #free: number;
  /** A queue of two stacks: `#older` is reversed. */
  #newer: (() => void)[] = [];
  #older: (() => void)[] = [];

  constructor(core: Core) {
    this.executor = new Executor(core, core.executor.cluster);
    this.#inOwnTurn = turnsOf(core);
    const affordable = Math.ceil(core.pendingBytes.max / allowanceParts / callBytes);
    this.#free = Math.min(inFlightMax, affordable);
  }

  run<Args, Result>(
    rule: Rule<Args, Result>,
    args: NoInfer<Args>,
    blobs = noBlobs,
    size = 1,
  ): Promise<Reply<Result>> {
    return new Promise((resolve, reject) => {
      this.waiting += size;
      this.#newer.push(() => {
        this.waiting -= size;
        this.#free -= size;
        this.executor.send(rule, args, noTimeout, blobs, {
          resolve: (reply) => {
            // The next calls leave at once, so that they share a round trip.
            this.#ended(size, reply);
            if (size < largeReplyMin) resolve(reply);
            else this.#inOwnTurn(() => resolve(reply));
          },
          reject: (error) => reject(this.#ended(size, error)),
        });
      });
      this.#sendNext();
    });
  }

  #ended<Outcome>(size: number, outcome: Outcome): Outcome {
    this.#free += size;
    this.#sendNext();
    return outcome;
  }

  #sendNext(): void {
    while (this.#free > 0 && this.waiting > 0) {
      if (this.#older.length === 0) [this.#older, this.#newer] = [this.#newer.reverse(), []];
      this.#older.pop()!();
    }
  }
}

/**
 * Sends calls in order, a limited number at a time, in batches of their own. So a flood of cache calls
 * neither delays the store's other calls, nor uses up their `pendingBytesMax`.
 */
import type { Rule } from '../../primitives/view.ts';
import type { Reply } from '../runtime/calls.ts';
import type { Core } from '../runtime/core.ts';
import { Executor } from '../runtime/executor.ts';
import { callBytes } from '../runtime/pending-bytes.ts';

const inFlightMax = 256;
/** A window takes at most about one part in this many of `pendingBytesMax`. */
const allowanceParts = 16;
/** A caller's timeout ends only its wait, so a delete still applies in its place after an outage. */
const noTimeout = { timeoutMs: Number.POSITIVE_INFINITY };
const noBlobs: readonly Uint8Array[] = [];

export class CallWindow {
  /** For a rare call that has limits of its own. It too must stay out of the store's batches. */
  readonly executor: Executor;
  #free: number;
  /** A queue of two stacks: `#older` is reversed. */
  #newer: (() => void)[] = [];
  #older: (() => void)[] = [];

  constructor(core: Core) {
    this.executor = new Executor(core, core.executor.cluster);
    const affordable = Math.ceil(core.pendingBytes.max / allowanceParts / callBytes);
    this.#free = Math.min(inFlightMax, affordable);
  }

  get waiting(): number {
    return this.#newer.length + this.#older.length;
  }

  run<Args, Result>(
    rule: Rule<Args, Result>,
    args: NoInfer<Args>,
    blobs = noBlobs,
  ): Promise<Reply<Result>> {
    return new Promise((resolve, reject) => {
      const send = (): void =>
        this.executor.send(rule, args, noTimeout, blobs, {
          resolve: (reply) => resolve(this.#ended(reply)),
          reject: (error) => reject(this.#ended(error)),
        });
      if (this.#free === 0) return void this.#newer.push(send);
      this.#free--;
      send();
    });
  }

  #ended<Outcome>(outcome: Outcome): Outcome {
    if (this.#older.length === 0 && this.#newer.length > 0)
      [this.#older, this.#newer] = [this.#newer.reverse(), []];
    const next = this.#older.pop();
    if (next === undefined) this.#free++;
    else next();
    return outcome;
  }
}

/** One listener of `onChange()`. It is not called again while its promise is pending, up to a time limit. */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { isThenable } from '../../machine/answer.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { Core } from '../runtime/core.ts';

/** The wait grows with the calls that are pending, so that a listener that is always slow cannot pile them up. */
const patience = { perCallMs: 1_000, maxMs: 5_000 };

export class ChangeListener {
  readonly #core: Core;
  readonly #machine: string;
  readonly #listener: () => unknown;
  readonly #stopped: CancelSignal;
  #pending = 0;
  #calledMs = 0;
  /** Set while a change waits for the latest call. */
  #cancelWait: Cancel | undefined;
  #latest: Promise<void> | undefined;

  constructor(core: Core, machine: string, listener: () => unknown, stopped: CancelSignal) {
    this.#core = core;
    this.#machine = machine;
    this.#listener = listener;
    this.#stopped = stopped;
    stopped.addEventListener('abort', () => this.#cancelWait?.());
  }

  notify(): void {
    if (this.#cancelWait !== undefined || this.#stopped.aborted) return;
    const { clock } = this.#core;
    const waitMs = Math.min(this.#pending * patience.perCallMs, patience.maxMs);
    const leftMs = this.#calledMs + waitMs - clock.monotonicMs();
    if (this.#latest === undefined || leftMs <= 0) this.#call();
    else this.#cancelWait = clock.after(leftMs, () => this.#call());
  }

  #call(): void {
    this.#cancelWait = undefined;
    this.#latest = undefined;
    this.#calledMs = this.#core.clock.monotonicMs();
    try {
      const result = this.#listener();
      if (isThenable(result)) this.#await(result);
    } catch (err) {
      this.#log(err);
    }
  }

  #await(result: PromiseLike<unknown>): void {
    const onSettled = (): void => {
      this.#pending--;
      if (this.#latest !== call) return;
      this.#latest = undefined;
      if (this.#cancelWait === undefined) return;
      this.#cancelWait();
      if (!this.#stopped.aborted) this.#call();
    };
    const call = Promise.resolve(result)
      .catch((err: unknown) => this.#log(err))
      .then(onSettled);
    this.#pending++;
    this.#latest = call;
  }

  #log(err: unknown): void {
    const text = "a machine's change listener threw an error";
    this.#core.logger.error({ err, machine: this.#machine }, text);
  }
}

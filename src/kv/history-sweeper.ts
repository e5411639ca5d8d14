/**
 * Removes compacted revisions in the background. All members start at the same moment, so at full
 * speed a request would wait for a step in each of its turns on each member.
 */
import type { Cancel } from '../ports/callbacks.ts';
import type { Clock } from '../ports/clock.ts';
import type { KvMachine } from './machine.ts';

/** A paced sweep takes about a tenth of the time, and scans up to 20,000 records per second. */
const paced = { records: 100, pauseMs: 5 };
const hurried = { records: 500, pauseMs: 0 };
const stepFactorMax = 8;

export interface SweeperInit {
  readonly machine: Pick<KvMachine, 'model' | 'isComplete'>;
  readonly clock: Pick<Clock, 'after'>;
  /** While this returns true, the sweep runs at full speed. */
  needsSpace(): boolean;
  onSwept(): void;
}

export class HistorySweeper {
  readonly #init: SweeperInit;
  readonly #waiting: (() => void)[] = [];
  /** Cancels the next step, if one is scheduled. */
  #cancel: Cancel | undefined;
  /** The compactions that came before the sweep ended. Each speeds it up, so that history cannot grow. */
  #missed = 0;
  #isClosed = false;

  constructor(init: SweeperInit) {
    this.#init = init;
  }

  /** Call it after a compaction, and after the state was loaded or replaced. */
  start(): void {
    if (this.#cancel === undefined) this.#schedule();
    else this.#missed = Math.min(this.#missed + 1, stepFactorMax);
  }

  /** Sweeps at full speed, and resolves when nothing is left or the sweeper closes. */
  async finish(): Promise<void> {
    if (this.#init.machine.model.compacting && !this.#isClosed)
      await new Promise<void>((resolve) => void this.#waiting.push(resolve));
  }

  close(): void {
    this.#isClosed = true;
    this.#cancel?.();
    this.#release();
  }

  #schedule(): void {
    const { machine, clock, needsSpace, onSwept } = this.#init;
    // The state is unavailable while a snapshot is being installed.
    if (this.#isClosed || !machine.isComplete) return;
    if (!machine.model.compacting) return this.#release();
    const isHurried = this.#missed > 0 || this.#waiting.length > 0 || needsSpace();
    const { records, pauseMs } = isHurried ? hurried : paced;
    this.#cancel = clock.after(pauseMs, () => {
      this.#cancel = undefined;
      const step = records * Math.max(1, this.#missed);
      if (machine.isComplete && !machine.model.compactionStep(step)) onSwept();
      this.#schedule();
    });
  }

  #release(): void {
    this.#missed = 0;
    for (const done of this.#waiting.splice(0)) done();
  }
}

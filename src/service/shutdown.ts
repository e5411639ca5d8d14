/**
 * Keeps the deadlines of an application's shutdown, for `runService()` and the Nest module. The steps are
 * those of `store/runtime/shutdown.ts`.
 *
 * Invariant: once step 1 has begun, the store closes by its deadline, even if the caller never gets to step 5.
 */

import { CancelController } from '../base/cancel-signal.ts';
import type { Clock } from '../ports/clock.ts';
import { endsWithin, sleep } from '../ports/sleep.ts';
import { Flushes } from '../store/runtime/flush.ts';
import { type Application, retire, shutDown } from '../store/runtime/shutdown.ts';
import type { Store } from '../store/store.ts';
import { closeAfterMs, type Deadlines } from './deadlines.ts';

export interface RunningWork extends Omit<Application, 'clock'> {
  /** Until when on the monotonic clock the store stays open past its deadline. It is asked at that deadline. */
  servesUntilMs?(): number;
}

export class Shutdown {
  readonly #store: Store;
  /** Not the store's clock, which stands still in `memoryStore()`. */
  readonly #clock: Clock;
  readonly #closed = new CancelController();
  #stopping: Promise<void> | undefined;
  #closeAtMs = Number.POSITIVE_INFINITY;
  #graceMs: number;

  constructor(store: Store, clock: Clock, { graceMs }: Pick<Deadlines, 'graceMs'>) {
    this.#store = store;
    this.#clock = clock;
    this.#graceMs = graceMs;
    void store.closed.then(() => this.#closed.fire(undefined));
  }

  get hasBegun(): boolean {
    return this.#stopping !== undefined;
  }

  /** Step 1 alone. The store goes on working, through the other replicas. */
  retire(): void {
    retire(this.#store.core);
  }

  /** Step 1, and a time in which the store works as before, but reports that it is not ready. */
  delay(delayMs: number): Promise<unknown> {
    this.retire();
    this.#store.core.phase.advance('unready');
    return sleep(this.#clock, delayMs, [this.#closed]);
  }

  /** Steps 1 to 4. The store stays open for the application's hooks. Only the first call's arguments count. */
  stopWork(deadlines: Deadlines, work: RunningWork): Promise<void> {
    this.#stopping ??= this.#stopWork(deadlines, work);
    return this.#stopping;
  }

  /** Resolves with `work`, or at the deadline for closing the store. */
  async untilDeadline(work: Promise<unknown>): Promise<void> {
    await endsWithin(this.#clock, this.#closeAtMs - this.#clock.monotonicMs(), work);
  }

  close(): Promise<void> {
    const leftMs = Math.max(0, this.#closeAtMs - this.#clock.monotonicMs());
    return this.#store.close({ drainMs: 0, graceMs: Math.min(this.#graceMs, leftMs) });
  }

  /** Like {@link Shutdown.close}, but logs a failure. Resolves to whether it succeeded. */
  async tryClose(): Promise<boolean> {
    try {
      await this.close();
      return true;
    } catch (err) {
      this.#store.core.logger.error({ err }, 'could not close the store');
      return false;
    }
  }

  async #stopWork(deadlines: Deadlines, work: RunningWork): Promise<void> {
    const { core } = this.#store;
    const { drainMs, graceMs } = deadlines;
    const clock = this.#clock;
    this.#closeAtMs = clock.monotonicMs() + closeAfterMs(deadlines);
    void this.#closeAtDeadline(work);
    if (await shutDown(core, { drainMs, graceMs, application: { ...work, clock } })) return;
    core.logger.warn(
      { drainMs, graceMs },
      'shutting down although handlers still run: raise `drainMs`, or stop at `run.signal`',
    );
    this.#graceMs = 0;
  }

  async #closeAtDeadline({ servesUntilMs = () => 0 }: RunningWork): Promise<void> {
    const { phase, logger, leavesCluster } = this.#store.core;
    const clock = this.#clock;
    const startMs = clock.monotonicMs();
    const isOpenAt = async (atMs: number): Promise<boolean> => {
      await sleep(clock, atMs - clock.monotonicMs(), [this.#closed]);
      return !this.#closed.aborted && !phase.hasReached('ending');
    };
    if (!(await isOpenAt(this.#closeAtMs))) return;
    const servingEndMs = servesUntilMs();
    if (servingEndMs > clock.monotonicMs()) {
      // Little time will be left for sealing the backup.
      if (leavesCluster) void this.#flush();
      if (!(await isOpenAt(servingEndMs))) return;
    }
    logger.warn(
      { waitedMs: Math.round(clock.monotonicMs() - startMs) },
      'closing the store although the application has not finished its shutdown: end the hook or request that it waits for, or raise `drainMs`',
    );
    await this.tryClose();
  }

  async #flush(): Promise<void> {
    try {
      await new Flushes(this.#store.core.client, 'upload').upload({});
    } catch (err) {
      const level = this.#store.core.phase.hasReached('ending') ? 'debug' : 'warn';
      this.#store.core.logger[level]({ err }, 'could not flush during the shutdown');
    }
  }
}

/**
 * Shuts a store down together with its application, for `runService()` and the Nest module:
 *
 * 1. The member gives its vote away.
 * 2. Requests in flight end. Workers go on meanwhile, because a request may be waiting for a job. In the
 *    second half of the drain, only those do whose queue has a pending `result()`.
 * 3. Workers start nothing new, and running work ends.
 * 4. The handlers that remain are signalled.
 * 5. The caller closes their dependencies, and then the store.
 *
 * Invariant: once step 1 has begun, the store closes by its deadline, even if the caller never gets to step 5.
 */
import { CancelController } from '../base/cancel-signal.ts';
import { QuorateError } from '../base/errors.ts';
import type { Clock } from '../ports/clock.ts';
import { after, sleep } from '../ports/sleep.ts';
import type { Store } from '../store/store.ts';
import { closeAfterMs, type Deadlines } from './deadlines.ts';

/** What the application adds to the steps. None of them may reject. */
export interface RunningWork {
  /** Resolves when no request that may need a worker is in flight. */
  requestsEnded(): Promise<unknown>;
  /** Called when workers stop claiming. Resolves when what else may use `drainMs` has ended. */
  drain?(): Promise<unknown>;
  /** Resolves when what the handlers have started, and the store does not track, has ended. */
  settled?(): Promise<unknown>;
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
    const { client, leavesCluster } = this.#store.core;
    if (leavesCluster && !client.closed.aborted) client.backend.retire(true);
  }

  /** Step 1, and a time in which the store works as before, but reports that it is not ready. */
  delay(delayMs: number): Promise<unknown> {
    this.retire();
    this.#store.core.tasks.isStopping = true;
    return sleep(this.#clock, delayMs, [this.#closed]);
  }

  /** Steps 1 to 4. The store stays open for the application's hooks. Only the first call's arguments count. */
  stopWork(deadlines: Deadlines, work: RunningWork): Promise<void> {
    this.#stopping ??= this.#stopWork(deadlines, work);
    return this.#stopping;
  }

  /** Resolves with `work`, or at the deadline for closing the store. */
  async untilDeadline(work: Promise<unknown>): Promise<void> {
    await this.#endsBy(this.#closeAtMs, work);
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
    const { tasks, logger, leavesCluster } = this.#store.core;
    const { drainMs, graceMs } = deadlines;
    const clock = this.#clock;
    const drainEndMs = clock.monotonicMs() + drainMs;
    this.retire();
    tasks.isStopping = true;
    if (leavesCluster) tasks.holdRejections();
    this.#closeAtMs = clock.monotonicMs() + closeAfterMs(deadlines);
    void this.#closeAtDeadline(work);

    const cancelWindDown = after(clock, drainMs / 2, () =>
      tasks.windDown.begun.fire(new QuorateError('closing', 'the store is closing')),
    );
    await this.#endsBy(drainEndMs, work.requestsEnded());
    cancelWindDown();
    const leftMs = Math.max(0, drainEndMs - clock.monotonicMs());
    await this.#endsBy(drainEndMs, Promise.all([tasks.drain(leftMs), work.drain?.()]));

    const stopped = tasks.interrupt().then(() => work.settled?.());
    if (await this.#endsBy(clock.monotonicMs() + graceMs, stopped)) return;
    logger.warn(
      { drainMs, graceMs },
      'shutting down although handlers still run: raise `drainMs`, or stop at `run.signal`',
    );
    this.#graceMs = 0;
  }

  async #closeAtDeadline({ servesUntilMs = () => 0 }: RunningWork): Promise<void> {
    const { tasks, logger, leavesCluster } = this.#store.core;
    const clock = this.#clock;
    const startMs = clock.monotonicMs();
    const isOpenAt = async (atMs: number): Promise<boolean> => {
      await sleep(clock, atMs - clock.monotonicMs(), [this.#closed]);
      return !this.#closed.aborted && !tasks.ending.aborted;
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
      await this.#store.flush();
    } catch (err) {
      const level = this.#store.core.tasks.ending.aborted ? 'debug' : 'warn';
      this.#store.core.logger[level]({ err }, 'could not flush during the shutdown');
    }
  }

  /** Waits for `work` until a time on the monotonic clock, and resolves to whether it has ended. */
  async #endsBy(untilMs: number, work: Promise<unknown>): Promise<boolean> {
    const ended = new CancelController();
    void work.then(() => ended.fire(undefined));
    await sleep(this.#clock, untilMs - this.#clock.monotonicMs(), [ended]);
    return ended.aborted;
  }
}

/** Waits for a job's next time by the wall clock, applies the `missed` rule, and warns of a wrong clock. */
import { CancelController, whenFired } from '../../base/cancel-signal.ts';
import type { Core } from '../runtime/core.ts';
import type { JobDefinition } from './options.ts';

/** A run that starts later than this has missed its time. */
export const lateMsMax = 60_000;
/** Timers do not follow the wall clock, so a long wait reads it again at this interval. */
const recheckMs = 30_000;
const skewMsMax = 5_000;

export class DueTimes {
  readonly #core: Core;
  readonly #job: JobDefinition;
  #wallOffsetMs: number;

  constructor(core: Core, job: JobDefinition) {
    this.#core = core;
    this.#job = job;
    this.#wallOffsetMs = core.clock.wallMs() - core.clock.monotonicMs();
  }

  /** Resolves to the next time once it is due, or to undefined if `wake` fires. Rejects if `signal` does. */
  async waitForNext(
    after: string,
    { signal, wake }: { readonly signal: AbortSignal; readonly wake: AbortSignal },
  ): Promise<string | undefined> {
    const { client, logger } = this.#core;
    const afterMs = Date.parse(after);
    const nextMs = this.#job.times.next(afterMs) ?? Infinity;
    let warned = false;
    for (;;) {
      signal.throwIfAborted();
      if (wake.aborted) return undefined;
      const nowMs = this.#readClock();
      if (!warned && afterMs - nowMs > skewMsMax) {
        warned = true;
        logger.warn(
          { job: this.#job.name, after, aheadMs: afterMs - nowMs },
          'a scheduled job is paused because its last run is recorded at a future time: check the clocks of all instances; to reset the job, stop it and call deleteSchedule()',
        );
      }
      const dueMs = this.#skipMissed(nextMs, nowMs);
      if (dueMs <= nowMs) return new Date(dueMs).toISOString();
      const either = new CancelController();
      const unlisten = whenFired([signal, wake], (reason) => either.fire(reason));
      await client.rest(Math.min(dueMs - nowMs, recheckMs), either);
      unlisten();
    }
  }

  #skipMissed(nextMs: number, nowMs: number): number {
    const { times, missed } = this.#job;
    if (missed === 'each' || nextMs > nowMs - lateMsMax) return nextMs;
    const timelyMs = times.next(nowMs - lateMsMax) ?? Infinity;
    return missed === 'none' || timelyMs <= nowMs ? timelyMs : times.latest(nextMs, nowMs);
  }

  #readClock(): number {
    const { clock, logger } = this.#core;
    const nowMs = clock.wallMs();
    const offsetMs = nowMs - clock.monotonicMs();
    const jumpMs = Math.round(offsetMs - this.#wallOffsetMs);
    this.#wallOffsetMs = offsetMs;
    if (Math.abs(jumpMs) > skewMsMax) {
      logger.warn(
        { job: this.#job.name, jumpMs },
        'the system clock jumped, and a job follows the new time: check time synchronization',
      );
    }
    return nowMs;
  }
}

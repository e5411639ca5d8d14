/** A job starts no run while one lasts. This warns about a run that holds others up, and enforces its timeout. */

import { whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import { after } from '../../ports/sleep.ts';
import type { HeldLock } from '../locks/lock.ts';
import type { Core } from '../runtime/core.ts';
import { handlerContext } from '../runtime/handler-context.ts';
import { HandlerSignal, logVoid } from '../runtime/handler-signal.ts';
import type { Work } from '../runtime/work.ts';
import { lateMsMax } from './due-times.ts';
import type { JobDefinition } from './options.ts';

/** So that a frequent job whose runs are always a little slow does not flood the log. */
const warnEveryMs = 60_000;
/** How long a run holds up the next one before `health()` reports it. */
const unhealthyAfterMs = 3_600_000;
/** Without `timeoutMs`, a run may last this long, and in any case until its next time. */
const timeoutMsMin = 86_400_000;

export class LongRuns {
  readonly #core: Core;
  readonly #job: JobDefinition;
  #quietUntilMs = 0;

  constructor(core: Core, job: JobDefinition) {
    this.#core = core;
    this.#job = job;
  }

  /** Warns once the job's next time is well past, and again whenever the run has lasted twice as long. */
  watch(due: string): Cancel {
    const { clock, logger, warnings } = this.#core;
    const startedMs = clock.wallMs();
    let cancel: Cancel;
    const warnAt = (wantedMs: number): void => {
      cancel = after(clock, Math.max(wantedMs, this.#quietUntilMs) - clock.wallMs(), () => {
        const nowMs = clock.wallMs();
        const runningMs = Math.round(nowMs - startedMs);
        this.#quietUntilMs = nowMs + warnEveryMs;
        logger.warn(
          { job: this.#job.name, due, runningMs },
          "a run of a job has outlasted the job's next time, and no other run starts until it ends: if it hangs, set the option `timeoutMs`",
        );
        warnAt(nowMs + runningMs);
      });
    };
    warnAt(this.#overdueMs(startedMs));
    const warning = `the run of the job "${this.#job.name}" for ${due} has held up the next one for over an hour: if it hangs, set the option \`timeoutMs\``;
    const cancelWarning = after(clock, this.#untilNextMs(due) + unhealthyAfterMs, () =>
      warnings.add(warning),
    );
    return () => {
      cancel();
      cancelWarning();
      warnings.delete(warning);
    };
  }

  /** How long an attempt of the run for this time may take, from now. */
  #timeoutMsOf(due: string): number {
    return this.#job.timeoutMs ?? Math.max(timeoutMsMin, this.#untilNextMs(due));
  }

  /** It is 0 for a late run or a retry whose next time has passed already. */
  #untilNextMs(due: string): number {
    const nextMs = this.#job.times.next(Date.parse(due)) ?? Number.POSITIVE_INFINITY;
    return Math.max(0, Math.ceil(nextMs - this.#core.clock.wallMs()));
  }

  /** A run that ends just after the next time only delays that run a little. */
  #overdueMs(startedMs: number): number {
    const { times } = this.#job;
    const nextMs = times.next(startedMs);
    if (nextMs === undefined) return Number.POSITIVE_INFINITY;
    return Math.min(nextMs + lateMsMax, times.next(nextMs) ?? Number.POSITIVE_INFINITY);
  }

  /** Runs one attempt, and rejects if its outcome is void. At the timeout it fires the attempt's signal, and rejects at once. */
  async limit(
    held: HeldLock,
    run: Work,
    due: string,
    work: (signal: HandlerSignal) => unknown,
  ): Promise<void> {
    const { name } = this.#job;
    const timeoutMs = this.#timeoutMsOf(due);
    const own = new HandlerSignal(this.#core.clock);
    const unlisten = whenFired([held.signal], (reason) => {
      // A run that stops its own schedule has not been interrupted.
      const isOwnStop = handlerContext.current.work?.job === run;
      own.abort(() => reason, held.lost ? 'lost-session' : isOwnStop ? undefined : 'stop');
    });
    let cancel: Cancel | undefined;
    try {
      await new Promise((resolve, reject) => {
        cancel = after(this.#core.clock, timeoutMs, () => {
          const text = `a run of the job "${name}" did not finish within ${timeoutMs} ms: raise its timeoutMs`;
          const error = new QuorateError('timeout', text);
          reject(error);
          own.abort(() => error);
        });
        Promise.resolve(work(own)).then(resolve, reject);
      });
      if (own.voidedBy() !== undefined) throw own.reason;
    } catch (err) {
      if (own.interruption !== undefined)
        logVoid(this.#core.logger, { job: name, err }, 'a run of a job', own);
      throw err;
    } finally {
      own.end();
      cancel?.();
      unlisten();
    }
  }
}

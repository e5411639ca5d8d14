/**
 * Scheduled jobs, with one completed run for each time across all instances. The instances elect a
 * leader for each job; a new leader continues from the job's stored record.
 */

import { whenFired } from '../../base/cancel-signal.ts';
import { checkNumber } from '../../base/check-number.ts';
import { QuorateError } from '../../base/errors.ts';
import { readOptions } from '../../base/known-options.ts';
import { waitAtMost } from '../../ports/sleep.ts';
import { namedKey } from '../backends/key-layout.ts';
import { campaign } from '../locks/lead.ts';
import type { Core } from '../runtime/core.ts';
import { perStore } from '../runtime/per-store.ts';
import { checkWork } from '../runtime/task-tracker.ts';
import { checkPattern, checkTimeZone } from './ambiguity.ts';
import { JobRunner } from './job-runner.ts';
import {
  type JobDefinition,
  type ScheduledRun,
  type ScheduleOptions,
  scheduleOptionNames,
} from './options.ts';
import { startWaiting } from './run-waits.ts';
import { Timetable } from './timetable.ts';

/** The timing of each name that is active on a store, and how many schedules have it. */
const activeNamesOf = perStore(
  () => new Map<string, { readonly times: Timetable; count: number }>(),
);

/** A job that this instance schedules. */
export class Schedule {
  readonly name: string;
  readonly #core: Core;
  readonly #job: JobDefinition;
  readonly #ending = new AbortController();
  /** The end of its latest withdrawal from the job's election. */
  #left: Promise<unknown> | undefined;
  readonly #ended: Promise<void>;
  #isAttempting = false;

  /** Use `Store.schedule`. */
  constructor(
    core: Core,
    job: { readonly name: string; readonly cron: string; work(run: ScheduledRun): unknown },
    options: ScheduleOptions,
  ) {
    const { name, cron, work } = job;
    options = readOptions(options, scheduleOptionNames);
    checkWork(work);
    const { signal, timeZone = 'UTC', missed = 'latest', attempts = 3 } = options;
    checkNumber('attempts', attempts, { min: 1 });
    const key = namedKey('schedule-lead', name);
    this.name = name;
    this.#core = core;
    const { timeoutMs, pushIds } = options;
    checkNumber('timeoutMs', timeoutMs, { min: 1 });
    const times = new Timetable(cron, timeZone);
    checkPattern(times);
    checkTimeZone(timeZone);
    this.#job = { name, times, work, missed, attempts, timeoutMs, pushIds };
    this.#register();
    const unlisten = whenFired([signal, core.phase.signal('interrupted')], (reason) =>
      this.#ending.abort(reason),
    );
    const unlistenDrain = whenFired([core.phase.signal('winding-down')], () =>
      this.#stopIfDrained(),
    );
    const task = {
      action: 'run the schedule of a job',
      fields: { job: name },
      signal: this.#ending.signal,
    };
    this.#ended = core.tasks
      .run(() => core.client.supervise(task, () => this.#leadOnce(key)))
      .catch((err: unknown) => core.logger.debug({ err, job: name }, 'a schedule was stopped'))
      .finally(() => {
        unlisten();
        unlistenDrain();
      });
  }

  /** The next time from now on; undefined if there is none. */
  get next(): Date | undefined {
    const nextMs = this.#job.times.next(this.#core.clock.wallMs());
    return nextMs === undefined ? undefined : new Date(nextMs);
  }

  /**
   * Stops scheduling here, and resolves when the current run has ended, or at once inside that run. Other
   * instances continue.
   */
  stop(): Promise<void> {
    this.#ending.abort();
    return startWaiting(this.#job) ? this.#ended.then(() => this.#untilLeft()) : Promise.resolve();
  }

  /** Until this instance has left the election, `deleteSchedule()` takes the job for scheduled. An outage is not waited out. */
  async #untilLeft(): Promise<void> {
    const { clock, client } = this.#core;
    const { farewellMs } = client.backend;
    if (this.#left !== undefined && farewellMs > 0) await waitAtMost(clock, farewellMs, this.#left);
  }

  async #leadOnce(key: string): Promise<never> {
    const held = await campaign(this.#core, key, this.#ending.signal, (left) => {
      this.#left = left;
    });
    try {
      return await new JobRunner(this.#core, held, this.#job, (isAttempting) => {
        this.#isAttempting = isAttempting;
        this.#stopIfDrained();
      }).run();
    } finally {
      await held.release();
    }
  }

  #stopIfDrained(): void {
    const stopping = this.#core.phase.signal('winding-down');
    if (stopping.aborted && !this.#isAttempting) this.#ending.abort(stopping.reason);
  }

  #register(): void {
    const { name } = this;
    const { times } = this.#job;
    const names = activeNamesOf(this.#core);
    const active = names.getOrInsert(name, { times, count: 0 });
    if (active.count > 0 && !active.times.equals(times)) {
      const timing = ({ pattern, timeZone }: Timetable) => `"${pattern}" in ${timeZone}`;
      const text = `cannot schedule the job "${name}" at ${timing(times)}, because this store already schedules it at ${timing(active.times)}: stop() that one or use another name`;
      throw new QuorateError('invalid-config', text, { details: { name } });
    }
    if (active.count++ > 0) {
      this.#core.logger.warn(
        { job: name },
        'a job of this name is already scheduled on this store, and only one of them runs: stop() the other or use another name',
      );
    }
    this.#ending.signal.addEventListener('abort', () => {
      if (--active.count === 0) names.delete(name);
    });
  }
}

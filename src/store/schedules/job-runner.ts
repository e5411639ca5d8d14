/**
 * Executes a job's scheduled runs while this instance leads it. An attempt is stored before it
 * starts.
 */

import { backoffAfter } from '../../base/backoff.ts';
import { clipText } from '../../base/clip-text.ts';
import { namedKey } from '../backends/key-layout.ts';
import { describeFailure } from '../items/failure-text.ts';
import type { HeldLock } from '../locks/lock.ts';
import type { Core } from '../runtime/core.ts';
import { handlerContext, runWork } from '../runtime/handler-context.ts';
import { type HandlerSignal, withSignal } from '../runtime/handler-signal.ts';
import { traceScheduledRun } from '../runtime/tracing.ts';
import { Work } from '../runtime/work.ts';
import { type EncodedWrites, WriteBuffer } from '../writes/write-buffer.ts';
import { DueTimes } from './due-times.ts';
import { JobRecord } from './job-record.ts';
import type { JobState, RunRecord } from './jobs.ts';
import { LongRuns } from './long-runs.ts';
import type { JobDefinition } from './options.ts';
import { RunRequests } from './run-requests.ts';
import { asOpenRun } from './run-waits.ts';

type Attempt = NonNullable<JobState['running']>;

type Failure = { readonly error: string; readonly stack?: string };

const stackLengthMax = 4_000;
const backoff = { firstMs: 1_000, maxMs: 60_000 };
const backoffFactor = 10;
/** A completion also writes the job's record and an entry of its history. */
const ownOperations = 2;

export class JobRunner {
  readonly #core: Core;
  readonly #held: HeldLock;
  readonly #job: JobDefinition;
  readonly #record: JobRecord;
  readonly #longRuns: LongRuns;
  readonly #onAttempt: (isRunning: boolean) => void;

  /** @param onAttempt called when an attempt starts, and when its outcome is stored */
  constructor(
    core: Core,
    held: HeldLock,
    job: JobDefinition,
    onAttempt: (isRunning: boolean) => void,
  ) {
    this.#onAttempt = onAttempt;
    this.#core = core;
    this.#held = held;
    this.#job = job;
    this.#longRuns = new LongRuns(core, job);
    this.#record = new JobRecord(core, held, job.name);
  }

  /** Rejects when the lock's signal fires or the record cannot be updated. */
  async run(): Promise<never> {
    const dueTimes = new DueTimes(this.#core, this.#job);
    let state = await this.#load();
    const { signal } = this.#held;
    const requests = new RunRequests(this.#core, this.#job.name);
    try {
      for (;;) {
        const time =
          state.running?.time ??
          (await dueTimes.waitForNext(state.after, { signal, wake: requests.pending }));
        if (time === undefined) {
          if (!(await requests.confirm(signal))) continue;
          const by = this.#core.instance;
          state = { ...state, running: { time: this.#now(), by, attempt: 0, manual: true } };
          await this.#record.acceptRequest(state);
        } else {
          state = await this.#runTime(state, time);
          await this.#record.trimHistory();
        }
      }
    } finally {
      requests.close();
    }
  }

  /** A new or changed pattern applies from now on. A run that has started is still finished. */
  async #load(): Promise<JobState> {
    const { pattern: cron, timeZone, isSingleDate } = this.#job.times;
    const known = await this.#record.load();
    if (known?.timeZone === timeZone) {
      if (known.cron === cron) return known;
      // Earlier releases stored a single date as an empty pattern.
      if (known.cron === '' && isSingleDate) return { ...known, cron };
    }
    const now = this.#now();
    const after = known !== undefined && known.after > now ? known.after : now;
    const state = { ...known, cron, timeZone, after };
    await this.#record.save(state);
    return state;
  }

  async #runTime(state: JobState, time: string): Promise<JobState> {
    const { client, instance: by } = this.#core;
    const { signal } = this.#held;
    const startedAt = this.#now();
    let running = state.running ?? { time, by, attempt: 0 };
    let failure: Failure = {
      error:
        'the last attempt did not finish: its instance crashed, was blocked or lost its session',
    };
    while (running.attempt < this.#job.attempts) {
      signal.throwIfAborted();
      running = { ...running, by, attempt: running.attempt + 1 };
      const outcome = await this.#attempt(state, running, startedAt);
      if (outcome.ok) return outcome.completed;
      failure = outcome.failure;
      if (running.attempt < this.#job.attempts)
        await client.rest(backoffAfter(running.attempt, backoff, backoffFactor), signal);
    }
    const givenUp = await this.#record.finish(state, {
      ...this.#ended(running, startedAt),
      ...failure,
    });
    this.#core.logger.warn(
      { job: this.#job.name, due: time, attempts: running.attempt, reason: failure.error },
      'a job used all its attempts; skipping to its next time',
    );
    return givenUp;
  }

  async #attempt(
    state: JobState,
    running: Attempt,
    startedAt: string,
  ): Promise<{ ok: true; completed: JobState } | { ok: false; failure: Failure }> {
    const { tasks, logger, claimFlushes, clock } = this.#core;
    const { signal, fencingToken } = this.#held;
    const { name } = this.#job;
    const { time, attempt } = running;
    const starting = this.#record.save({ ...state, running });
    const handBack = async (): Promise<void> => {
      await starting;
      await this.#record.handBack({ ...state, running: { ...running, attempt: attempt - 1 } });
    };
    const unregister = tasks.onGraceEnd(handBack);
    this.#onAttempt(true);
    try {
      await starting;
      if (claimFlushes.mayBeNeeded(fencingToken)) await claimFlushes.flush(fencingToken, [signal]);
      try {
        signal.throwIfAborted();
        const start = { client: this.#core.client, revision: fencingToken };
        const run = new Work({ name: `${namedKey('schedule', name)}/${time}`, clock, start });
        const writes = await this.#work(running, run);
        const completed = await this.#record.finish(state, this.#ended(running, startedAt), writes);
        run.succeeded(this.#core.work);
        return { ok: true, completed };
      } catch (err) {
        if (signal.aborted && !this.#held.lost) {
          await handBack();
          throw err;
        }
        this.#core.phase.throwIfReached('ending');
        // The field is named `due` because loggers use `time` for the timestamp.
        logger.warn({ err, job: name, due: time, attempt }, 'a run of a job has failed');
        const { error, stack } = describeFailure(err);
        return {
          ok: false,
          failure: { error, ...(stack && { stack: clipText(stack, stackLengthMax) }) },
        };
      }
    } finally {
      unregister();
      this.#onAttempt(false);
    }
  }

  /** Calls the handler, and returns its writes. */
  async #work(running: Attempt, run: Work): Promise<EncodedWrites> {
    const { key, fencingToken } = this.#held;
    const { name, work, pushIds } = this.#job;
    const { time, attempt } = running;
    const buffer = new WriteBuffer(this.#core, ownOperations);
    // Two manual runs can have the same time.
    if (!running.manual && this.#core.executor.cluster.isNative)
      buffer.origin = () => ({
        timeMs: Math.max(0, Date.parse(time)),
        path: ['schedule', name, time],
        pushIds,
      });
    const given = { key, fencingToken, writes: buffer.root(), time: new Date(time), attempt };
    const call = (signal: HandlerSignal) =>
      runWork({ work: run, signals: [signal] }, () =>
        work(withSignal({ ...given, finish: signal.finish }, signal)),
      );
    const unwatch = this.#longRuns.watch(time);
    try {
      await traceScheduledRun(name, running, () =>
        asOpenRun(this.#job, run, () =>
          handlerContext.leave(() => this.#longRuns.limit(this.#held, run, time, call)),
        ),
      );
    } finally {
      unwatch();
    }
    buffer.close('scheduled run');
    return buffer.encode();
  }

  #ended({ attempt, ...run }: Attempt, startedAt: string): RunRecord {
    return { ...run, startedAt, endedAt: this.#now(), attempts: attempt };
  }

  #now(): string {
    return new Date(this.#core.clock.wallMs()).toISOString();
  }
}

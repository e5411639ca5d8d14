/**
 * Jobs at set times, one completed run for each time in the whole fleet. The instances elect one that
 * looks at the clock; what it has run is written down, together with what the run has written, and only
 * while it still leads. Whoever takes over goes on from there.
 */

import type { Cron } from 'croner';
import { whenFired } from '../../base/cancel-signal.ts';
import { checkOptions, type NamesOf } from '../../base/known-options.ts';
import { latin1 } from '../../base/latin1.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import { timerDelayMsMax } from '../../ports/clock.ts';
import { fromText } from '../../primitives/byte-string.ts';
import { deleteRange, write } from '../../primitives/keys.ts';
import { checkNumber } from '../check-number.ts';
import { namedKey, strictText } from '../key-layout.ts';
import { jsonBytes } from '../keys/formats.ts';
import { WriteBuffer } from '../keys/write-buffer.ts';
import { campaign } from '../locks/lead.ts';
import type { HeldLock } from '../locks/lock.ts';
import type { Run } from '../locks/once.ts';
import type { Core } from '../runtime/core.ts';
import { Deadline } from '../runtime/deadline.ts';
import { fenceOf } from '../runtime/options.ts';
import { checkWork } from '../runtime/task-tracker.ts';
import { cronOf, type JobState, type RunRecord } from './jobs.ts';

/** How a job is run. */
export interface ScheduleOptions {
  /** In whose time zone the times are meant, such as `Europe/Berlin`. Default UTC. */
  readonly timeZone?: string;
  /**
   * What becomes of times at which no instance could run the job: the `latest` of them is made up for,
   * `each` is, or `none`. A time that is less than a minute late is never missed. Default `latest`.
   */
  readonly missed?: 'latest' | 'each' | 'none';
  /** How often a run that fails is tried, with growing pauses, before its time is given up. Default 3. */
  readonly attempts?: number;
  /** Takes this instance out of the schedule. */
  readonly signal?: AbortSignal;
}

const missedRules = ['latest', 'each', 'none'] as const;

const scheduleOptionNames: NamesOf<ScheduleOptions> = {
  timeZone: 'text',
  missed: missedRules,
  attempts: true,
  signal: 'signal',
};

/** What a job's work is given. */
export interface ScheduledRun extends Run {
  /** The time that this run is for; it may be later now. */
  readonly time: Date;
  /** 1 for the first try. */
  readonly attempt: number;
}

const lateMsMax = 60_000;
const runsKept = 100;
const againMs = { first: 1_000, most: 60_000 };

/** One instance's part in a job. */
export class Schedule {
  readonly name: string;
  readonly #core: Core;
  readonly #cron: Cron;
  readonly #work: (run: ScheduledRun) => unknown;
  readonly #options: Required<Omit<ScheduleOptions, 'signal'>>;
  readonly #ending = new AbortController();
  readonly #ended: Promise<void>;

  /** Use `Store.schedule`. */
  constructor(
    core: Core,
    job: { readonly name: string; readonly cron: string; work(run: ScheduledRun): unknown },
    options: ScheduleOptions,
  ) {
    checkOptions(options, scheduleOptionNames);
    checkWork(job.work);
    const { signal, timeZone = 'UTC', missed = 'latest', attempts = 3 } = options;
    checkNumber('attempts', attempts, { min: 1 });
    this.name = job.name;
    this.#core = core;
    this.#cron = cronOf(job.cron, timeZone);
    this.#work = job.work;
    this.#options = { timeZone, missed, attempts };
    const unlisten = whenFired([signal], (reason) => this.#ending.abort(reason));
    const key = namedKey('schedule-lead', job.name);
    this.#ended = core.tasks
      .run(() => this.#takePart(key))
      .catch(() => {})
      .finally(unlisten);
  }

  /** The next time from now on; undefined if there is none. */
  get next(): Date | undefined {
    return this.#cron.nextRun(new Date(this.#nowMs)) ?? undefined;
  }

  /** Takes this instance out, and settles when a run that it is at has ended; the others go on. */
  stop(): Promise<void> {
    this.#ending.abort();
    return this.#ended;
  }

  get #nowMs(): number {
    return this.#core.client.clock.wallMs();
  }

  async #takePart(key: string): Promise<void> {
    const { signal } = this.#ending;
    const { logger } = this.#core.client.backend;
    while (!signal.aborted) {
      const held = await campaign(this.#core, key, signal);
      try {
        await this.#lead(held);
      } catch (error) {
        if (!held.signal.aborted) {
          logger.warn({ err: error, job: this.name }, 'the schedule of a job is taken up anew');
          await this.#core.client.rest(againMs.first, signal);
        }
      } finally {
        await held.release();
      }
    }
  }

  async #lead(held: HeldLock): Promise<void> {
    const { client } = this.#core;
    const deadline = new Deadline(client, { signal: held.signal });
    let state = await this.#load(held);
    try {
      for (;;) {
        const time = this.#due(state);
        if (time === undefined) return await deadline.for(new Promise<void>(() => {}));
        // The clock may be set meanwhile: it is looked at now and then.
        for (let left = time.getTime() - this.#nowMs; left > 0; ) {
          await deadline.pause(Math.min(left, lateMsMax / 2, timerDelayMsMax));
          left = time.getTime() - this.#nowMs;
        }
        state = await this.#perform(held, deadline, state, time);
      }
    } finally {
      deadline.end();
    }
  }

  /** Other times than before hold from now on. */
  async #load(held: HeldLock): Promise<JobState> {
    const { client } = this.#core;
    const request = rangeRequest(namedKey('schedule', this.name));
    const { kvs } = await client.retry({}, (limits) => client.backend.range(request, limits));
    const { timeZone } = this.#options;
    const cron = this.#cron.getPattern() ?? '';
    const known =
      kvs[0] === undefined ? undefined : (JSON.parse(strictText(kvs[0].value)) as JobState);
    if (known?.cron === cron && known.timeZone === timeZone) return known;
    const after = new Date(this.#nowMs).toISOString();
    const last = known?.last === undefined ? {} : { last: known.last };
    const state = { ...last, cron, timeZone, after };
    await this.#save(held, state);
    return state;
  }

  /** The time that comes next, or should have come. */
  #due({ running, after }: JobState): Date | undefined {
    if (running !== undefined) return new Date(running.time);
    const nowMs = this.#nowMs;
    const next = this.#cron.nextRun(new Date(after)) ?? undefined;
    const { missed } = this.#options;
    if (next === undefined || missed === 'each' || next.getTime() > nowMs - lateMsMax) return next;
    const [latest] = this.#cron.previousRuns(1, new Date(nowMs + 1));
    if (missed === 'latest') return latest;
    return this.#cron.nextRun(new Date(nowMs - lateMsMax)) ?? undefined;
  }

  /** Runs the work for one time, until a run has completed or there were too many. */
  async #perform(
    held: HeldLock,
    deadline: Deadline,
    before: JobState,
    due: Date,
  ): Promise<JobState> {
    const time = due.toISOString();
    const startedAt = new Date(this.#nowMs).toISOString();
    const by = this.#core.instance;
    const { running, last: _, ...rest } = before;
    for (let attempt = (running?.attempt ?? 0) + 1; ; attempt++) {
      await this.#save(held, { ...before, running: { time, by, attempt } });
      const writes = new WriteBuffer(this.#core, 2);
      let error: string | undefined;
      try {
        const { key, signal, fencingToken } = held;
        const run = { key, signal, fencingToken, writes: writes.root(), time: due, attempt };
        await this.#work(run);
      } catch (failure) {
        if (held.signal.aborted) {
          // Told to end, it has not failed: whoever takes over begins as if this had not been.
          await this.#save(held, { ...before, running: { time, by, attempt: attempt - 1 } });
          throw failure;
        }
        error = failure instanceof Error ? failure.message : String(failure);
        // Not `time`, which is when the line was written.
        const facts = { err: failure, job: this.name, due: time, attempt };
        this.#core.client.backend.logger.warn(facts, 'a run of a job has failed');
        if (attempt < this.#options.attempts) {
          await deadline.pause(Math.min(againMs.first * 10 ** (attempt - 1), againMs.most));
          continue;
        }
      }
      const endedAt = new Date(this.#nowMs).toISOString();
      const record = { time, startedAt, endedAt, by, attempts: attempt };
      const last: RunRecord = error === undefined ? record : { ...record, error };
      const state: JobState = { ...rest, after: time, last };
      await this.#save(held, state, error === undefined ? writes : new WriteBuffer(this.#core, 2));
      return state;
    }
  }

  /** Writes down how far the job is; with the writes of a run, that it has ended. */
  async #save(held: HeldLock, state: JobState, writes?: WriteBuffer): Promise<void> {
    const runs = `${namedKey('schedule-run', this.name)}/`;
    const encoded = await writes?.encode();
    const puts = [fromText(namedKey('schedule', this.name))];
    const blobs = [jsonBytes(state)];
    if (encoded !== undefined) {
      puts.push(fromText(runs + state.after), ...encoded.changes.puts!);
      blobs.push(jsonBytes(state.last), ...encoded.blobs);
    }
    const args = {
      changes: { ...encoded?.changes, puts },
      holding: fenceOf(held),
      completion: encoded !== undefined,
    };
    await this.#core.executor.run(write, args, {}, blobs);
    if (writes !== undefined) await this.#forgetOldRuns(runs);
  }

  async #forgetOldRuns(prefix: string): Promise<void> {
    const { client, executor } = this.#core;
    const request = rangeRequest(prefix, { prefix: true, keysOnly: true, limit: runsKept });
    const { kvs, count } = await client.retry({}, (limits) =>
      client.backend.range(request, limits),
    );
    const firstKept = kvs[count - runsKept];
    if (count <= runsKept || firstKept === undefined) return;
    await executor.run(deleteRange, { key: fromText(prefix), end: latin1(firstKept.key) });
  }
}

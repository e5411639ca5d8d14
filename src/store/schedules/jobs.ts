/** The stored form of scheduled jobs, and the calls that list, trigger and delete them. */

import { QuorateError } from '../../base/errors.ts';
import { parseJson } from '../../base/json.ts';
import { readOptions } from '../../base/known-options.ts';
import { ordinary } from '../../base/prototypes.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import { fromText } from '../../primitives/byte-string.ts';
import { deleteRange, write } from '../../primitives/keys.ts';
import { unescaped } from '../../primitives/record-keys.ts';
import { throwAsApplied } from '../backends/calls/failures.ts';
import { keyText, namedKey, ownPrefix, strictText } from '../backends/key-layout.ts';
import type { Core } from '../runtime/core.ts';
import { type CallOptions, callOptionNames } from '../runtime/options.ts';
import { nextTimeOf } from './timetable.ts';

export const runsKept = 100;

/** A finished run. Times are ISO 8601 strings. */
export interface RunRecord {
  readonly time: string;
  readonly startedAt: string;
  readonly endedAt: string;
  /** The name of the application instance that ran the job. */
  readonly by: string;
  readonly attempts: number;
  /** Set if `runSchedule()` requested the run. */
  readonly manual?: true;
  /** The last error, if every attempt failed. */
  readonly error?: string;
  /** Its stack trace, code and causes, up to 4,000 characters. */
  readonly stack?: string;
}

/** The state of a job across all instances. */
export interface Job {
  readonly name: string;
  readonly cron: string;
  readonly timeZone: string;
  /** The run in progress, and (`by`) the name of the application instance that is running it. */
  readonly running?: {
    readonly time: string;
    readonly by: string;
    readonly attempt: number;
    readonly manual?: true;
  };
  readonly last?: RunRecord;
  /** The next scheduled time; absent if there is none. */
  readonly next?: string;
}

/** A job's stored record. */
export interface JobState extends Omit<Job, 'name' | 'next'> {
  /** All scheduled times up to this one have run or were skipped. */
  readonly after: string;
}

const isTime = (value: unknown): boolean =>
  typeof value === 'string' && !Number.isNaN(Date.parse(value));

/** Warns and returns undefined if the value is not a job's record. */
export function parseJob({ logger }: Core, name: string, value: Uint8Array): JobState | undefined {
  try {
    const state = parseJson(strictText(value)) as JobState;
    const { cron, timeZone, after, running } = state;
    const validRun =
      running === undefined || (isTime(running.time) && Number.isInteger(running.attempt));
    if (typeof cron === 'string' && typeof timeZone === 'string' && isTime(after) && validRun)
      return state;
    logger.warn({ job: name }, 'ignoring the record of a job: it has missing or invalid fields');
  } catch (err) {
    logger.warn({ err, job: name }, 'ignoring the record of a job: it cannot be parsed');
  }
  return undefined;
}

/** All jobs that were scheduled and not deleted. */
export async function jobsOf(core: Core, options: CallOptions): Promise<readonly Job[]> {
  options = readOptions(options, callOptionNames);
  const prefix = `${ownPrefix}schedule/`;
  const { kvs } = await core.client.range(rangeRequest(prefix, { prefix: true }), options);
  return kvs.flatMap(({ key, value }) => {
    const name = unescaped(keyText(key).slice(prefix.length));
    const state = parseJob(core, name, value);
    if (state === undefined) return [];
    const { after, ...job } = ordinary(state);
    const next = nextTimeOf(job.cron, job.timeZone, after);
    return next === undefined ? { name, ...job } : { name, ...job, next };
  });
}

/** A job's retained runs, newest first. */
export async function runsOf(
  { client, logger }: Core,
  name: string,
  options: CallOptions,
): Promise<readonly RunRecord[]> {
  options = readOptions(options, callOptionNames);
  const request = rangeRequest(`${namedKey('schedule-run', name)}/`, { prefix: true });
  const { kvs } = await client.range(request, options);
  return kvs
    .slice(-runsKept)
    .reverse()
    .flatMap(({ value }) => {
      try {
        const run = parseJson(strictText(value)) as RunRecord;
        if ([run.time, run.startedAt, run.endedAt].every(isTime)) return [ordinary(run)];
        logger.warn({ job: name }, 'ignoring the record of a run: it has invalid times');
      } catch (err) {
        logger.warn({ err, job: name }, 'ignoring the record of a run: it cannot be parsed');
      }
      return [];
    });
}

/** @throws QuorateError `job-not-scheduled` */
export async function requestRun(core: Core, name: string, options: CallOptions): Promise<void> {
  const limits = sharedLimits(core, options);
  if (!(await isScheduled(core, name, options))) {
    throw new QuorateError(
      'job-not-scheduled',
      `cannot run the job "${name}": no running instance schedules it`,
    );
  }
  const puts = [fromText(namedKey('schedule-request', name))];
  await core.executor.run(write, { changes: { puts } }, limits(), [new Uint8Array()]);
}

/** @throws QuorateError `lock-taken` if an instance still schedules the job */
export async function deleteJob(core: Core, name: string, options: CallOptions): Promise<void> {
  const limits = sharedLimits(core, options);
  if (await isScheduled(core, name, options)) {
    const message = `cannot delete the job "${name}" while it is scheduled: stop it on every instance first`;
    throw new QuorateError('lock-taken', message, {
      details: { key: namedKey('schedule-lead', name) },
    });
  }
  // The history goes first, so that a job whose deletion was interrupted is still listed.
  const runs = fromText(namedKey('schedule-run', name));
  await core.executor.run(deleteRange, { key: `${runs}/`, end: `${runs}0` }, limits());
  const deletes = [namedKey('schedule', name), namedKey('schedule-request', name)].map(fromText);
  await core.executor.run(write, { changes: { deletes } }, limits()).catch(throwAsApplied);
}

async function isScheduled({ client }: Core, name: string, options: CallOptions): Promise<boolean> {
  const prefix = `${namedKey('schedule-lead', name)}/`;
  const candidates = rangeRequest(prefix, { prefix: true, keysOnly: true, limit: 1 });
  return (await client.range(candidates, options)).count > 0;
}

/** Lets the requests of one call share its timeout. */
function sharedLimits({ client, clock }: Core, options: CallOptions) {
  options = readOptions(options, callOptionNames);
  const endMs = clock.monotonicMs() + (options.timeoutMs ?? client.timeoutMs);
  return () => ({ signal: options.signal, timeoutMs: endMs - clock.monotonicMs() });
}

/** The stored form of scheduled jobs, and the calls that list and delete them. */
import { QuorateError } from '../../base/errors.ts';
import { checkOptions } from '../../base/known-options.ts';
import { nextTimeOf } from '../../kv/store/timetable.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import { fromText } from '../../primitives/byte-string.ts';
import { deleteRange, write } from '../../primitives/keys.ts';
import { keyText, namedKey, ownPrefix, strictText, unescaped } from '../key-layout.ts';
import type { Core } from '../runtime/core.ts';
import { type CallOptions, callOptionNames } from '../runtime/options.ts';

/** A run as it is remembered, with its times as ISO texts. */
export interface RunRecord {
  readonly time: string;
  readonly startedAt: string;
  readonly endedAt: string;
  /** The instance. */
  readonly by: string;
  readonly attempts: number;
  /** Why it was given up, if it was. */
  readonly error?: string;
}

/** A job as the whole fleet sees it. */
export interface Job {
  readonly name: string;
  readonly cron: string;
  readonly timeZone: string;
  /** The time that is being run, and by whom. */
  readonly running?: { readonly time: string; readonly by: string; readonly attempt: number };
  readonly last?: RunRecord;
  /** The next time; absent if there is none. */
  readonly next?: string;
}

/** What is written down of a job. */
export interface JobState extends Omit<Job, 'name' | 'next'> {
  /** All times up to this one are done with. */
  readonly after: string;
}

const isTime = (value: unknown): boolean =>
  typeof value === 'string' && !Number.isNaN(Date.parse(value));

/** Warns and returns undefined if the value is not a job's record. */
export function parseJob({ logger }: Core, name: string, value: Uint8Array): JobState | undefined {
  try {
    const state = JSON.parse(strictText(value)) as JobState;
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
  checkOptions(options, callOptionNames);
  const prefix = `${ownPrefix}schedule/`;
  const { kvs } = await core.client.range(rangeRequest(prefix, { prefix: true }), options);
  return kvs.flatMap(({ key, value }) => {
    const name = unescaped(keyText(key).slice(prefix.length));
    const state = parseJob(core, name, value);
    if (state === undefined) return [];
    const { after, ...job } = state;
    const next = nextTimeOf(job.cron, job.timeZone, after);
    return next === undefined ? { name, ...job } : { name, ...job, next };
  });
}

/** @throws QuorateError `lock-taken` if an instance still schedules the job */
export async function deleteJob(
  { client, clock, executor }: Core,
  name: string,
  options: CallOptions,
): Promise<void> {
  checkOptions(options, callOptionNames);
  const endMs = clock.monotonicMs() + (options.timeoutMs ?? client.timeoutMs);
  const key = namedKey('schedule-lead', name);
  const candidates = rangeRequest(`${key}/`, { prefix: true, keysOnly: true, limit: 1 });
  if ((await client.range(candidates, options)).count > 0) {
    const message = `cannot delete the job "${name}" while it is scheduled: stop it on every instance first`;
    throw new QuorateError('lock-taken', message, { details: { key } });
  }
  const limits = () => ({ signal: options.signal, timeoutMs: endMs - clock.monotonicMs() });
  // The history goes first, so that a job whose deletion was interrupted is still listed.
  const runs = fromText(namedKey('schedule-run', name));
  await executor.run(deleteRange, { key: `${runs}/`, end: `${runs}0` }, limits());
  await executor.run(
    write,
    { changes: { deletes: [fromText(namedKey('schedule', name))] } },
    limits(),
  );
}

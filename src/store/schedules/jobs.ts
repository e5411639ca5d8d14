/** Jobs as the whole fleet sees them: what is written down of each, and when it is due. */
import { Cron } from 'croner';
import { QuorateError } from '../../base/errors.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import { keyText, ownPrefix, strictText, unescaped } from '../key-layout.ts';
import type { Core } from '../runtime/core.ts';
import type { CallOptions } from '../runtime/options.ts';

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

/** All jobs that were ever scheduled, as the fleet has written them down. */
export async function jobsOf({ client }: Core, options: CallOptions): Promise<readonly Job[]> {
  const prefix = `${ownPrefix}schedule/`;
  const request = rangeRequest(prefix, { prefix: true });
  const { kvs } = await client.retry(options, (limits) => client.backend.range(request, limits));
  return kvs.map(({ key, value }) => {
    const { after, ...job } = JSON.parse(strictText(value)) as JobState;
    const next = cronOf(job.cron, job.timeZone).nextRun(new Date(after))?.toISOString();
    const name = unescaped(keyText(key).slice(prefix.length));
    return { name, ...job, ...(next === undefined ? {} : { next }) };
  });
}

/** @throws QuorateError `invalid-config` */
export function cronOf(pattern: string, timezone: string): Cron {
  try {
    const cron = new Cron(pattern, { timezone, paused: true });
    // An unknown zone is noticed only when a time is asked for.
    cron.nextRun(new Date(0));
    return cron;
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new QuorateError('invalid-config', `"${pattern}" in ${timezone}: ${reason}`, { cause });
  }
}

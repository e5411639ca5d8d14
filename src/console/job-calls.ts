/** Console calls that list, run and delete scheduled jobs. */

import { prefixEnd, successorOf } from '../base/compare-bytes.ts';
import { joinBytes } from '../base/join-bytes.ts';
import { latin1 } from '../base/latin1.ts';
import { rangeRequest } from '../mvcc/make-request.ts';
import { namedKey } from '../store/backends/key-layout.ts';
import { deleteJob, requestRun, runsOf } from '../store/schedules/jobs.ts';
import { nextTimeOf } from '../store/schedules/timetable.ts';
import { type DataCalls, ifDenied } from './call.ts';
import { withStore } from './caller-store.ts';
import { lockOf } from './lock-calls.ts';
import { type JobHistory, type Paged, rowsMax, type ScheduledJob } from './protocol.ts';

const prefix = new TextEncoder().encode('quorate/schedule/');
const decoder = new TextDecoder();

export const jobCalls: DataCalls = {
  jobs: {
    needs: 'read',
    async run(fields, context): Promise<Paged<ScheduledJob>> {
      const { kv, options } = context;
      const end = prefixEnd(prefix)!;
      const from = fields.has('cursor') ? joinBytes([prefix, fields.bytes('cursor')]) : prefix;
      const all = await kv.range(rangeRequest(prefix, { end, countOnly: true }), options);
      const { kvs, more } = await kv.range(rangeRequest(from, { end, limit: rowsMax }), options);
      const jobs = await Promise.all(
        kvs.map(async ({ key, value }) => {
          const job = jobOf(decoder.decode(key.subarray(prefix.length)), decoder.decode(value));
          const election = `quorate/schedule-lead/${latin1(key, prefix.length)}`;
          return job && { ...job, lock: await lockOf(election, context).catch(ifDenied) };
        }),
      );
      const next = more ? successorOf(kvs.at(-1)!.key.subarray(prefix.length)) : undefined;
      const items = jobs.filter((job) => job !== undefined);
      return { items, total: all.count, next: next?.toBase64() };
    },
  },

  'job-history': withStore('read', async (fields, core): Promise<JobHistory> => {
    const name = fields.text('name');
    const { count } = await core.client.range(rangeRequest(namedKey('schedule-request', name)));
    const [record] = (await core.client.range(rangeRequest(namedKey('schedule', name)))).kvs;
    const running = record && jobOf('', decoder.decode(record.value))?.running;
    return { runs: await runsOf(core, name, {}), requested: count > 0, running };
  }),

  'run-job': withStore('write', async (fields, core) => {
    await requestRun(core, fields.text('name'), {});
    return {};
  }),

  'delete-job': withStore('write', async (fields, core) => {
    await deleteJob(core, fields.text('name'), {});
    return {};
  }),
};

/** Parses a schedule record. Undefined if the key holds anything else. */
function jobOf(encodedName: string, text: string): ScheduledJob | undefined {
  try {
    const name = decodeURIComponent(encodedName);
    const { after, cron, timeZone, running, last } = JSON.parse(text);
    if ([after, cron, timeZone].some((field) => typeof field !== 'string')) return undefined;
    const job = { name, cron, timeZone, running, last };
    const next = nextTimeOf(cron, timeZone, after);
    return next === undefined ? job : { ...job, next };
  } catch {
    return undefined;
  }
}

/** Console calls that list, run and delete scheduled jobs. */

import { prefixEnd } from '../base/compare-bytes.ts';
import { rangeRequest } from '../mvcc/make-request.ts';
import { namedKey } from '../store/backends/key-layout.ts';
import { deleteJob, requestRun, runsOf } from '../store/schedules/jobs.ts';
import { nextTimeOf } from '../store/schedules/timetable.ts';
import type { DataCalls } from './call.ts';
import { withStore } from './caller-store.ts';
import { itemsMax, type JobHistory, type Listed, type ScheduledJob } from './protocol.ts';

const prefix = new TextEncoder().encode('quorate/schedule/');
const decoder = new TextDecoder();

export const jobCalls: DataCalls = {
  jobs: {
    needs: 'read',
    async run(_fields, { kv, options }): Promise<Listed<ScheduledJob>> {
      const request = rangeRequest(prefix, { end: prefixEnd(prefix)!, limit: itemsMax });
      const { kvs, count } = await kv.range(request, options);
      const jobs = kvs.map(({ key, value }) => {
        return jobOf(decoder.decode(key.subarray(prefix.length)), decoder.decode(value));
      });
      return { items: jobs.filter((job) => job !== undefined), total: count };
    },
  },

  'job-history': withStore('read', async (fields, core): Promise<JobHistory> => {
    const name = fields.text('name');
    const { count } = await core.client.range(rangeRequest(namedKey('schedule-request', name)));
    return { runs: await runsOf(core, name, {}), requested: count > 0 };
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

/** Console calls that list, pause and resume the stored schedules of a queue. */
import { applyToSchedule, payloadOf, schedulesOf } from '../operator/queues.ts';
import type { DataCalls } from './call.ts';
import { withStore } from './caller-store.ts';
import type { Paged, ScheduleSummary } from './queue-protocol.ts';

const pageSchedules = 20;
const previewLength = 200;

export const scheduleCalls: DataCalls = {
  'queue-schedules': withStore('read', async (fields, core): Promise<Paged<ScheduleSummary>> => {
    const listing = schedulesOf(core, fields.text('queue')).list({
      prefix: fields.has('prefix') ? fields.text('prefix') : undefined,
      after: fields.has('cursor') ? fields.text('cursor') : undefined,
      limit: pageSchedules + 1,
    });
    const items: ScheduleSummary[] = [];
    for await (const each of listing) {
      if (items.length === pageSchedules) return { items, next: items.at(-1)!.id };
      const { id, cron, timeZone, everyMs, paused, lastItemId, skipped } = each;
      const payload = payloadOf(each.value!).text.slice(0, previewLength);
      const nextMs = each.nextAt?.getTime();
      items.push({ id, cron, timeZone, everyMs, paused, lastItemId, skipped, payload, nextMs });
    }
    return { items };
  }),

  'change-schedule': withStore('write', async (fields, core) => {
    const action = fields.oneOf('action', ['pause', 'resume']);
    await applyToSchedule(core, fields.text('queue'), action, fields.text('id'));
    return {};
  }),
};

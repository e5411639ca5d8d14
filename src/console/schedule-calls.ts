/** Console calls that list, pause, resume and delete the stored schedules of a queue. */
import { QuorateError } from '../base/errors.ts';
import { payloadOf } from '../operator/queues.ts';
import { afterPause, afterResume } from '../store/stored-schedules/record.ts';
import { type Edit, ScheduleTable, type Stored } from '../store/stored-schedules/table.ts';
import type { DataCalls } from './call.ts';
import { withStore } from './caller-store.ts';
import type { Paged } from './protocol.ts';
import type { ScheduleSummary } from './queue-protocol.ts';
import { checkSeen, stampOf } from './stamps.ts';

const pageSchedules = 20;

export const scheduleCalls: DataCalls = {
  'queue-schedules': withStore('read', async (fields, core): Promise<Paged<ScheduleSummary>> => {
    const table = new ScheduleTable(core, fields.text('queue'));
    const cursor = fields.optionalText('cursor');
    const page: Awaited<ReturnType<ScheduleTable['page']>> = [];
    let total = 0;
    for (const prefix of await spellingsOf(table, fields.optionalText('prefix')?.trim() ?? '')) {
      total += await table.count(prefix);
      const after = cursor?.startsWith(prefix) ? cursor : undefined;
      const limit = pageSchedules + 1 - page.length;
      if (limit > 0 && (after !== undefined || prefix >= (cursor ?? '')))
        page.push(...(await table.page({ prefix, after, limit }, {})));
    }
    const items = page
      .slice(0, pageSchedules)
      .map(({ key, value }) => summaryOf(key, value, core.clock.wallMs()));
    return { items, total, next: page.length > pageSchedules ? items.at(-1)!.id : undefined };
  }),

  'change-schedule': withStore('write', async (fields, core) => {
    const [queue, id] = [fields.text('queue'), fields.text('id')];
    const action = fields.oneOf('action', ['pause', 'resume', 'delete']);
    const table = new ScheduleTable(core, queue);
    const subject = `schedule "${id}"`;
    const edit: Edit = (old, nowMs) => {
      checkSeen(fields, old && stampOfSchedule(old), subject);
      if (old === undefined || action === 'delete') return undefined;
      const record = action === 'pause' ? afterPause(old.record) : afterResume(old.record, nowMs);
      return { ...old, record };
    };
    if (!(await table[action === 'pause' ? 'updateEvenIfFull' : 'update'](id, {}, edit)))
      throw new QuorateError('item-not-found', `queue "${queue}" has no ${subject}`);
    return {};
  }),
};

/** The prefixes in use that differ from `typed` only in case, sorted. It needs no scan of the ids. */
async function spellingsOf(table: ScheduleTable, typed: string): Promise<string[]> {
  let found = [''];
  for (const letter of typed) {
    const cases = [...new Set([letter, letter.toLowerCase(), letter.toUpperCase()])];
    const longer = found.flatMap((start) => cases.map((each) => start + each));
    const counts = await Promise.all(longer.map((each) => cases.length === 1 || table.count(each)));
    found = longer.filter((_, at) => counts[at]);
  }
  return found.sort();
}

/** It covers what `put()` sets, and so stays the same while the schedule pushes items. */
const stampOfSchedule = ({ record, body }: Stored): string =>
  stampOf([record.settings, body.toBase64()]);

function summaryOf(id: string, stored: Stored, nowMs: number): ScheduleSummary {
  const { settings, paused = false, nextMs, lastItemId, skipped } = stored.record;
  const { cron, timeZone, everyMs } = settings.timing;
  const { text: payload, encoding } = payloadOf(stored.body);
  const stamp = stampOfSchedule(stored);
  return {
    id,
    stamp,
    cron,
    timeZone,
    everyMs,
    paused,
    hasEnded: afterResume(stored.record, Math.floor(nowMs)).nextMs === undefined,
    lastItemId,
    skipped,
    payload,
    encoding,
    nextMs,
  };
}

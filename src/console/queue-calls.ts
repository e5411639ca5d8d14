/** Console calls that list and pause queues, and show their items. */
import { QuorateError } from '../base/errors.ts';
import { extentOf } from '../operator/item-changes.ts';
import { getItem, listItems, listQueues, queueStats } from '../primitives/queue/inspect.ts';
import { itemStates } from '../primitives/queue/lifecycle.ts';
import { nameOfWire, wireName } from '../store/backends/key-layout.ts';
import type { Core } from '../store/runtime/core.ts';
import { ScheduleTable, scheduledQueues } from '../store/stored-schedules/table.ts';
import { type DataCalls, ifDenied } from './call.ts';
import { withStore } from './caller-store.ts';
import { itemActionCalls, placeOf, queueOf } from './item-action-calls.ts';
import { detailsOf, summaryOf } from './item-details.ts';
import { itemOutput } from './item-output.ts';
import { searchItems } from './item-search.ts';
import { pageOf } from './paging.ts';
import { type Paged, rowsMax, shownBytesMax } from './protocol.ts';
import { type ItemDetails, type ItemPage, pageItems, type QueueSummary } from './queue-protocol.ts';
import { scheduleCalls } from './schedule-calls.ts';
import { tenantCalls } from './tenant-calls.ts';

const countedQueuesMax = 2_000;

export const queueCalls: DataCalls = {
  ...scheduleCalls,
  ...tenantCalls,
  ...itemActionCalls,
  'item-output': itemOutput,

  queues: withStore('read', async (fields, core): Promise<Paged<QueueSummary>> => {
    const counted = await queueNames(core, undefined, countedQueuesMax);
    const isCut = counted.length >= countedQueuesMax;
    const cursor = fields.optionalText('cursor');
    const later = isCut && cursor !== undefined ? await queueNames(core, cursor, rowsMax + 1) : [];
    // A queue whose schedules have pushed nothing yet is not among those.
    const scheduled = ((await scheduledQueues(core).catch(ifDenied)) ?? []).map(wireName);
    const names = new Set([...counted, ...later, ...scheduled]);
    const page = await pageOf(names, fields, (name) => queueSummary(core, name));
    return { ...page, totalIs: isCut ? 'at-least' : undefined };
  }),

  queue: withStore('read', (fields, core) => describeQueue(core, fields.text('queue'))),

  'change-queue': withStore('write', async (fields, core) => {
    const queue = queueOf(fields, core);
    const action = fields.oneOf('action', ['pause', 'resume']);
    // Pausing a misspelt name would create that queue and leave the real one running.
    if (!(await describeQueue(core, queue.name)).exists)
      throw new QuorateError('invalid-name', `there is no queue "${queue.name}"`);
    await queue[action]();
    return {};
  }),

  'queue-items': withStore('read', async (fields, core): Promise<ItemPage> => {
    const place = placeOf(fields, core);
    const state = fields.oneOf('state', itemStates);
    const tenant = fields.has('tenant') ? fields.text('tenant') : undefined;
    const extent =
      tenant === undefined
        ? await extentOf(place, state)
        : { total: (await queueOf(fields, core).tenant(tenant).counts())[state] };
    const reply = await core.executor.run(listItems, {
      queue: place.queue,
      state,
      tenant: tenant && wireName(tenant),
      cursor: fields.optionalText('cursor'),
      reverse: fields.flag('reverse'),
      limit: pageItems,
    });
    const items = reply.value.items.map((item) => summaryOf(core, item, reply));
    return { items, next: reply.value.cursor, ...extent };
  }),

  'search-items': withStore('read', (fields, core, clock) =>
    searchItems(placeOf(fields, core), fields, clock),
  ),

  /** The rows of the items that a search has found, as far as they still exist. */
  'found-items': withStore('read', async (fields, core) => {
    const { queue } = placeOf(fields, core);
    const replies = await Promise.all(
      fields
        .list('items', pageItems)
        .map((item) => core.executor.run(getItem, { queue, id: wireName(item.text('id')) })),
    );
    return replies.flatMap((reply) => (reply.value ? summaryOf(core, reply.value, reply) : []));
  }),

  'queue-item': withStore('read', async (fields, core): Promise<ItemDetails | null> => {
    const args = { queue: wireName(fields.text('queue')), id: wireName(fields.text('id')) };
    const reply = await core.executor.run(getItem, args);
    const lengthMax = fields.flag('whole') ? Number.POSITIVE_INFINITY : shownBytesMax;
    return reply.value && detailsOf(core, reply.value, reply, lengthMax);
  }),
};

/** At least `count` names on the wire, unless there are fewer. */
async function queueNames({ executor }: Core, after: string | undefined, count: number) {
  const names: string[] = [];
  while (names.length < count) {
    const { value } = await executor.run(listQueues, { after: names.at(-1) ?? after });
    if (value.length === 0) break;
    names.push(...value);
  }
  return names;
}

async function describeQueue(core: Core, name: string): Promise<QueueSummary> {
  const queue = wireName(name);
  const summary = await queueSummary(core, queue);
  const range = { prefix: '', after: undefined, limit: 1 };
  const hasSchedules = Boolean(
    (await new ScheduleTable(core, name).page(range, {}).catch(ifDenied))?.length,
  );
  const { counts, totals, settings, heldTenants } = summary;
  const isUsed =
    heldTenants !== undefined ||
    Object.keys(settings).length > 0 ||
    [counts, totals].flatMap(Object.values).some(Boolean);
  return { ...summary, hasSchedules, exists: hasSchedules || isUsed };
}

async function queueSummary({ executor }: Core, queue: string): Promise<QueueSummary> {
  const { value } = await executor.run(queueStats, queue);
  return { ...value, name: nameOfWire(queue), native: executor.cluster.isNative };
}

/** Console calls that list, show, pause, resume and purge the tenants of a queue. */
import { tenantsOf } from '../operator/tenants.ts';
import type { TenantInfo } from '../store/queues/tenant.ts';
import type { Core } from '../store/runtime/core.ts';
import type { DataCalls } from './call.ts';
import { withStore } from './caller-store.ts';
import type { Fields } from './fields.ts';
import { queueOf } from './item-action-calls.ts';
import type { Paged } from './protocol.ts';
import { pageItems, type TenantSummary } from './queue-protocol.ts';

const searchedMax = 2_000;

export const tenantCalls: DataCalls = {
  /** With `tenant`, only that one, even if the queue knows nothing of it. */
  'queue-tenants': withStore('read', async (fields, core): Promise<Paged<TenantSummary>> => {
    if (fields.has('tenant'))
      return {
        items: [summaryOf(await queueOf(fields, core).tenant(fields.text('tenant')).get())],
      };
    if (fields.has('text')) return { items: (await search(fields, core)).map(summaryOf) };
    const range = { limit: pageItems, after: fields.optionalText('cursor') };
    const { items, next } = await tenantsOf(core, fields.text('queue'), range);
    return { items: items.map(summaryOf), next };
  }),

  'change-tenant': withStore('write', async (fields, core) => {
    const tenant = queueOf(fields, core).tenant(fields.text('tenant'));
    return { changed: await tenant[fields.oneOf('action', ['pause', 'resume', 'purge'])]() };
  }),
};

/** The tenant of exactly that name comes first. One that is not in use is offered only if nothing else matches. */
async function search(fields: Fields, core: Core): Promise<TenantInfo[]> {
  const typed = fields.text('text');
  const exact = await queueOf(fields, core).tenant(typed).get();
  const { items } = await tenantsOf(core, fields.text('queue'), { limit: searchedMax });
  const others = items.filter(
    ({ name }) => name !== typed && name.toLowerCase().includes(typed.toLowerCase()),
  );
  const isUsed =
    exact.paused || exact.size + exact.counts.failed + Object.keys(exact.overrides).length > 0;
  return [...(isUsed || others.length === 0 ? [exact] : []), ...others].slice(0, pageItems);
}

function summaryOf({ heldUntil, overrides, ...tenant }: TenantInfo): TenantSummary {
  return { ...tenant, overridden: Object.keys(overrides), heldUntilMs: heldUntil?.getTime() };
}

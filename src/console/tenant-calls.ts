/** Console calls that list, show, pause, resume and purge the tenants of a queue. */
import { tenantsOf } from '../operator/tenants.ts';
import type { TenantInfo } from '../store/queues/tenant.ts';
import type { DataCalls } from './call.ts';
import { withStore } from './caller-store.ts';
import { queueOf } from './item-action-calls.ts';
import type { Paged } from './protocol.ts';
import { pageItems, type TenantSummary } from './queue-protocol.ts';

export const tenantCalls: DataCalls = {
  /** With `tenant`, only that one, even if the queue knows nothing of it. */
  'queue-tenants': withStore('read', async (fields, core): Promise<Paged<TenantSummary>> => {
    if (fields.has('tenant'))
      return {
        items: [summaryOf(await queueOf(fields, core).tenant(fields.text('tenant')).get())],
      };
    const range = { limit: pageItems, after: fields.optionalText('cursor') };
    const { items, next } = await tenantsOf(core, fields.text('queue'), range);
    return { items: items.map(summaryOf), next };
  }),

  'change-tenant': withStore('write', async (fields, core) => {
    const tenant = queueOf(fields, core).tenant(fields.text('tenant'));
    return { changed: await tenant[fields.oneOf('action', ['pause', 'resume', 'purge'])]() };
  }),
};

function summaryOf({ heldUntil, overrides, ...tenant }: TenantInfo): TenantSummary {
  return { ...tenant, overridden: Object.keys(overrides), heldUntilMs: heldUntil?.getTime() };
}

/** Lists a queue's tenants, for the console and `quorate queue`. */
import { listTenants, tenantsListedMax } from '../primitives/queue/tenant-rules.ts';
import { wireName } from '../store/backends/key-layout.ts';
import { type TenantInfo, tenantInfo } from '../store/queues/tenant.ts';
import type { Core } from '../store/runtime/core.ts';

/**
 * Those with unfinished or failed items, overrides or a pause, largest backlog first. One whose backlog
 * changes between two pages can be missed or met twice.
 */
export async function tenantsOf(
  { executor, clock }: Core,
  name: string,
  { limit, after }: { readonly limit: number; readonly after?: string | undefined },
): Promise<{ items: TenantInfo[]; next: string | undefined }> {
  const items: TenantInfo[] = [];
  let next = after;
  while (items.length < limit) {
    const page = Math.min(Math.ceil(limit - items.length), tenantsListedMax);
    const args = { queue: wireName(name), limit: page, after: next };
    const { value, nowMs } = await executor.run(listTenants, args);
    items.push(...value.tenants.map((each) => tenantInfo(each, clock.wallMs() - nowMs)));
    next = value.next;
    if (next === undefined) break;
  }
  return { items, next };
}

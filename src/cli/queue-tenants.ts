/** The parts of `quorate queue` that list and manage tenants. */
import { printable } from '../base/printable.ts';
import { tenantsOf } from '../operator/tenants.ts';
import { itemStates } from '../primitives/queue/lifecycle.ts';
import type { Store, Tenant, TenantInfo, TenantLimits } from '../store.ts';
import { confirm } from './confirm.ts';
import type { Output } from './subcommands.ts';
import { table } from './table.ts';

export async function listTenants(
  { core }: Store,
  queue: string,
  limit: number | undefined,
): Promise<Output> {
  const { items, next } = await tenantsOf(core, queue, { limit: limit ?? 50 });
  if (limit === undefined && next !== undefined)
    console.error(`The list stops at ${items.length} tenants. Pass --limit to list more.`);
  return { json: items, text: items.length === 0 ? 'No tenants.' : tenantTable(items) };
}

export async function showTenant(tenant: Tenant<unknown>): Promise<Output> {
  const info = await tenant.get();
  return { json: info, text: tenantTable([info]) };
}

export async function toggleTenant(
  tenant: Tenant<unknown>,
  action: 'pause' | 'resume',
): Promise<Output> {
  await tenant[action]();
  // A tenant may be paused before its first push, so only its size reveals a misspelt name.
  const { size, paused } = await tenant.get();
  const text = `Tenant "${printable(tenant.name)}" ${action}d. It has ${itemsText(size)}.`;
  return { json: { paused, size }, text };
}

export async function purgeTenant(tenant: Tenant<unknown>, yes: boolean): Promise<Output> {
  const { size } = await tenant.get();
  const subject = `of tenant "${printable(tenant.name)}"`;
  if (size > 0) await confirm(`cancel ${itemsText(size)} ${subject}`, { yes });
  const cancelled = size > 0 ? await tenant.purge() : 0;
  return { json: { cancelled }, text: `Cancelled ${itemsText(cancelled)} ${subject}.` };
}

const itemsText = (count: number): string => `${count} unfinished item${count === 1 ? '' : 's'}`;

function tenantTable(tenants: readonly TenantInfo[]): string {
  const states = itemStates.map((state) => state.toUpperCase());
  return table([
    ['TENANT', 'STATUS', 'BACKLOG', ...states, 'LIMITS'],
    ...tenants.map((tenant) => [
      tenant.name,
      statusOf(tenant),
      String(tenant.size),
      ...itemStates.map((state) => String(tenant.counts[state])),
      limitsText(tenant),
    ]),
  ]);
}

function statusOf({ heldBy, heldUntil }: TenantInfo): string {
  if (heldBy !== 'pause') return heldBy === undefined ? 'active' : `held by ${heldBy}`;
  return heldUntil === undefined ? 'paused' : `paused until ${heldUntil.toISOString()}`;
}

function limitsText({ limits, overrides }: TenantInfo): string {
  const texts = (Object.keys(limits) as (keyof TenantLimits)[]).map((name) => {
    const limit = limits[name];
    const value = typeof limit === 'object' ? `${limit.points}/${limit.perMs}ms` : limit;
    return `${name} ${value}${overrides[name] === undefined ? '' : ' (override)'}`;
  });
  return texts.join(', ') || '-';
}

/** The store operations that inspect and manage a queue's tenants, and the handlers of their timers. */
import { type ByteString, sortableLength } from '../byte-string.ts';
import { checkFence, fenceShape } from '../fence.ts';
import * as is from '../shape.ts';
import { rule, type View } from '../view.ts';
import { type ItemState, itemStates } from './lifecycle.ts';
import { purgedPerCall } from './manage.ts';
import { openNativeQueue } from './open-queue.ts';
import { rateShape } from './queue-state.ts';
import type { RecordLayout } from './record-layout.ts';
import {
  forever,
  type Hold,
  holdOf,
  type Limits,
  limitsOf,
  newTenant,
  sizeOf,
  type TenantState,
} from './tenant-state.ts';

const since = 'tenants';
const feature = 'tenants';
export const tenantsListedMax = 100;

const tenantFields = { queue: is.name, tenant: is.name, holding: is.optional(fenceShape) };
const tenantShape = is.object(tenantFields);
export type TenantRef = is.Infer<typeof tenantShape>;

export interface DescribedTenant extends Pick<TenantState, 'overrides'> {
  readonly name: ByteString;
  readonly size: number;
  readonly counts: Record<ItemState, number>;
  readonly limits: Limits;
  readonly isPaused: boolean;
  readonly hold: Hold | undefined;
  /** Absent unless time alone ends the hold. */
  readonly heldUntilMs: number | undefined;
}

export const getTenant = rule({
  name: 'tenant',
  since,
  query: true,
  args: is.object({ queue: is.name, tenant: is.name }),
  run: (view, { queue, tenant }): DescribedTenant =>
    describe(openNativeQueue(view, 'read', queue, feature), tenant),
});

/** The tenants that have unfinished or failed items, overrides or a pause, largest backlog first. */
export const listTenants = rule({
  name: 'tenants',
  since,
  query: true,
  args: is.object({
    queue: is.name,
    limit: is.between(1, tenantsListedMax),
    after: is.optional(is.text),
  }),
  run(
    view,
    { queue, limit, after = '' },
  ): { tenants: DescribedTenant[]; next: string | undefined } {
    const layout = openNativeQueue(view, 'read', queue, feature);
    const entries = layout.order.tenants.backlogs.slice(after, limit + 1);
    const tenants = entries
      .slice(0, limit)
      .map((entry) => describe(layout, entry.slice(sortableLength)));
    return { tenants, next: entries.length > limit ? entries[limit - 1] : undefined };
  },
});

function describe({ order, state, view }: RecordLayout, name: ByteString): DescribedTenant {
  const tenant = order.tenants.get(name) ?? newTenant(0);
  const { overrides, pausedUntilMs = 0 } = tenant;
  const counts = Object.fromEntries(
    itemStates.map((each) => [each, order.tenants.countIn(name, each)]),
  ) as Record<ItemState, number>;
  const limits = limitsOf(state.settings, tenant);
  const hold = holdOf(tenant, limits, view.nowMs);
  const heldUntilMs = hold?.untilMs === forever ? undefined : hold?.untilMs;
  const isPaused = pausedUntilMs > view.nowMs;
  return {
    name,
    size: sizeOf(tenant),
    counts,
    overrides,
    limits,
    isPaused,
    hold: hold?.by,
    heldUntilMs,
  };
}

/** Changes the given overrides, and keeps the others. Null removes one. */
export const setTenant = rule({
  name: 'tenant-set',
  since,
  args: is.object({
    ...tenantFields,
    limits: is.object({
      concurrency: is.optional(is.nullable(is.count)),
      rateLimit: is.optional(is.nullable(rateShape)),
      sizeMax: is.optional(is.nullable(is.count)),
    }),
  }),
  run: (view, args): null =>
    change(view, args, (tenant) => {
      const set = Object.entries({ ...tenant.overrides, ...args.limits }).filter(
        ([, value]) => value !== null,
      );
      tenant.overrides = set.length === 0 ? undefined : Object.fromEntries(set);
    }),
});

/** Without `forMs`, until it is resumed. It never shortens another pause. */
export const pauseTenant = rule({
  name: 'tenant-pause',
  since,
  args: is.object({ ...tenantFields, forMs: is.optional(is.duration) }),
  run: (view, args): null =>
    change(view, args, (tenant) => {
      const untilMs = args.forMs === undefined ? forever : view.nowMs + args.forMs;
      tenant.pausedUntilMs = Math.max(tenant.pausedUntilMs ?? 0, untilMs);
    }),
});

export const resumeTenant = rule({
  name: 'tenant-resume',
  since,
  args: tenantShape,
  run: (view, args): null =>
    change(view, args, (tenant) => {
      tenant.pausedUntilMs &&= view.nowMs;
    }),
});

function open(view: View, { queue, holding }: TenantRef): RecordLayout {
  const layout = openNativeQueue(view, 'write', queue, feature);
  checkFence(view, holding);
  return layout;
}

function change(view: View, ref: TenantRef, edit: (tenant: TenantState) => void): null {
  const layout = open(view, ref);
  // An operator must be able to manage the tenant that has filled the store.
  if (layout.order.tenants.get(ref.tenant) === undefined) view.requireSpace();
  update(layout, ref.tenant, edit);
  return null;
}

function update(layout: RecordLayout, name: ByteString, edit: (tenant: TenantState) => void): void {
  layout.reorder((queue, { tenants }) => {
    edit(tenants.edit(queue, name));
    tenants.refresh(queue, name);
  });
}

/** While nothing starts, an item moves only to a later one of these by itself. */
const purgedStates = ['running', 'sleeping', 'delayed', 'waiting'] as const;
/** How long a purge holds the tenant if its caller dies. */
const purgeHoldMs = 30_000;

const positionShape = is.object({
  /** The queue's sequence and the time at the first call. */
  sequence: is.count,
  sinceMs: is.count,
  state: is.oneOf(purgedStates),
  /** The entries of that state that are left. */
  after: is.text,
  until: is.text,
});
type PurgePosition = is.Infer<typeof positionShape>;

export interface TenantPurged {
  readonly count: number;
  /** Pass this to the next call. Absent when the purge is complete. */
  readonly from?: PurgePosition;
}

/** Cancels the items that were unfinished at the first call. None of them starts in between. */
export const purgeTenant = rule({
  name: 'tenant-purge',
  since,
  args: is.object({ ...tenantFields, from: is.optional(positionShape) }),
  run(view, args): TenantPurged {
    const layout = open(view, args);
    const purged = cancelSome(layout, args.tenant, args.from);
    if (layout.order.tenants.get(args.tenant) !== undefined && (purged.from ?? args.from))
      update(layout, args.tenant, (tenant) => {
        tenant.purgingUntilMs = purged.from && view.nowMs + purgeHoldMs;
      });
    return purged;
  },
});

function cancelSome(layout: RecordLayout, name: ByteString, from?: PurgePosition): TenantPurged {
  const { view, order } = layout;
  const { sequence = layout.state.sequence, sinceMs = view.nowMs } = from ?? {};
  let [count, visited] = [0, 0];
  for (const state of purgedStates.slice(from ? purgedStates.indexOf(from.state) : 0)) {
    const items = order.tenants.items(name, state);
    const [last = ''] = items.sliceBack('\xff', 1);
    let { after, until } = from?.state === state ? from : { after: '', until: last };
    for (let entry = items.first(after); entry && entry <= until; entry = items.first(after)) {
      if (visited === purgedPerCall || (visited > 0 && view.isOverBudget))
        return { count, from: { sequence, sinceMs, state, after, until } };
      visited++;
      after = entry;
      const item = layout.at(state, entry)!;
      // An item gets a new sequence when it becomes due.
      if (item.sequence > sequence && item.pushedMs >= sinceMs) continue;
      layout.move(item, 'cancelled');
      count++;
    }
  }
  return { count };
}

/** A pause or a window has ended. */
export function onTenantTimer(layout: RecordLayout, name: ByteString): void {
  update(layout, name, (tenant) => {
    tenant.timerMs = undefined;
  });
}

export function onTenantScanTimer(layout: RecordLayout, after: string): void {
  if (layout.state.tenancy) layout.reorder((queue, { tenants }) => tenants.scan(queue, after));
}

/** Continues to release the tenants' groups that have waited for the items of this group. */
export function onAdoptionTimer(layout: RecordLayout, group: ByteString): void {
  if (layout.state.tenancy) layout.reorder((queue, order) => order.refresh(queue, { group }));
}

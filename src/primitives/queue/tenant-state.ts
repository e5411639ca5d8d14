/**
 * What a queue stores about a tenant, and whether its limits hold it. The record exists only while the tenant
 * has unfinished or failed items, overrides, a pause or starts in its window. The stored layout must stay compatible.
 */
import type { ByteString } from '../byte-string.ts';
import * as is from '../shape.ts';
import { type ItemState, itemStates } from './lifecycle.ts';
import type { IndexRoot } from './order-indexes.ts';
import { type QueueSettings, type QueueState, rateShape } from './queue-state.ts';
import { throttledUntil } from './start-rate.ts';

const limitsShape = is.object({
  concurrency: is.optional(is.count),
  rateLimit: is.optional(rateShape),
  sizeMax: is.optional(is.count),
});
export type Limits = is.Infer<typeof limitsShape>;

/** Why none of a tenant's items may start. */
export type Hold = 'pause' | 'concurrency' | 'rateLimit';

export interface TenantState extends IndexRoot {
  /** Its place in the round-robin among tenants. */
  turn: number;
  /** In the order of `itemStates`, and 0 for completed and cancelled items.
   * With many tenants, each job reads and writes this record, so it must be small. */
  readonly counts: number[];
  /** Its items that wait to run again after a crash. Together they reserve one slot and one start. */
  suspects: number;
  starts: QueueState['starts'];
  overrides?: Limits | undefined;
  /** {@link forever} without a time. */
  pausedUntilMs?: number | undefined;
  /** A purge that takes several calls holds the tenant until then. */
  purgingUntilMs?: number | undefined;
  /** As of its latest refresh. */
  hold?: Hold | undefined;
  heldItems?: number | undefined;
  /** When a limit, and when a pause, last held it. */
  limitedMs?: number;
  resumedMs?: number;
  /** Its entries in the queue's index of turns, and its size in that of backlogs. */
  turns: string[];
  backlog: number | undefined;
  timerMs: number | undefined;
}

export const forever = Number.MAX_SAFE_INTEGER;

export const tenantKey = (queue: ByteString, name: ByteString): ByteString =>
  `#tenant/${queue}/${name}`;

export function newTenant(turn: number): TenantState {
  return {
    keys: [],
    inline: undefined,
    turn,
    counts: itemStates.map(() => 0),
    suspects: 0,
    starts: [],
    turns: [],
    backlog: undefined,
    timerMs: undefined,
  };
}

export const placeOf = Object.fromEntries(itemStates.map((state, at) => [state, at])) as Readonly<
  Record<ItemState, number>
>;

export const countOf = ({ counts }: TenantState, state: ItemState): number =>
  counts[placeOf[state]]!;

export function sizeOf(tenant: TenantState): number {
  const active = countOf(tenant, 'waiting') + countOf(tenant, 'running');
  return active + countOf(tenant, 'delayed') + countOf(tenant, 'sleeping');
}

export function limitsOf(settings: QueueSettings, tenant: TenantState | undefined): Limits {
  const own = tenant?.overrides;
  return {
    concurrency: own?.concurrency ?? settings.tenantConcurrency,
    rateLimit: own?.rateLimit ?? settings.tenantRateLimit,
    sizeMax: own?.sizeMax ?? settings.tenantSizeMax,
  };
}

/**
 * What holds the tenant and, if time alone ends that, until when.
 * @param reserved how many slots and starts must stay free
 */
export function holdOf(
  tenant: TenantState,
  { concurrency = forever, rateLimit }: Limits,
  nowMs: number,
  reserved = 0,
): { readonly by: Hold; readonly untilMs: number } | undefined {
  const pausedUntilMs = Math.max(tenant.pausedUntilMs ?? 0, tenant.purgingUntilMs ?? 0);
  if (pausedUntilMs > nowMs) return { by: 'pause', untilMs: pausedUntilMs };
  if (countOf(tenant, 'running') + reserved >= concurrency)
    return { by: 'concurrency', untilMs: forever };
  if (rateLimit === undefined) return undefined;
  const untilMs =
    rateLimit.points > reserved
      ? throttledUntil(rateLimit, tenant.starts, nowMs, reserved)
      : forever;
  return untilMs === undefined ? undefined : { by: 'rateLimit', untilMs };
}

/** Compares the defaults that decide whether a tenant is held. */
export function hasSameDefaults(one: QueueSettings, other: QueueSettings): boolean {
  return (
    one.tenantConcurrency === other.tenantConcurrency &&
    one.tenantRateLimit?.points === other.tenantRateLimit?.points &&
    one.tenantRateLimit?.perMs === other.tenantRateLimit?.perMs
  );
}

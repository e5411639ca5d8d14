/**
 * What a queue stores about a tenant, and whether its limits hold it. The record exists only while the tenant
 * has items, overrides, a pause or starts in its window. The stored layout must stay compatible.
 */
import type { ByteString } from '../byte-string.ts';
import * as is from '../shape.ts';
import type { ItemState } from './lifecycle.ts';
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
  readonly counts: Record<ItemState, number>;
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
  /** When a limit, and when a pause, last held it. */
  limitedMs?: number;
  resumedMs?: number;
  /** Its entries in the queue's indexes of turns, and of backlogs. */
  turns: string[];
  backlog: string | undefined;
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
    counts: {
      waiting: 0,
      delayed: 0,
      running: 0,
      sleeping: 0,
      completed: 0,
      failed: 0,
      cancelled: 0,
    },
    suspects: 0,
    starts: [],
    turns: [],
    backlog: undefined,
    timerMs: undefined,
  };
}

export function sizeOf({ counts }: Pick<TenantState, 'counts'>): number {
  return counts.waiting + counts.delayed + counts.running + counts.sleeping;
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
  if (tenant.counts.running + reserved >= concurrency)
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

/** What the relay remembers between passes about rows that must wait, so that it does not keep trying them. */
import { getTenant } from '../../primitives/queue/tenant-rules.ts';
import { hasCode } from '../backends/calls/failures.ts';
import type { Core } from '../runtime/core.ts';
import type { Pushable } from './receipts.ts';
import type { ParsedRow } from './row.ts';
import { pageRows } from './table.ts';

const retryMs = 5_000;
/** A row that no pass has tried for this long has probably been deleted. */
const forgetMs = 60_000;
const tenantsPerCheck = 500;

interface FullTenant {
  /** The push that found it full. */
  readonly push: Pushable['push'];
  /** How many more rows that push's queue takes, as of the latest check. */
  room: number;
}

export class Holds {
  /** By name. A tenant stays until it leaves room unused. */
  readonly fullTenants = new Map<string, FullTenant>();
  readonly #core: Core;
  readonly #outbox: string;
  /** By id: when a row that can't be pushed was last tried. */
  readonly #triedMs = new Map<string, number>();
  /** By queue: when a push was last denied. That stands for all its rows, which would each cost a halving. */
  readonly #deniedMs = new Map<unknown, number>();
  #checkedMs = 0;

  constructor(core: Core, outbox: string) {
    this.#core = core;
    this.#outbox = outbox;
  }

  /** How often to ask whether full tenants have room. It keeps to 500 queries a second. */
  get checkEveryMs(): number {
    return this.fullTenants.size === 0 ? Infinity : 100 + 2 * this.fullTenants.size;
  }

  stateOf({ row, queue }: ParsedRow): 'new' | 'blocked' | 'due' {
    const triedMs = Math.max(
      this.#triedMs.get(row.id) ?? -Infinity,
      this.#deniedMs.get(queue) ?? -Infinity,
    );
    if (triedMs === -Infinity) return 'new';
    return this.#core.clock.monotonicMs() - triedMs < retryMs ? 'blocked' : 'due';
  }

  /** Reports a row that can't be pushed, the first time that this relay meets it. */
  block({ row: { id, seq, tenant }, queue }: ParsedRow, err: unknown): void {
    const { logger, clock } = this.#core;
    logger[this.#triedMs.has(id) ? 'debug' : 'error'](
      { err, outbox: this.#outbox, id, seq, tenant },
      'a row of an outbox cannot be pushed, and holds back the later rows of its tenant or group: remove the cause, or delete the row',
    );
    this.#triedMs.set(id, clock.monotonicMs());
    if (hasCode(err, 'access-denied')) this.#deniedMs.set(queue, clock.monotonicMs());
  }

  notePushed({ row, push }: Pushable): void {
    const full = this.fullTenants.get(row.tenant);
    if (full?.push.queue === push.queue) full.room--;
  }

  /** Call it only between passes. Resolves to whether a tenant has room again. */
  async refresh(signal: AbortSignal): Promise<boolean> {
    const { clock, executor } = this.#core;
    const nowMs = clock.monotonicMs();
    for (const times of [this.#triedMs, this.#deniedMs] as Map<unknown, number>[])
      for (const [key, triedMs] of times) if (nowMs - triedMs > forgetMs) times.delete(key);
    if (nowMs - this.#checkedMs < this.checkEveryMs) return false;
    this.#checkedMs = nowMs;
    for (const [name, { room }] of this.fullTenants) if (room > 0) this.fullTenants.delete(name);
    const full = [...this.fullTenants.values()];
    const check = async (each: FullTenant): Promise<void> => {
      const { queue, tenant } = each.push;
      try {
        const { value } = await executor.run(getTenant, { queue, tenant: tenant! }, { signal });
        each.room = Math.max(0, (value.limits.sizeMax ?? Infinity) - value.size);
      } catch (error) {
        // A role that may only push finds out by pushing.
        if (!hasCode(error, 'access-denied')) throw error;
        each.room = pageRows;
      }
    };
    for (let at = 0; at < full.length; at += tenantsPerCheck)
      await Promise.all(full.slice(at, at + tenantsPerCheck).map(check));
    return full.some(({ room }) => room > 0);
  }
}

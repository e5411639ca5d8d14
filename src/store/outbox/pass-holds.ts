/** Which tenants and groups wait for the rest of one pass, so that none of their rows overtakes an earlier one. */
import type { Holds } from './holds.ts';
import type { ParsedRow } from './row.ts';

export class PassHolds {
  /** The rows that can't be pushed, without those that they hold back. */
  blockedRows = 0;
  /** By tenant: the `seq` after which the reads have skipped its rows. */
  readonly skippedAfter = new Map<string, number>();
  readonly #tenants = new Set<string>();
  readonly #groups = new Set<string>();
  /** By full tenant: how many more rows for that queue this pass may push, or find for the next one. */
  readonly #rooms = new Map<string, { readonly queue: string; left: number }>();

  constructor({ fullTenants }: Holds) {
    for (const [tenant, { push, room }] of fullTenants)
      this.#rooms.set(tenant, { queue: push.queue, left: room });
  }

  /** The tenants that the read after this `seq` leaves out. */
  skip(after: number): string[] {
    for (const [tenant, { left }] of this.#rooms) if (left === 0) this.#tenants.add(tenant);
    for (const tenant of this.#tenants) this.skippedAfter.getOrInsert(tenant, after);
    return [...this.#tenants];
  }

  has({ row, group }: ParsedRow): boolean {
    return this.#tenants.has(row.tenant) || this.#groups.has(group!);
  }

  /** Returns false if the row's tenant has no room left. */
  takeRoom({ row, queue }: ParsedRow): boolean {
    const room = this.#rooms.get(row.tenant);
    if (room?.left === 0) return false;
    if (room !== undefined && room.queue === queue) room.left--;
    return true;
  }

  holdTenant(tenant: string): void {
    this.#tenants.add(tenant);
  }

  /** For a row that can't be pushed. */
  holdBehind({ row, group }: ParsedRow): void {
    this.blockedRows++;
    if (row.tenant !== '') this.#tenants.add(row.tenant);
    else if (group !== undefined) this.#groups.add(group);
  }
}

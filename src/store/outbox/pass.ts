/** One scan of the table from its first row, which pushes what it may. The README says why it needs a horizon. */
import { nextSlice } from '../../ports/sleep.ts';
import { hasCode, isQuorateError, isRejection, mayBeApplied } from '../backends/calls/failures.ts';
import type { Core } from '../runtime/core.ts';
import type { Holds } from './holds.ts';
import type { Pushable, Receipt, Receipts } from './receipts.ts';
import { ParsedRow } from './row.ts';
import { pageRows, type Row, type Table } from './table.ts';

export interface PassContext {
  readonly core: Core;
  readonly name: string;
  readonly table: Table;
  readonly receipts: Receipts;
  readonly holds: Holds;
  readonly signal: AbortSignal;
}

/** Every pass reads the pushed rows again until they are removed, so a bucket's outage must not add to them forever. */
export const unremovedRowsMax = 20_000;
/** How many rows a pass finds for the next one. */
const lookAheadRowsMax = 5_000;
/** Bounds the text of the rows in one write, unless it has only one. */
const batchLengthMax = 512 * 1024;

type Candidate = Pushable & { readonly parsed: ParsedRow };

export class Pass {
  /** The last row that it could have pushed with a later horizon; 0 if there is none. */
  nextHorizon = 0;
  /** The rows that can't be pushed, without those that they hold back. */
  blockedRows = 0;
  /** The ids of removed rows that it has found. */
  readonly returned: string[] = [];
  readonly #context: PassContext;
  readonly #horizon: number;
  readonly #heldTenants = new Set<string>();
  /** By full tenant: how many more of its rows this pass may push, or find for the next one. */
  readonly #rooms = new Map<string, number>();
  readonly #heldGroups = new Set<string>();
  /** By tenant: the `seq` after which its rows were skipped. */
  readonly #skippedAfter = new Map<string, number>();
  #readUntil = 0;
  #unremovedRows = 0;
  #rowsAhead = 0;

  /** @param horizon the `seq` of a row that was read before this pass, and after the last removal */
  constructor(context: PassContext, horizon: number) {
    this.#context = context;
    this.#horizon = horizon;
    for (const [tenant, { room }] of context.holds.fullTenants) this.#rooms.set(tenant, room);
  }

  async run(): Promise<this> {
    const { core, table, signal } = this.#context;
    while (this.#readUntil < Infinity && !this.#hasEnough) {
      const after = this.#readUntil;
      // A synchronous driver would otherwise block the event loop for the whole table.
      if (after > 0) await nextSlice(core.clock);
      for (const [tenant, room] of this.#rooms) if (room === 0) this.#heldTenants.add(tenant);
      for (const tenant of this.#heldTenants) this.#skippedAfter.getOrInsert(tenant, after);
      const rows = await table.read(after, [...this.#heldTenants], signal);
      await this.#take(rows, after === 0 ? Infinity : this.#horizon);
      this.#readUntil = rows.length < pageRows ? Infinity : rows.at(-1)!.seq;
    }
    return this;
  }

  /** Whether it would have found each of the receipt's rows. */
  covers({ rows }: Receipt): boolean {
    return rows.every(
      ([, seq, tenant]) => seq <= (this.#skippedAfter.get(tenant) ?? this.#readUntil),
    );
  }

  get #hasEnough(): boolean {
    const isRemovalDue = this.#horizon > 0 && this.#readUntil >= this.#horizon;
    return (
      isRemovalDue || this.#rowsAhead >= lookAheadRowsMax || this.#unremovedRows >= unremovedRowsMax
    );
  }

  async #take(rows: readonly Row[], horizon: number): Promise<void> {
    const { receipts, holds } = this.#context;
    const ids = new Set<string>();
    let batch: Candidate[] = [];
    let length = 0;
    for (const row of rows) {
      const receipt = receipts.of(row.id);
      if (receipt?.state === 'removed') this.returned.push(row.id);
      if (receipt !== undefined) this.#unremovedRows++;
      // A table without a unique index can have the same row twice.
      if (receipt !== undefined || ids.has(row.id)) continue;
      ids.add(row.id);
      const parsed = new ParsedRow(row);
      if (this.#isHeld(parsed) || !this.#takeRoom(parsed)) continue;
      const state = holds.stateOf(row);
      if (row.seq > horizon && state !== 'blocked') {
        this.nextHorizon = row.seq;
        if (state === 'new') this.#rowsAhead++;
        continue;
      }
      const candidate = state === 'blocked' ? undefined : this.#decode(parsed);
      // A row holds back only later ones, so the earlier ones go first.
      if (candidate === undefined || length + row.body.length > batchLengthMax) {
        await this.#push(batch);
        [batch, length] = [[], 0];
      }
      if (candidate === undefined) this.#holdBehind(parsed);
      else {
        batch.push(candidate);
        length += row.body.length;
      }
    }
    await this.#push(batch);
  }

  #takeRoom({ row: { tenant }, queue }: ParsedRow): boolean {
    const room = this.#rooms.get(tenant);
    if (room === undefined) return true;
    if (room === 0) return false;
    const { push } = this.#context.holds.fullTenants.get(tenant)!;
    if (push.queue === queue) this.#rooms.set(tenant, room - 1);
    return true;
  }

  #decode(parsed: ParsedRow): Candidate | undefined {
    const { core, name, holds } = this.#context;
    try {
      const { push, value } = parsed.decode(name, core.clock.wallMs());
      // As for any push, the producer's retry options are left out below their level.
      const isUsable = !push.retryDefaults || core.executor.cluster.has('producer-retries');
      const usable = isUsable ? push : { ...push, retryDefaults: undefined };
      return { parsed, row: parsed.row, push: usable, value };
    } catch (error) {
      holds.block(parsed.row, error);
      return undefined;
    }
  }

  async #push(candidates: readonly Candidate[]): Promise<void> {
    const { receipts, holds } = this.#context;
    const batch = candidates.filter(({ parsed }) => !this.#isHeld(parsed));
    if (batch.length === 0) return;
    try {
      await receipts.push(batch);
      this.#unremovedRows += batch.length;
      for (const each of batch) holds.notePushed(each);
    } catch (error) {
      if (!isCausedByRow(error)) throw error;
      const { parsed, row, push } = batch[0]!;
      if (batch.length > 1) {
        const half = batch.length >> 1;
        await this.#push(batch.slice(0, half));
        await this.#push(batch.slice(half));
      } else if (hasCode(error, 'tenant-full') && row.tenant !== '') {
        holds.fullTenants.set(row.tenant, { push, room: 0 });
        this.#heldTenants.add(row.tenant);
      } else {
        holds.block(row, error);
        this.#holdBehind(parsed);
      }
    }
  }

  #holdBehind({ row, group }: ParsedRow): void {
    this.blockedRows++;
    if (row.tenant !== '') this.#heldTenants.add(row.tenant);
    else if (group !== undefined) this.#heldGroups.add(group);
  }

  #isHeld({ row, group }: ParsedRow): boolean {
    return this.#heldTenants.has(row.tenant) || this.#heldGroups.has(group!);
  }
}

/** Whether the write has certainly failed, and might succeed without one of its rows. */
function isCausedByRow(error: unknown): boolean {
  if (mayBeApplied(error) || hasCode(error, 'lock-lost')) return false;
  return isQuorateError(error) && isRejection(error);
}

/** One scan of the table from its first row, which pushes what it may. The README says why it needs a horizon. */
import { nextSlice } from '../../ports/sleep.ts';
import { hasCode, isQuorateError, isRejection, mayBeApplied } from '../backends/calls/failures.ts';
import type { Core } from '../runtime/core.ts';
import type { Holds } from './holds.ts';
import { PassHolds } from './pass-holds.ts';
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
  /** The ids of removed rows that it has found. */
  readonly returned: string[] = [];
  readonly held: PassHolds;
  readonly #context: PassContext;
  readonly #horizon: number;
  #readUntil = 0;
  #unremovedRows = 0;
  #rowsAhead = 0;

  /** @param horizon the `seq` of a row that was read before this pass, and after the last removal */
  constructor(context: PassContext, horizon: number) {
    this.#context = context;
    this.#horizon = horizon;
    this.held = new PassHolds(context.holds);
  }

  async run(): Promise<this> {
    const { core, table, signal } = this.#context;
    while (this.#readUntil < Infinity && !this.#hasEnough) {
      const after = this.#readUntil;
      // A synchronous driver would otherwise block the event loop for the whole table.
      if (after > 0) await nextSlice(core.clock);
      const rows = await table.read(after, this.held.skip(after), signal);
      // One read saw the whole first page at one moment, so no row of it can overtake another.
      await this.#take(this.#withoutReceipt(rows), after === 0 ? Infinity : this.#horizon);
      this.#readUntil = rows.length < pageRows ? Infinity : rows.at(-1)!.seq;
    }
    return this;
  }

  /** Whether it would have found each of the receipt's rows. */
  covers({ rows }: Receipt): boolean {
    return rows.every(
      ([, seq, tenant]) => seq <= (this.held.skippedAfter.get(tenant) ?? this.#readUntil),
    );
  }

  get #hasEnough(): boolean {
    const hasReachedHorizon = this.#horizon > 0 && this.#readUntil >= this.#horizon;
    return (
      hasReachedHorizon ||
      this.#rowsAhead >= lookAheadRowsMax ||
      this.#unremovedRows >= unremovedRowsMax
    );
  }

  /** The rows that are still to be pushed. It notes the others. */
  #withoutReceipt(rows: readonly Row[]): Iterable<Row> {
    // A table without a unique index can have the same row twice.
    const byId = new Map<string, Row>();
    for (const row of rows) {
      const receipt = this.#context.receipts.of(row.id);
      if (receipt?.state === 'removed') this.returned.push(row.id);
      if (receipt === undefined) byId.getOrInsert(row.id, row);
      else this.#unremovedRows++;
    }
    return byId.values();
  }

  /** Pushes the rows up to the horizon, and leaves the later ones to the next pass. */
  async #take(rows: Iterable<Row>, horizon: number): Promise<void> {
    let batch: Candidate[] = [];
    let length = 0;
    const pushBatch = async (): Promise<void> => {
      await this.#push(batch);
      [batch, length] = [[], 0];
    };
    for (const row of rows) {
      const parsed = new ParsedRow(row);
      if (this.held.has(parsed) || !this.held.takeRoom(parsed)) continue;
      const state = this.#context.holds.stateOf(parsed);
      if (row.seq > horizon && state !== 'blocked') {
        this.nextHorizon = row.seq;
        // Rows that keep failing must not use up the look-ahead, or they would hide those after them.
        if (state === 'new') this.#rowsAhead++;
        continue;
      }
      const candidate = state === 'blocked' ? undefined : this.#decode(parsed);
      if (candidate === undefined) {
        // A row holds back only later ones, so the earlier ones go first.
        if (batch.length > 0) await pushBatch();
        this.held.holdBehind(parsed);
        continue;
      }
      if (length + row.body.length > batchLengthMax) await pushBatch();
      batch.push(candidate);
      length += row.body.length;
    }
    await pushBatch();
  }

  #decode(parsed: ParsedRow): Candidate | undefined {
    const { core, name, holds } = this.#context;
    try {
      const { push, value, settings } = parsed.decode(name, core.clock.wallMs());
      // As for any push, the producer's retry options are left out below their level.
      const isUsable = !push.retryDefaults || core.executor.cluster.has('producer-retries');
      const usable = isUsable ? push : { ...push, retryDefaults: undefined };
      return { parsed, row: parsed.row, push: usable, value, settings };
    } catch (error) {
      holds.block(parsed, error);
      return undefined;
    }
  }

  /** Halves a rejected write until one row is left. */
  async #push(candidates: readonly Candidate[]): Promise<void> {
    const { receipts, holds } = this.#context;
    const batch: Candidate[] = [];
    // An earlier rejection may have decided about some of them since they were read.
    for (const each of candidates) {
      if (this.held.has(each.parsed)) continue;
      if (holds.stateOf(each.parsed) === 'blocked') this.held.holdBehind(each.parsed);
      else batch.push(each);
    }
    if (batch.length === 0) return;
    try {
      await receipts.push(batch);
      this.#unremovedRows += batch.length;
      for (const each of batch) holds.notePushed(each);
    } catch (error) {
      if (!isCausedByRow(error)) throw error;
      if (batch.length === 1) return this.#noteRejected(batch[0]!, error);
      const half = batch.length >> 1;
      await this.#push(batch.slice(0, half));
      await this.#push(batch.slice(half));
    }
  }

  #noteRejected({ parsed, row, push }: Candidate, error: unknown): void {
    const { holds } = this.#context;
    if (hasCode(error, 'tenant-full') && row.tenant !== '') {
      holds.fullTenants.set(row.tenant, { push, room: 0 });
      this.held.holdTenant(row.tenant);
    } else {
      holds.block(parsed, error);
      this.held.holdBehind(parsed);
    }
  }
}

/** Whether the write has certainly failed, and might succeed without one of its rows. */
function isCausedByRow(error: unknown): boolean {
  if (mayBeApplied(error) || hasCode(error, 'lock-lost')) return false;
  return isQuorateError(error) && isRejection(error);
}

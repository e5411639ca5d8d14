/** The application's two statements, with a time limit and a check of what they return. */
import { type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import { wrongValue } from '../../base/known-options.ts';
import type { Clock } from '../../ports/clock.ts';
import { after } from '../../ports/sleep.ts';

/** The columns to insert. All are text, and none is ever null. */
export type OutboxRow = {
  /** Unique, and at most 64 ASCII characters. It is also the item's id, unless you choose one. */
  readonly id: string;
  /** The item's tenant; empty if it has none. */
  readonly tenant: string;
  /** The encoded push. */
  readonly body: string;
};

/** A row as `read` returns it. */
export type StoredOutboxRow = OutboxRow & {
  /** The table's identity column: a positive integer, in any form that drivers give it. */
  readonly seq: number | bigint | string;
};

/** Which rows `read` must return, in the order of `seq`. */
export interface OutboxQuery {
  /** Only rows whose `seq` is greater. */
  readonly after: number;
  /** This many, unless there are fewer. */
  readonly limit: number;
  /** The tenants whose rows to leave out. Often empty. */
  readonly skip: string[];
  /** Fires when the relay no longer waits for the result. */
  readonly signal: AbortSignal;
}

/** How the relay reaches your table. Neither statement may run inside one of your transactions. */
export interface OutboxStatements {
  /** Selects committed rows, from the primary database. */
  read(query: OutboxQuery): readonly StoredOutboxRow[] | PromiseLike<readonly StoredOutboxRow[]>;
  /** Deletes up to 500 rows by their `id`. Some may be gone already. */
  remove(ids: string[], options: { readonly signal: AbortSignal }): unknown;
}

export type Row = OutboxRow & { readonly seq: number };

export const pageRows = 500;

export class Table {
  readonly #clock: Clock;
  readonly #statements: OutboxStatements;
  readonly #timeoutMs: number;

  constructor(clock: Clock, statements: OutboxStatements, timeoutMs: number) {
    this.#clock = clock;
    this.#statements = statements;
    this.#timeoutMs = timeoutMs;
  }

  async read(after: number, skip: string[], stop: CancelSignal): Promise<Row[]> {
    const rows = await this.#call('read', stop, (signal) =>
      this.#statements.read({ after, limit: pageRows, skip, signal }),
    );
    if (!Array.isArray(rows)) throw wrongValue("the result of the outbox's read()", rows, 'a list');
    let previous = after;
    return rows.map((row: Partial<StoredOutboxRow> | null) => {
      for (const column of ['id', 'tenant', 'body'] as const)
        if (typeof row?.[column] !== 'string')
          throw wrongValue(`the column ${column} of an outbox row`, row?.[column], 'text');
      const { id, tenant, body, seq: given } = row as StoredOutboxRow;
      const seq = Number(given);
      if (!Number.isSafeInteger(seq) || seq <= previous) {
        const wanted = `a safe integer above ${previous}: read() must select the rows with seq > after, ordered by seq`;
        throw wrongValue('the column seq of an outbox row', given, wanted);
      }
      previous = seq;
      return { seq, id, tenant, body };
    });
  }

  async remove(ids: string[], stop: CancelSignal): Promise<void> {
    for (let at = 0; at < ids.length; at += pageRows)
      await this.#call('remove', stop, (signal) =>
        this.#statements.remove(ids.slice(at, at + pageRows), { signal }),
      );
  }

  /** Stops waiting even if the statement ignores its signal. */
  async #call<Result>(
    name: string,
    stop: CancelSignal,
    statement: (signal: AbortSignal) => Result | PromiseLike<Result>,
  ): Promise<Result> {
    if (stop.aborted) throw stop.reason;
    const controller = new AbortController();
    const { promise: abandoned, reject } = Promise.withResolvers<never>();
    const abandon = (reason: unknown): void => {
      reject(reason);
      controller.abort(reason);
    };
    const unlisten = whenFired([stop], abandon);
    const cancel = after(this.#clock, this.#timeoutMs, () => {
      const text = `the outbox's ${name}() took more than ${this.#timeoutMs} ms: check the database, or raise timeoutMs`;
      abandon(new DOMException(text, 'TimeoutError'));
    });
    try {
      return await Promise.race([abandoned, statement(controller.signal)]);
    } finally {
      unlisten();
      cancel();
    }
  }
}

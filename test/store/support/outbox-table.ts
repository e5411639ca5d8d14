/** An outbox's table in memory, whose transactions can commit in any order. */
import type { OutboxRow, OutboxStatements } from '../../../src/store.ts';

export class OutboxTable {
  /** The committed rows. */
  rows: (OutboxRow & { seq: number })[] = [];
  nextSeq = 1;

  readonly statements = {
    read: ({ after, limit, skip }) =>
      this.rows.filter(({ seq, tenant }) => seq > after && !skip.includes(tenant)).slice(0, limit),
    remove: (ids) => {
      this.rows = this.rows.filter(({ id }) => !ids.includes(id));
    },
  } satisfies OutboxStatements;

  /** Inserts a row, and returns the function that commits it. */
  begin(row: OutboxRow): () => void {
    const seq = this.nextSeq++;
    return () => {
      this.rows.splice(this.rows.findLastIndex((each) => each.seq < seq) + 1, 0, { ...row, seq });
    };
  }

  insert(...rows: OutboxRow[]): void {
    for (const row of rows) this.begin(row)();
  }
}

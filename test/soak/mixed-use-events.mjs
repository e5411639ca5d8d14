/** The part of `mixed-use-replica.mjs` in which events go from SQL through an outbox and a tenant's queue into batches. */
import { DatabaseSync } from 'node:sqlite';
import { json } from 'quorate/store';

/**
 * @param {import('quorate/store').Store} store
 * @param {string} file the database, which all replicas share
 */
export function startEvents(store, file) {
  const open = () => new DatabaseSync(file, { timeout: 60_000 });
  const [db, relay] = [open(), open()];
  db.exec(`PRAGMA journal_mode = WAL;
    CREATE TABLE IF NOT EXISTS events (seq INTEGER PRIMARY KEY, id TEXT, user TEXT);
    CREATE TABLE IF NOT EXISTS deliveries (seq INTEGER PRIMARY KEY, id TEXT UNIQUE, user TEXT);
    CREATE TABLE IF NOT EXISTS outbox (seq INTEGER PRIMARY KEY AUTOINCREMENT, id TEXT UNIQUE, tenant TEXT, body TEXT)`);
  const select = relay.prepare(`SELECT * FROM outbox
    WHERE seq > ? AND tenant NOT IN (SELECT value FROM json_each(?)) ORDER BY seq LIMIT ?`);
  const remove = relay.prepare('DELETE FROM outbox WHERE id IN (SELECT value FROM json_each(?))');
  const outbox = store.outbox('main', {
    read: ({ after, limit, skip }) =>
      /** @type {import('quorate/store').StoredOutboxRow[]} */ (
        select.all(after, JSON.stringify(skip), limit)
      ),
    remove: (ids) => remove.run(JSON.stringify(ids)),
  });

  const hooks = store.queue('hooks', json(), {
    groupConcurrency: 1,
    tenants: { rateLimit: { points: 2, perMs: 4_000 }, concurrency: 2, sizeMax: 20 },
  });
  const counts = store.queue('counts', json());
  const deliver = db.prepare('INSERT OR IGNORE INTO deliveries (id, user) VALUES (?, ?)');
  void hooks.work(
    (id, { group = '', writes }) => {
      deliver.run(`${id}`, group);
      writes.push(counts, id);
    },
    { concurrency: 8 },
  );
  void counts.workBatch(
    (items) => {
      for (const { value, writes } of items) writes.put(`done/counted-${value}`, 'true');
    },
    { size: 10, waitMs: 5_000 },
  );

  const insertEvent = db.prepare('INSERT INTO events (id, user) VALUES (?, ?)');
  const insertRow = db.prepare(
    'INSERT INTO outbox (id, tenant, body) VALUES (:id, :tenant, :body)',
  );
  /** @param {string} table */
  const byUser = (table) =>
    db
      .prepare(`SELECT id FROM ${table} ORDER BY user, seq`)
      .all()
      .map(({ id }) => id);
  return {
    /** @param {string} id @param {string} user @param {'COMMIT' | 'ROLLBACK'} ending */
    async add(id, user, ending) {
      const row = await outbox.row(hooks, id, { tenant: `tenant${user.at(-1)}`, group: user });
      db.exec('BEGIN IMMEDIATE');
      insertEvent.run(id, user);
      insertRow.run(row);
      db.exec(ending);
      outbox.wake();
    },
    /** In the order in which an event passes, so that none is missed on its way. */
    unfinished: async () =>
      select.all(0, '[]', 1).length + (await hooks.size()) + (await counts.size()),
    books: () => ({ committed: byUser('events'), delivered: byUser('deliveries') }),
  };
}

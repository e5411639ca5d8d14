/** The service's tables, on Postgres or SQLite. A statement is `[sql, ...values]`. */
import { DatabaseSync } from 'node:sqlite';
import pg from 'pg';

const schema = (identity) => `
  CREATE TABLE IF NOT EXISTS endpoints (tenant text, url text, PRIMARY KEY (tenant, url));
  CREATE TABLE IF NOT EXISTS orders (tenant text, id text, PRIMARY KEY (tenant, id));
  CREATE TABLE IF NOT EXISTS deliveries (id text PRIMARY KEY, tenant text, status integer);
  CREATE TABLE IF NOT EXISTS outbox (
    seq ${identity}, id text NOT NULL UNIQUE, tenant text NOT NULL, body text NOT NULL)`;

export async function openPostgres(connectionString) {
  const pool = new pg.Pool({ connectionString, statement_timeout: 10_000 });
  pool.on('error', (error) => console.error('lost an idle connection:', error.message));
  // A query that is running gets the error too. Without a listener, it would end the process.
  pool.on('connect', (client) => client.on('error', () => {}));
  const query = async (sql, ...values) => (await pool.query(sql, values)).rows;
  // The lock lets several replicas start at once.
  const tables = schema('bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY');
  await pool.query(`SELECT pg_advisory_xact_lock(1); ${tables}`);
  const select = 'SELECT * FROM outbox WHERE seq > $1 AND tenant <> ALL($2) ORDER BY seq LIMIT $3';
  return {
    query,
    async transaction(statements) {
      const client = await pool.connect();
      try {
        for (const [sql, ...values] of [['BEGIN'], ...statements, ['COMMIT']])
          await client.query(sql, values);
        client.release();
      } catch (error) {
        client.release(true); // closes the connection, which rolls back
        throw error;
      }
    },
    outbox: {
      read: ({ after, limit, skip }) => query(select, after, skip, limit),
      remove: (ids) => query('DELETE FROM outbox WHERE id = ANY($1)', ids),
    },
    isDuplicate: (error) => error.code === '23505',
    close: () => pool.end(),
  };
}

export function openSqlite(file) {
  // The relay has its own connection, which sees only committed rows.
  const [main, relay] = [1, 2].map(() => new DatabaseSync(file, { timeout: 5_000 }));
  main.exec(`PRAGMA journal_mode = WAL; ${schema('INTEGER PRIMARY KEY AUTOINCREMENT')}`);
  const run = (db, [sql, ...values]) => db.prepare(sql.replace(/\$\d+/g, '?')).all(...values);
  const list = '(SELECT value FROM json_each(?))';
  const select = `SELECT * FROM outbox WHERE seq > ? AND tenant NOT IN ${list} ORDER BY seq LIMIT ?`;
  return {
    query: async (...statement) => run(main, statement),
    async transaction(statements) {
      try {
        for (const each of [['BEGIN IMMEDIATE'], ...statements, ['COMMIT']]) run(main, each);
      } finally {
        if (main.isTransaction) main.exec('ROLLBACK');
      }
    },
    outbox: {
      read: ({ after, limit, skip }) => run(relay, [select, after, JSON.stringify(skip), limit]),
      remove: (ids) => run(relay, [`DELETE FROM outbox WHERE id IN ${list}`, JSON.stringify(ids)]),
    },
    isDuplicate: (error) => error.errcode === 1555,
    close: () => [main.close(), relay.close()],
  };
}

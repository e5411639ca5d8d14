/** A replica of `outbox.soak.test.ts`. Each one inserts rows into a shared SQLite file, and runs jobs. */
import { once } from 'node:events';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { setTimeout } from 'node:timers/promises';
import { openStore, text } from 'quorate/store';

const [directory = '', name = ''] = process.argv.slice(2);
const nowMs = () => Number(process.hrtime.bigint()) / 1e6;
const open = () => new DatabaseSync(join(directory, 'app.db'), { timeout: 60_000 });
const [db, relay] = [open(), open()];
for (const each of [db, relay]) each.exec('PRAGMA synchronous = NORMAL');
const insert = db.prepare('INSERT INTO outbox (id, tenant, body) VALUES (:id, :tenant, :body)');
const select = relay.prepare('SELECT * FROM outbox WHERE seq > ? ORDER BY seq LIMIT ?');
const remove = relay.prepare('DELETE FROM outbox WHERE id IN (SELECT value FROM json_each(?))');

const store = await openStore({
  dataDir: join(directory, name),
  listen: '127.0.0.1:0',
  cluster: { bucket: join(directory, 'bucket'), recover: 'auto' },
});
const jobs = store.queue('jobs', text);
const outbox = store.outbox('main', {
  read: ({ after, limit }) =>
    /** @type {import('quorate/store').StoredOutboxRow[]} */ (select.all(after, limit)),
  remove: (ids) => remove.run(JSON.stringify(ids)),
});
/** @type {Record<'commits' | 'starts', [id: string, atMs: number][]>} */
const times = { commits: [], starts: [] };
void jobs.work((_, { id }) => void times.starts.push([id, nowMs()]), { concurrency: 50 });
while ((await store.members()).length < 3) await setTimeout(100);
process.send?.('ready');

const [{ rows, gapMs }] = await once(process, 'message');
const startMs = nowMs();
for (let at = 0; at < rows; at++) {
  await setTimeout(Math.max(0, startMs + at * gapMs - nowMs()));
  const row = await outbox.row(jobs, 'x'.repeat(200));
  insert.run(row);
  times.commits.push([row.id, nowMs()]);
  outbox.wake();
}
while (select.all(0, 1).length > 0 || (await jobs.size()) > 0) await setTimeout(100);
process.send?.('done');
await once(process, 'message');
process.send?.(times);

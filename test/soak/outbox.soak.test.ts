/** How soon a row's job starts, when three replicas commit 200 rows a second and call `wake()`. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { loadavg, tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { expect, onTestFinished, test } from 'vitest';
import { soakDurationMs } from './duration.ts';

const gapMs = 15;
const rows = Math.ceil(Math.min(soakDurationMs, 60_000) / gapMs);

test("a row's job starts once, and within 50 ms of its commit at the median", async () => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-outbox-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  const db = new DatabaseSync(join(directory, 'app.db'));
  db.exec(`PRAGMA journal_mode = WAL;
    CREATE TABLE outbox (seq INTEGER PRIMARY KEY AUTOINCREMENT, id TEXT UNIQUE, tenant TEXT, body TEXT)`);
  db.close();
  const replicas = ['a', 'b', 'c'].map((name) => {
    const child = fork(new URL('./outbox-replica.mjs', import.meta.url), [directory, name]);
    const exit = once(child, 'exit');
    onTestFinished(async () => {
      child.kill('SIGKILL');
      await exit;
    });
    return { child, exit };
  });
  const ask = (order?: object) =>
    Promise.all(
      replicas.map(async ({ child, exit }) => {
        if (order !== undefined) child.send(order);
        const ended = exit.then(() => Promise.reject(new Error('a replica has ended')));
        return (await Promise.race([once(child, 'message'), ended]))[0];
      }),
    );
  await ask();
  await ask({ rows, gapMs });
  const times: Record<'commits' | 'starts', [string, number][]>[] = await ask({});

  const commits = new Map(times.flatMap((each) => each.commits));
  const starts = times.flatMap((each) => each.starts);
  expect(starts.map(([id]) => id).sort()).toEqual([...commits.keys()].sort());
  const delays = starts.map(([id, atMs]) => atMs - commits.get(id)!).sort((a, b) => a - b);
  const at = (share: number): number => Math.round(delays[Math.floor(share * delays.length)]!);
  const committed = [...commits.values()];
  const rate = Math.round(
    (1_000 * commits.size) / (Math.max(...committed) - Math.min(...committed)),
  );
  console.log(`${rate} rows/s: median ${at(0.5)} ms, p99 ${at(0.99)} ms, load ${loadavg()[0]}`);
  expect(rate).toBeGreaterThan(190);
  expect(at(0.5)).toBeLessThanOrEqual(50);
});

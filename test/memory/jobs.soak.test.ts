/** Like `store-calls.soak.test.ts`, for jobs and workflow runs that an idle worker picks up one at a time. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { freePorts } from '../processes/ports.ts';

const built = new URL('../../dist/src/store.js', import.meta.url).href;

/** Prints the growth of the old generation and its buffers per job, in each of several periods. */
const program = `
  import { setImmediate as nextTurn } from 'node:timers/promises';
  import { getHeapSpaceStatistics } from 'node:v8';
  const [built, dataDir, kind, port] = process.argv.slice(1);
  const { openStore } = await import(built);
  const peers = [{ name: 'a', address: '127.0.0.1:' + port }];
  const store = await openStore({ name: 'a', peers, dataDir, timeoutMs: 60_000 });
  const value = 'x'.repeat(256);
  // Items that live long teach V8 to allocate later ones in its old generation.
  const backlog = store.queue('backlog');
  for (let round = 0; round < 20; round++)
    await Promise.all(Array.from({ length: 500 }, () => backlog.push(value)));
  const queue = store[kind]('jobs');
  let onJob;
  const withSteps = async (_, run) => {
    await run.step('first', () => 1);
    await run.step('second', () => onJob());
  };
  const working = queue.work(kind === 'queue' ? () => onJob() : withSteps);
  const used = () => {
    for (let round = 0; round < 3; round++) gc({ type: 'minor' });
    const old = getHeapSpaceStatistics().find((space) => space.space_name === 'old_space');
    return old.space_used_size + process.memoryUsage().arrayBuffers;
  };
  const jobs = 1_000;
  const growth = [];
  for (let period = 0; period < 7; period++) {
    const before = used();
    for (let job = 0; job < jobs; job++) {
      await Promise.all([new Promise((resolve) => (onJob = resolve)), queue.push(value)]);
      await store.counter('jobs').add(1);
      await nextTurn();
    }
    growth.push(Math.round((used() - before) / jobs));
  }
  console.log(JSON.stringify(growth));
  await store.close();
  await working;`;

// After the burst of pushes, V8 also allocates parts of each call in the old generation.
test.each([
  ['queue', 2_800],
  ['workflow', 12_000],
])('jobs of a %s leave little in the old generation after a backlog', async (kind, bytesMax) => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-memory-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const young = ['--min-semi-space-size=32', '--max-semi-space-size=32'];
  const noFullCollection = ['--initial-old-space-size=1000', '--no-incremental-marking'];
  const flags = [...young, ...noFullCollection, '--expose-gc', '--input-type=module'];
  const [port] = await freePorts(1);
  const args = [...flags, '--eval', program, built, folder, kind, String(port)];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  // Compiling and flushing add to some periods, and one that frees the backlog's buffers shows nothing.
  const least = Math.min(...(JSON.parse(stdout) as number[]).filter((bytes) => bytes > 0));
  expect(least, stdout).toBeLessThan(bytesMax);
});

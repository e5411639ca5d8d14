/**
 * What a call leaves in V8's old generation brings on full collections, which pause the host. This
 * needs its own process, because V8 decides where to allocate from how the process began.
 */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { freePorts } from '../processes/ports.ts';

const built = new URL('../../dist/src/store.js', import.meta.url).href;

/** Prints the old generation's growth per request, in each of several periods. */
const program = `
  import { getHeapSpaceStatistics } from 'node:v8';
  const [built, folder, ...ports] = process.argv.slice(1);
  const { openStore } = await import(built);
  const peers = ports.map((port, at) => ({ name: 'm' + at, address: '127.0.0.1:' + port }));
  const stores = await Promise.all(
    peers.map(({ name }) => openStore({ name, peers, dataDir: folder + '/' + name, timeoutMs: 60_000 })),
  );
  const rounds = 500;
  const used = () =>
    getHeapSpaceStatistics().find((space) => space.space_name === 'old_space').space_used_size;
  const serve = async (store) => {
    for (let round = 0; round < rounds; round++) {
      await store.limit('key', { points: 1e9, perMs: 3_600_000 });
      await store.get('session');
    }
  };
  const growth = [];
  for (let period = 0; period < 8; period++) {
    const before = used();
    await Promise.all(stores.map(serve));
    growth.push(Math.round((used() - before) / (rounds * stores.length)));
  }
  console.log(JSON.stringify(growth));
  await Promise.all(stores.map((store) => store.close()));`;

test('replicated calls on a fixed set of keys leave little in the old generation', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-memory-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const ports = (await freePorts(3)).map(String);
  // Three members allocate in one heap here, so its young generation is that much larger. V8 would not
  // grow it that far by itself.
  const flags = ['--min-semi-space-size=64', '--max-semi-space-size=64', '--input-type=module'];
  const args = [...flags, '--eval', program, built, folder, ...ports];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  // Compiling adds to some periods, and a full collection makes one negative.
  const growth = (JSON.parse(stdout) as number[]).filter((bytes) => bytes >= 0);
  expect(Math.min(...growth), stdout).toBeLessThan(300);
});

/**
 * What removing expired keys costs one durable member, and how long it delays jobs. The keys expire
 * together, while the store is stopped.
 *
 * `npm run bench -- expiry [KEYS]`. Fails if it misses a target.
 */
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openStore, type Store } from '../src/store.ts';

const keyCount = Number(process.argv[2] ?? 200_000);
const targets = { cpuUs: 18.5, lateMs: 250 };
const [batchKeys, hourMs, delayMs] = [1_000, 3_600_000, 200];

const wallMs = Date.now;
let downtimeMs = 0;
Date.now = () => wallMs() + downtimeMs;

/** Runs `measure` on a store that has just started with a backlog. `removed` resolves when that is gone. */
async function withBacklog(measure: (store: Store, removed: Promise<unknown>) => Promise<number>) {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'quorate-expiry-'));
  const open = () =>
    openStore({ name: 'a', dataDir: directory.path, listen: '127.0.0.1:0', timeoutMs: 60_000 });
  const before = await open();
  for (let from = 0; from < keyCount; from += batchKeys)
    await Promise.all(
      Array.from({ length: batchKeys }, (_, at) =>
        before.put(`visit/${from + at}`, 'x', { ttlMs: hourMs }),
      ),
    );
  const after = await before.put('last', 'x', { ttlMs: hourMs + 1_000 });
  await before.close();
  downtimeMs += 2 * hourMs;
  const store = await open();
  try {
    return await measure(store, store.watch({ prefix: 'last', after }).next());
  } finally {
    await store.close();
  }
}

function report(name: string, value: number, max: number): void {
  console.log(`${name}: ${value.toFixed(1)}${value > max ? `, above ${max}` : ''}`);
  if (value > max) process.exitCode = 1;
}

const lateMs = await withBacklog(async (store, removed) => {
  let isRemoving = true;
  void removed.then(() => {
    isRemoving = false;
  });
  // The first call waits for the replay of the log, with or without expired keys.
  await store.put('started', '');
  const queue = store.queue('q');
  void queue.work(() => performance.now());
  let worstMs = 0;
  do {
    const dueMs = performance.now() + delayMs;
    const startedMs = await queue.result(await queue.push(null, { delayMs }));
    worstMs = Math.max(worstMs, Number(startedMs) - dueMs);
  } while (isRemoving);
  return worstMs;
});
report('the longest delay of a job, in ms', lateMs, targets.lateMs);

const cpuUs = await withBacklog(async (_, removed) => {
  const start = process.cpuUsage();
  await removed;
  const { user, system } = process.cpuUsage(start);
  return (user + system) / keyCount;
});
report('CPU per key, in µs', cpuUs, targets.cpuUs);

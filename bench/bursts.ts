/**
 * The longest turn of the event loop while an embedded store handles a burst of bulk calls. It should
 * not grow with the burst. The turn in which the application makes the calls is not counted.
 *
 * `npm run bench -- bursts [--only REGEX] [--against DIR] [--host-ms N]`. `DIR` is another built checkout.
 * With `--host-ms`, the application blocks for that long in each turn, which only the total time includes.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { silentLogger } from '../src/ports/logger.ts';
import { openStore, type Store } from '../src/store.ts';
import { flags, only } from './store/flags.ts';

type Call = (store: Store, name: string) => Promise<unknown>;

interface Burst {
  readonly prepare?: Call;
  readonly call: Call;
}

const [few, many] = [10, 100];
const runs = 3;
const hostMs = Number(flags['host-ms']);
const neverSet = new Int32Array(new SharedArrayBuffer(4));
const entries = Array.from({ length: 500 }, (_, value) => ({ value }));

const putKeys: Call = (store, name) =>
  store.transaction((txn) => {
    for (const { value } of entries) txn.put(`${name}${value}`, 'v');
  });
const pushItems: Call = (store, name) => store.queue(name).pushMany(entries);

async function exhaust(source: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of source);
}

const bursts: Record<string, Burst> = {
  transaction: { call: putKeys },
  pushMany: { call: pushItems },
  entries: { prepare: putKeys, call: (store, prefix) => exhaust(store.entries({ prefix })) },
  deleteAll: { prepare: putKeys, call: (store, prefix) => store.deleteAll({ prefix }) },
  list: { prepare: pushItems, call: (store, name) => exhaust(store.queue(name).list('waiting')) },
  purge: { prepare: pushItems, call: (store, name) => store.queue(name).purge('waiting') },
};

async function measure(open: typeof openStore, { prepare, call }: Burst, count: number) {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-bench-'));
  const store = await open({ name: 'a', dataDir, logger: silentLogger, timeoutMs: 300_000 });
  try {
    const names = Array.from({ length: count }, (_, at) => `${at}-`);
    await store.put('ready', '');
    for (const name of names) await prepare?.(store, name);
    const startMs = performance.now();
    const calls = Promise.all(names.map((name) => call(store, name)));
    let isRunning = true;
    void Promise.allSettled([calls]).then(() => (isRunning = false));
    await nextTurn();
    let turnMs = 0;
    while (isRunning) {
      if (hostMs > 0) Atomics.wait(neverSet, 0, 0, hostMs);
      const beganMs = performance.now();
      await nextTurn();
      turnMs = Math.max(turnMs, performance.now() - beganMs);
    }
    await calls;
    return { turnMs, totalMs: performance.now() - startMs };
  } finally {
    await store.close();
    rmSync(dataDir, { recursive: true, force: true });
  }
}

const builds = [openStore];
if (flags.against !== undefined)
  builds.push(
    (await import(pathToFileURL(resolve(flags.against, 'dist/src/store.js')).href)).openStore,
  );

console.log(`Medians of ${runs} runs, in ms. Each call has ${entries.length} keys or items.`);
if (builds.length > 1) console.log(`Each cell has this build, then ${flags.against}.`);
console.log(`\n| | Longest turn, ${few} calls | ${many} calls | Time for ${many} calls |`);
console.log('|---|--:|--:|--:|');
for (const [name, burst] of Object.entries(bursts).filter(([name]) => only.test(name))) {
  const rows = builds.map((): number[][] => []);
  for (let run = 0; run < runs; run++)
    for (const [at, open] of builds.entries()) {
      const large = await measure(open, burst, many);
      rows[at]!.push([(await measure(open, burst, few)).turnMs, large.turnMs, large.totalMs]);
    }
  const median = (of: number[][], column: number) =>
    of.map((row) => Math.round(row[column]!)).sort((a, b) => a - b)[runs >> 1];
  const cells = [0, 1, 2].map((column) => rows.map((of) => median(of, column)).join(' / '));
  console.log(`| ${[name, ...cells].join(' | ')} |`);
}

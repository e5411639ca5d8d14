/**
 * Mixed traffic over a fixed set of names leaves memory and disk use flat once history and retention
 * have filled. Three members and a connected instance share this process. Caches and the log grow and
 * shrink in cycles, so the test compares the peaks of two long periods.
 */
import { appendFileSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, onTestFinished, test, vi } from 'vitest';
import { connect } from '../../src/client.ts';
import type { Logger } from '../../src/ports/logger.ts';
import type { LayeredStore } from '../../src/storage/layered-store.ts';
import { connectStore, json, openStore, type Store } from '../../src/store.ts';
import { freePorts } from '../processes/ports.ts';
import { soakDurationMs } from './duration.ts';

const names = 200;
const roundMs = 1_500;
const samples = 120;
const historyMs = soakDurationMs / 20;
const keep = { count: 100, ageMs: historyMs };
/** A short log in small segments: at this write rate, default segments would not be recycled for hours. */
const settings = { keptEntries: 500, log: { segmentBytes: 2 * 2 ** 20 } };
const value = 'x'.repeat(256);
const mebibyte = 2 ** 20;
/** Names a file that receives each sample as a line of JSON. */
const samplesFile = process.env.QUORATE_SOAK_SAMPLES;

// Shrink the record cache. The default one takes over an hour to fill, which looks like a leak.
vi.mock(import('../../src/primitives/records/records.ts'), async (original) => {
  const module = await original();
  class Records extends module.Records {
    constructor(store: LayeredStore) {
      super(store, { dirtyBytes: 2 ** 17, generationBytes: 2 ** 19 });
    }
  }
  return { ...module, Records };
});

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

type Call = (name: string) => Promise<unknown>;

/** Starts the store's workers and readers, and returns one function per kind of request. */
function traffic(store: Store, signal: AbortSignal, background: Promise<unknown>[]): Call[] {
  const retention = { keepCompleted: keep, keepFailed: keep };
  const queue = store.queue('jobs', json<string>(), { ...retention, attempts: 2, retryMs: 50 });
  const runs = store.workflow<string>('runs', json(), retention);
  const topic = store.topic('news', json<string>(), { keep });
  const drain = async (source: AsyncIterable<unknown>): Promise<void> => {
    try {
      for await (const _ of source);
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  };
  background.push(
    queue.work((job) => (job === 'bad' ? Promise.reject(new Error(job)) : job), { signal }),
    runs.work(
      async (_, run) => {
        await run.step('first', () => value);
        await run.sleep('pause', 20);
        return run.step('second', () => 1);
      },
      { signal, concurrency: 4 },
    ),
    drain(topic.subscribe({ signal })),
    drain(store.watch({ prefix: 'session/', signal })),
  );
  return [
    (name) => store.limit(name, { points: 1e6, perMs: 5_000 }),
    (name) => store.get(`session/${name}`),
    (name) => store.put(`session/${name}`, value, { ttlMs: 10_000 }),
    (name) => store.put(`key/${name}`, value),
    (name) => store.delete(`key/${name}`),
    (name) => store.counter(name).add(),
    (name) => store.lock(name, () => store.get(`key/${name}`)),
    (name) => store.lock(`pool/${name.length}`, () => sleep(5), { permits: 2 }),
    (name) => store.once(name, () => 1, { keepMs: 5_000 }),
    (name) => store.transaction(async (txn) => txn.put(name, (await txn.get(name)) ?? value)),
    () => queue.push(value).then((id) => queue.result(id)),
    () => queue.push('bad'),
    (name) => queue.push(value, { id: name, ifExists: 'replace', delayMs: 100 }),
    (name) => queue.push(value, { group: name, priority: name.length }),
    () => runs.push(value).then((id) => runs.result(id)),
    () => topic.publish(value),
  ];
}

function diskBytes(directory: string): number {
  const files = readdirSync(directory, { recursive: true, encoding: 'utf8' });
  const blocksOf = (file: string): number =>
    statSync(join(directory, file), { throwIfNoEntry: false })?.blocks ?? 0;
  return 512 * files.reduce((sum, file) => sum + blocksOf(file), 0);
}

test('memory and disk use stay flat under mixed traffic', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-soak-'));
  const peers = (await freePorts(3)).map((port, at) => ({
    name: `m${at}`,
    address: `127.0.0.1:${port}`,
  }));
  // Use a minimal logger: failed queue items are logged, and vitest would retain every line.
  const logger: Logger = {
    debug() {},
    info() {},
    warn() {},
    error() {},
    child: () => logger,
  };
  const shared = { logger, timeoutMs: 60_000, sessionTtlMs: 60_000 };
  const stores = await Promise.all(
    peers.map(({ name }) =>
      openStore({
        ...shared,
        name,
        peers,
        historyMs,
        settings,
        dataDir: join(directory, name),
      }),
    ),
  );
  const client = connect({ endpoints: peers.map(({ address }) => address) });
  stores.push(connectStore({ ...shared, client, name: 'connected' }));
  const stop = new AbortController();
  onTestFinished(async () => {
    stop.abort();
    await stores.pop()!.close();
    await Promise.all(stores.map((store) => store.close()));
    rmSync(directory, { recursive: true, force: true });
  });
  const background: Promise<unknown>[] = [];
  const calls = stores.flatMap((store) => traffic(store, stop.signal, background));

  const measured: { memory: number; disk: number }[] = [];
  const startMs = performance.now();
  for (let round = 0; measured.length < samples; round++) {
    const pending = calls.map((call) => call(`n${Math.floor(Math.random() * names)}`));
    await Promise.all([...pending, sleep(roundMs)]);
    if (performance.now() - startMs < ((measured.length + 1) * soakDurationMs) / samples) continue;
    collectGarbage();
    const { heapUsed, external, rss } = process.memoryUsage();
    const sample = { memory: heapUsed + external, disk: diskBytes(directory) };
    measured.push(sample);
    if (samplesFile === undefined) continue;
    const cpuMs = (process.cpuUsage().user + process.cpuUsage().system) / 1_000;
    appendFileSync(samplesFile, `${JSON.stringify({ round, ...sample, external, rss, cpuMs })}\n`);
  }
  stop.abort();
  await Promise.all(background);

  for (const field of ['memory', 'disk'] as const) {
    const series = measured.map((sample) => Math.round(sample[field] / mebibyte));
    const earlier = Math.max(...series.slice(samples / 3, (2 * samples) / 3));
    const later = Math.max(...series.slice((2 * samples) / 3));
    expect.soft(later, `${field} in MiB: ${series}`).toBeLessThanOrEqual(1.05 * earlier + 2);
  }
});

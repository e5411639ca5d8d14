/**
 * How long the console takes to find the last of many queue items, and how that delays other calls of the
 * same durable store.
 *
 * `npm run bench -- search [ITEMS]`. Fails if it misses a target.
 */
import { once } from 'node:events';
import { mkdtempDisposable } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { SearchSlice } from '../src/console/queue-protocol.ts';
import { consoleListener } from '../src/console.ts';
import { openStore } from '../src/store.ts';

const itemCount = Number(process.argv[2] ?? 100_000);
const targets = { searchMs: 5_000, p99Ratio: 2 };
const [batchItems, rounds, callers, callEveryMs] = [1_000, 5, 4, 5];

await using directory = await mkdtempDisposable(join(tmpdir(), 'quorate-search-'));
const store = await openStore({ name: 'a', dataDir: directory.path, listen: '127.0.0.1:0' });
for (let from = 0; from < itemCount; from += batchItems)
  await store.queue('mails').pushMany(
    Array.from({ length: batchItems }, (_, at) => ({
      value: { to: `user-${from + at}@example.com`, subject: 'Your order', body: 'x'.repeat(100) },
    })),
  );
const listener = consoleListener({ store, authorize: () => 'read' });
const server = createServer(listener).listen(0, '127.0.0.1');
await once(server, 'listening');
const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/api/search-items`;

/** A search goes from the newest item to the oldest, slice by slice, as the page drives it. */
async function findOldest(): Promise<void> {
  for (let cursor: string | undefined; ;) {
    const body = JSON.stringify({ queue: 'mails', state: 'waiting', text: 'user-0@', cursor });
    const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body };
    const { ids, next } = (await (await fetch(url, init)).json()) as SearchSlice;
    if (ids.length > 0) return;
    if (next === undefined) throw new Error('the search missed the oldest item');
    cursor = next;
  }
}

/** Returns the duration of `work`, and the p99 of the puts and gets that ran meanwhile. */
async function measure(work: () => Promise<unknown>) {
  const timesMs: number[] = [];
  let isWorking = true;
  const calling = Array.from({ length: callers }, async (_, at) => {
    while (isWorking) {
      const startMs = performance.now();
      await (at % 2 === 0 ? store.put(`key/${at}`, 'x') : store.get('key/0'));
      timesMs.push(performance.now() - startMs);
      await setTimeout(callEveryMs);
    }
  });
  const startMs = performance.now();
  await work();
  const tookMs = performance.now() - startMs;
  isWorking = false;
  await Promise.all(calling);
  return { tookMs, p99Ms: timesMs.sort((a, b) => a - b)[Math.floor(timesMs.length * 0.99)]! };
}

function report(name: string, values: number[], max = Number.POSITIVE_INFINITY): void {
  const median = values.sort((a, b) => a - b)[values.length >> 1]!;
  console.log(`${name}: ${median.toFixed(1)}${median > max ? `, above ${max}` : ''}`);
  if (median > max) process.exitCode = 1;
}

const results = [];
while (results.length < rounds)
  results.push({
    alone: await measure(() => setTimeout(3_000)),
    beside: await measure(findOldest),
  });
report(
  'the search, in ms',
  results.map(({ beside }) => beside.tookMs),
  targets.searchMs,
);
report(
  'p99 of other calls alone, in ms',
  results.map(({ alone }) => alone.p99Ms),
);
report(
  'p99 beside the search, in ms',
  results.map(({ beside }) => beside.p99Ms),
);
report(
  'their ratio',
  results.map(({ alone, beside }) => beside.p99Ms / alone.p99Ms),
  targets.p99Ratio,
);
listener.close();
server.close();
await store.close();

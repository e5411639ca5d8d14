/** The local calls stay within their caps at ten times as many keys or messages. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, it, onTestFinished } from 'vitest';
import { Mirror } from '../../src/adapters/express-session/mirror.ts';
import { queueBytesMax } from '../../src/kv/channels/protocol.ts';
import { type MemoryStore, memoryStore, text } from '../../src/store.ts';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;
const bytesMax = 4 * 2 ** 20;
/** For compiled code and the test runner. */
const noiseBytes = 1.5 * 2 ** 20;

function open(): MemoryStore {
  const store = memoryStore();
  onTestFinished(() => store.close());
  return store;
}

async function expectGrowth(store: MemoryStore, capBytes: number, work: () => Promise<unknown>) {
  const usedBytes = async (): Promise<number> => {
    await store.advance(0);
    // The second collection waits until the first has freed its buffers.
    collect();
    collect();
    const { heapUsed, arrayBuffers } = process.memoryUsage();
    return heapUsed + arrayBuffers;
  };
  const before = await usedBytes();
  await work();
  expect((await usedBytes()) - before).toBeLessThan(capBytes + noiseBytes);
}

it('a limiter, with keys that are slices of long headers', async () => {
  const store = open();
  const keysMax = 10_000;
  const limiter = store.limiter('l', { points: 100, perMs: 60_000, keysMax });
  await expectGrowth(store, 200 * keysMax, async () => {
    for (let at = 0; at < 10 * keysMax; at++)
      await limiter.take(`${at}`.padEnd(1_000).slice(0, 20));
  });
});

it('a cache, with a tag for each key', async () => {
  const store = open();
  const cache = store.cache('c', text, { ttlMs: 60_000, staleMs: 60_000, bytesMax });
  await expectGrowth(store, bytesMax, async () => {
    for (let at = 0; at < 40_000; at++)
      await cache.getOrSet(`key ${at}`, () => 'x'.repeat(100), { tags: [`tag ${at}`, 'all'] });
  });
});

it('the copy of the sessions, when it follows and when it loads', async () => {
  const store = open();
  const mirror = () => new Mirror(store.core, { prefix: 's/', staleMs: 60_000, bytesMax });
  const mirrors = [mirror()];
  await store.advance(0);
  await Promise.all(
    Array.from({ length: 10_000 }, (_, at) => store.put(`s/${at}`, 'x'.repeat(4_000))),
  );
  // The first load also fills the caches of the store itself.
  mirrors.push(mirror());
  await store.advance(1_000);
  await expectGrowth(store, bytesMax, async () => mirrors.push(mirror()));
  for (const { bytes } of mirrors) expect(bytes / bytesMax).toBeCloseTo(0.995, 2);
});

it('a channel whose subscriber does not read', async () => {
  const store = open();
  const channel = store.channel('c', text);
  await channel.subscribe().ready;
  const value = 'x'.repeat(queueBytesMax / 200);
  await expectGrowth(store, queueBytesMax, async () => {
    for (let at = 0; at < 2_150; at++) await channel.publish(value);
  });
});

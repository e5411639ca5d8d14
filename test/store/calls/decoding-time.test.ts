/** Reading values that are slow to decode. */
import { expect, it, onTestFinished } from 'vitest';
import { sliceUs } from '../../../src/ports/scheduler.ts';
import { ManualClock } from '../../../src/store/backends/memory/manual-clock.ts';
import { MemoryBackend } from '../../../src/store/backends/memory/memory-backend.ts';
import { MemoryCluster } from '../../../src/store/backends/memory/memory-cluster.ts';
import { Store } from '../../../src/store/store.ts';
import { numbers } from '../support/rig.ts';

const values = numbers(40);
const key = (at: number): string => `${100 + at}`;

/** A store with `values`, each of which takes 1 ms on its clock to decode. */
async function slow() {
  const backend = new MemoryBackend(new MemoryCluster(new ManualClock(0)), 1);
  const seen = { total: 0, inTurn: 0, most: 0 };
  const endOfTurn = backend.clock.endOfTurn.bind(backend.clock);
  const monotonicMs = backend.clock.monotonicMs.bind(backend.clock);
  backend.clock.monotonicMs = () => monotonicMs() + seen.total;
  backend.clock.endOfTurn = (callback) =>
    endOfTurn(() => {
      seen.inTurn = 0;
      callback();
    });
  const store = new Store(backend, { instance: 'a' });
  onTestFinished(() => store.close());
  const keys = store.keyspace('k/', {
    encode: (value: number) => Uint8Array.of(value),
    decode([value]: Uint8Array) {
      seen.total++;
      seen.most = Math.max(seen.most, ++seen.inTurn);
      return value;
    },
  });
  await Promise.all(values.map((at) => keys.put(key(at), at)));
  return { store, keys, seen };
}

it('entries() decodes for a bounded time per turn', async () => {
  const { keys, seen } = await slow();
  const listed: unknown[] = [];
  for await (const { value } of keys.entries()) listed.push(value);
  expect([listed, seen.most]).toEqual([values, sliceUs / 1000]);
});

it('the branches of a transaction do not interleave while they reread a slow value', async () => {
  const { keys } = await slow();
  await keys.transaction(async (txn) => {
    await txn.get(key(0));
    const increment = async (): Promise<void> => {
      await new Promise((resolve) => setImmediate(resolve));
      txn.put(key(0), (await txn.get(key(0)))! + 1);
    };
    await Promise.all(values.map(increment));
  });
  expect(await keys.get(key(0))).toBe(values.length);
});

it('a slow listing does not hold up a watch', async () => {
  const { store, keys, seen } = await slow();
  const changes = store.watch({ prefix: 'w' });
  await Promise.all(numbers(200).map((at) => store.put(`w${at}`, '')));
  const entries = keys.entries();
  await entries.next();
  const listing = Promise.all(values.map(() => entries.next()));
  for (const _ of numbers(200)) await changes.next();
  expect(seen.total).toBeLessThan(values.length / 2);
  await listing;
});

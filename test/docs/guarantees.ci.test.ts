/** The statements of docs/reference/guarantees.md that the store's own suites do not cover. */
import { setTimeout } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { silentLogger as logger } from '../../src/ports/logger.ts';
import { json, memoryStore, openStore } from '../../src/store.ts';
import { fail, items, rejects, rig } from '../store/support/rig.ts';
import { all } from '../store/support/virtual-cluster.ts';

it('runs a handler again that sees a shutdown and returns', async () => {
  const { store, other, queue, remote, pass, within } = rig();
  const stopEarly = ({ signal }: { signal: AbortSignal }) =>
    new Promise((resolve) => signal.addEventListener('abort', () => resolve('early')));
  const id = await queue.push(1);
  const running = [
    queue.work((_, run) => stopEarly(run)),
    rejects(store.once('import', stopEarly), 'closing'),
  ];
  await pass(100);
  await within(1_000, Promise.all([store.close(), ...running]));
  expect(await remote.get(id)).toMatchObject({ state: 'waiting', attempts: 0 });
  expect(await other.once('import', () => 'again')).toBe('again');
});

it('without a quorum, calls time out after 10 s but setting().value stays readable', async () => {
  const { cluster, store, other, now, pass, within } = rig();
  const setting = await store.setting('s', json<number>(), { initial: 0 });
  await setting.set(1);
  cluster.setConnected(store, false);
  const startMs = now();
  const calls = [store.get('k'), store.put('k', 'v'), store.limit('k', { points: 1, perMs: 1 })];
  const elapsed = calls.map((call) => rejects(call, 'timeout').then(() => now() - startMs));
  expect(await within(11_000, Promise.all(elapsed))).toEqual([10_000, 10_000, 10_000]);
  expect(setting.value).toBe(1);

  await (await other.setting('s', json<number>(), { initial: 0 })).set(2);
  cluster.setConnected(store, true);
  await pass(60_000);
  expect(setting.value).toBe(2);
});

it('a rate-limit window keeps elapsing while the whole cluster is down', async () => {
  const directory = await temporaryDirectory();
  onTestFinished(() => directory.remove());
  const session = async () => {
    const store = await openStore({ name: 'a', dataDir: directory.path, logger });
    try {
      return await store.limit('k', { points: 1, perMs: 600_000 });
    } finally {
      await store.close();
    }
  };
  await session();
  await setTimeout(1_500);
  expect(600_000 - (await session()).retryAfterMs).toBeGreaterThan(1_000);
});

it('lets a transaction read a reserved rate-limit or queue key only if the transaction writes nothing', async () => {
  const { store, queue } = rig();
  await store.limit('k', { points: 1, perMs: 60_000 });
  await queue.push(1);
  const records = await all(store.entries({ prefix: 'quorate/' }));
  expect(records).toHaveLength(2);
  for (const { key } of records) {
    await store.transaction((txn) => txn.get(key));
    await rejects(
      store.transaction(async (txn) => txn.put('copy', `${await txn.get(key)}`)),
      'reserved-key',
    );
  }
});

it('limits a request to 6 MiB and pushMany() to 20,000 items', async () => {
  const store = memoryStore();
  onTestFinished(() => store.close());
  await store.put('k', 'x'.repeat(6 * 2 ** 20 - 4_096));
  await rejects(store.put('k', 'x'.repeat(6 * 2 ** 20 + 1)), 'request-too-large');
  await rejects(store.queue('q').pushMany(items(20_001)), 'too-many-operations');
  await store.queue('q').pushMany(items(20_000));
  expect(await store.queue('q').size()).toBe(20_000);
});

it("the workflows reference names the second parcel's label by its path", async () => {
  const { store, seen, pass } = rig();
  const orders = store.workflow<string[]>('orders', json(), { attempts: 1 });
  void orders.work((parcels, run) => {
    const label = (parcel: string) => run.step('label', () => seen.push(parcel));
    return run.race('delivery', { shipped: () => run.map('parcels', parcels, label).then(fail) });
  });
  const id = await orders.push(['books', 'shoes']);
  await pass(1_000);
  await orders.retry(id, { from: 'delivery/0/shipped/parcels/0/1/label' });
  await pass(1_000);
  expect(seen).toEqual(['books', 'shoes', 'shoes']);
});

/** How many requests and log entries common patterns cost, and that the shortcuts keep their results. */
import { runInNewContext } from 'node:vm';
import { describe, expect, it, vi } from 'vitest';
import { json } from '../../../src/store.ts';
import { modes, VirtualCluster } from '../support/virtual-cluster.ts';

it('encodes identical concurrent calls only once in their shared request, and gives each call its own result', async () => {
  const cluster = new VirtualCluster('native');
  const store = cluster.open();
  await store.get('connect');
  const handle = vi.spyOn(cluster.memory.service, 'handle');
  const sums = await Promise.all(Array.from({ length: 100 }, () => store.counter('c').add()));
  expect(sums).toEqual(sums.map((_, at) => at + 1));
  expect(handle).toHaveBeenCalledOnce();
  expect(handle.mock.calls[0]![0].length).toBeLessThan(400);
  await Promise.all([store.put('key', 'first'), store.put('key', 'second')]);
  expect(await Promise.all([store.get('key'), store.get('key')])).toEqual(['second', 'second']);
});

it('passes a lock to waiters in the same process in order, without waiting for a watch event', async () => {
  const cluster = new VirtualCluster('native');
  const store = cluster.open((backend) => {
    backend.watch = () => ({ resume() {}, close() {} });
    return backend;
  });
  const starts: number[] = [];
  const hold = () => {
    starts.push(cluster.clock.monotonicMs());
    return cluster.sleep(100);
  };
  await cluster.within(300, Promise.all([1, 2, 3].map(() => store.lock('l', hold))));
  expect(starts).toEqual([0, 100, 200]);
});

it('never returns a stale cached value after a key is deleted or expires', async () => {
  const cluster = new VirtualCluster('native');
  const store = cluster.open();
  await store.get('connect');
  const key = new TextEncoder().encode('key');
  const etcdDelete = () =>
    cluster.memory.apply({ type: 'delete-range', key, rangeEnd: new Uint8Array(0), prevKv: false });
  const deletions = [
    () => store.delete('key'),
    () => store.deleteAll({ prefix: 'k' }),
    () => cluster.clock.advance(1_000),
    etcdDelete,
    () => Promise.all([etcdDelete(), store.delete('absent'), store.put('other', '')]),
  ];
  const reads = vi.spyOn(cluster.memory.machine.model, 'get');
  for (const [at, deleteKey] of deletions.entries()) {
    await store.put('key', String(at), { ttlMs: 1_000 });
    expect(await store.get('key')).toBe(String(at));
    await store.put('other', '');
    reads.mockClear();
    expect(await store.get('key')).toBe(String(at));
    expect(reads).not.toHaveBeenCalled();
    await deleteKey();
    expect(await store.get('key')).toBeUndefined();
  }
});

it('compareAndSet() matches an expected value from another VM context, as under Jest', async () => {
  const values = new VirtualCluster('native').open().keyspace('v/', json());
  await values.put('key', { list: [1] });
  expect(
    await values.compareAndSet('key', { expected: runInNewContext('({ list: [1] })'), value: 2 }),
  ).toBe(true);
});

describe.each(modes)('a %s transaction that read a counter', (mode) => {
  it('runs again if the counter changed', async () => {
    const cluster = new VirtualCluster(mode);
    const store = cluster.open();
    let runs = 0;
    const copying = store.transaction(async (txn) => {
      txn.put('copy', (await txn.get('quorate/counter/c')) ?? 'absent');
      if (++runs < 3) await store.counter('c').add();
    });
    await cluster.within(1_000, copying);
    expect(await store.get('copy')).toBe('2');
  });
});

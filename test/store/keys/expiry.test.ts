/** TTLs and other durations, whatever the wall clock or fake timers do. */
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { memoryStore, type Store } from '../../../src/store.ts';
import { all, modes, VirtualCluster } from '../support/virtual-cluster.ts';

describe.each(modes)('in %s mode', (mode) => {
  let cluster: VirtualCluster;
  let store: Store;
  beforeEach(() => {
    cluster = new VirtualCluster(mode);
    store = cluster.open();
  });

  it("a later put replaces or removes a key's earlier TTL", async () => {
    for (const key of ['a', 'b', 'c']) await store.put(key, '', { ttlMs: 1_000 });
    await Promise.all([store.put('b', '', { ttlMs: 3_000 }), store.put('c', '')]);
    await cluster.clock.advance(1_000);
    expect(await all(store.entries())).toMatchObject([{ key: 'b' }, { key: 'c' }]);
    await cluster.clock.advance(2_000);
    expect(await all(store.entries())).toMatchObject([{ key: 'c' }]);
  });
});

it('expires a key after its TTL, and the record of a once() run after keepMs', async () => {
  const store = memoryStore();
  await store.put('code', '1234', { ttlMs: 60_000 });
  await store.once('mail', () => {}, { keepMs: 60_000 });
  await store.advance(59_000);
  expect(await store.get('code')).toBe('1234');
  let again = 0;
  await store.once('mail', () => again++, { keepMs: 60_000 });
  expect(again).toBe(0);
  await store.advance(2_000);
  expect(await store.get('code')).toBeUndefined();
  await store.advance(300_000);
  await store.once('mail', () => again++, { keepMs: 60_000 });
  expect(again).toBe(1);
  await store.close();
});

it('a wall clock jump ends no rate-limit window or queue delay early, and limit() and push() leave the key revision unchanged', async () => {
  const cluster = new VirtualCluster('native');
  const store = cluster.open();
  const revision = await store.put('k', 'v', { ttlMs: 5_000 });
  await store.limit('k', { points: 1, perMs: 5_000 });
  await store.queue('q').push(1, { delayMs: 5_000 });
  cluster.clock.wallMs = () => Date.UTC(2030, 0, 1);
  await cluster.clock.advance(1_000);
  expect(await store.limit('k', { points: 1, perMs: 5_000 })).toMatchObject({
    retryAfterMs: 4_000,
  });
  expect(await store.queue('q').counts()).toMatchObject({ delayed: 1 });
  expect(cluster.memory.machine.model.revision).toBe(revision);
  await cluster.clock.advance(4_000);
  expect(await store.get('quorate/limit/k')).toBeUndefined();
});

it("expires keys under Vitest's fake timers", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const store = memoryStore();
  await store.put('k', 'v', { ttlMs: 1_000 });
  await store.advance(1_000);
  expect(await store.get('k')).toBeUndefined();
});

/** The cache: shared loads, invalidations, and the proof of freshness. */
import { expect, it } from 'vitest';
import { MemoryBackend } from '../../../src/store/backends/memory/memory-backend.ts';
import { MemoryCluster } from '../../../src/store/backends/memory/memory-cluster.ts';
import { type CacheOptions, json, text } from '../../../src/store.ts';
import { fail, forever, numbers, override, rejects, rig } from '../support/rig.ts';
import { metric } from '../support/session-rig.ts';

function setUp(given: Partial<CacheOptions> = {}, t = rig()) {
  const options = { ttlMs: 600_000, staleMs: 5_000, ...given };
  const cache = t.store.cache('c', json<unknown>(), options);
  let loads = 0;
  const get = (key = 'k') => cache.getOrSet(key, () => ++loads, { tags: [`tag ${key}`] });
  return { ...t, options, cache, get, remote: t.other.cache('c', json(), options) };
}

it('shares a load, stores nothing, and keeps the value until ttlMs', async () => {
  const t = setUp();
  const { revision } = t.cluster.memory.machine.model;
  expect(await Promise.all([t.get(), t.get()])).toEqual([1, 1]);
  await t.pass(599_999);
  expect(await t.store.cache('c', json(), t.options).getOrSet('k', fail)).toBe(1);
  await t.pass(1);
  expect(await t.get()).toBe(2);
  expect(t.cluster.memory.machine.model.revision).toBe(revision);
  expect([
    await metric(t.store, 'local_hits_total'),
    await metric(t.store, 'local_misses_total'),
  ]).toEqual([1, 3]);
});

it('returns copies, and keeps neither errors nor undefined', async () => {
  const { cache } = setUp();
  await expect(cache.getOrSet('k', fail)).rejects.toThrow('bad');
  expect(await cache.getOrSet('k', () => undefined)).toBeUndefined();
  ((await cache.getOrSet('k', () => [1])) as number[]).push(2);
  expect(await cache.getOrSet('k', fail)).toEqual([1]);
});

it.each([{ keys: ['k'] }, { tags: ['tag k'] }])(
  'removes only what %j names, and only once',
  async (which) => {
    const t = setUp();
    await Promise.all([t.get(), t.get('other')]);
    const sent = t.cache.invalidate(which);
    expect(await t.get()).toBe(3);
    await t.within(0, sent);
    expect([await t.get(), await t.get('other')]).toEqual([3, 2]);
  },
);

it.each([{ keys: ['k'] }, { tags: ['t'] }, { keys: ['x'.repeat(300_000)] }])(
  'neither joins nor keeps a load that invalidation %# overtakes',
  async (which) => {
    const t = setUp();
    const slow = t.cache.getOrSet('k', () => t.sleep(100).then(() => 'old'), { tags: ['t'] });
    await t.within(0, t.remote.invalidate(which));
    expect(await t.get()).toBe(1);
    expect(await t.within(100, slow)).toBe('old');
    expect(await t.get()).toBe(1);
  },
);

it.each([{ keys: ['k'] }, { tags: ['t'] }])(
  'keeps no load that starts by invalidating %j',
  async (which) => {
    const t = setUp();
    await t.cache.getOrSet('k', () => t.cache.invalidate(which).then(() => 'old'), { tags: ['t'] });
    expect(await t.cache.getOrSet('k', () => t.get())).toBe(1);
  },
);

it('drops what was loaded before its first read if an invalidation came in between', async () => {
  const base = rig();
  base.inject('range', (send) => base.sleep(100).then(send));
  const t = setUp({}, base);
  await t.get();
  await t.within(100, t.remote.invalidate({ keys: ['k'] }));
  expect(await t.get()).toBe(2);
});

it('hits until staleMs in an outage, then loads, and makes up for a failed invalidation', async () => {
  const t = setUp();
  await t.within(1_000, Promise.all([t.get(), t.remote.getOrSet('x', () => 'old')]));
  t.cluster.setConnected(t.store, false);
  await rejects(t.within(4_999, t.cache.invalidate({ keys: ['x'] }, { timeoutMs: 10 })), 'timeout');
  expect(await t.get()).toBe(1);
  await t.pass(1);
  expect([await t.get(), await t.get()]).toEqual([2, 3]);
  expect(await metric(t.store, 'local_copy_age_seconds')).toBe(5);
  t.cluster.setConnected(t.store, true);
  await t.pass(4_000);
  expect([await t.get(), await t.remote.getOrSet('x', () => 'new')]).toEqual([3, 'new']);
});

it('does not trust a watch that has gone silent', async () => {
  const base = rig();
  override(base.store.core.client.backend, { watch: () => ({ resume() {}, close() {} }) });
  const t = setUp({}, base);
  await t.within(0, t.get());
  await t.within(5_000, t.remote.clear());
  expect(await t.get()).toBe(2);
});

it.each(['wallMs', 'monotonicMs'] as const)('ages by %s alone', async (name) => {
  const t = setUp();
  await t.within(0, t.get());
  const laterMs = t.cluster.clock[name]() + 5_000;
  t.cluster.clock[name] = () => laterMs;
  expect(await t.get()).toBe(2);
});

it('is cleared when a restore lowers the revision', async () => {
  const t = setUp();
  await t.within(0, t.remote.clear());
  await t.get();
  const restored = new MemoryBackend(new MemoryCluster(t.cluster.clock), 9);
  override(t.store.core.client.backend, {
    call: restored.call,
    watch: restored.watch.bind(restored),
  });
  await t.pass(1_000);
  expect([await t.get(), await t.get()]).toEqual([2, 2]);
});

it('aborts a load once all callers have left, and replaces one that hangs for all its callers', async () => {
  const t = setUp();
  const callers = [new AbortController(), new AbortController()];
  let loading!: AbortSignal;
  const load = ({ signal }: { signal: AbortSignal }) => {
    loading = signal;
    return forever();
  };
  const calls = callers.map(({ signal }) => t.cache.getOrSet('k', load, { signal }));
  for (const at of [0, 1]) {
    callers[at]!.abort();
    await rejects(calls[at]!, 'aborted');
    expect(loading.aborted).toBe(at === 1);
  }
  const stuck = Promise.all([t.cache.getOrSet('k', load), t.get()]);
  await t.pass(5_000);
  expect([await t.get(), await t.within(0, stuck)]).toEqual([1, [1, 1]]);
  const hung = rejects(t.cache.getOrSet('other', load), 'closing');
  await t.within(0, Promise.all([t.store.close(), hung]));
  expect(loading.aborted).toBe(true);
});

it.each([100, 500, 2_000])('hits with a staleMs of %i, and keeps that bound', async (staleMs) => {
  const t = setUp({ staleMs });
  for (const _ of numbers(30)) expect(await t.within(70, t.get())).toBe(1);
  t.cluster.setConnected(t.store, false);
  await t.pass(staleMs);
  expect(await t.get()).toBe(2);
});

it.each([
  [500, 2_000, 1],
  [5_000, 8_000, 2],
])(
  'with a staleMs of %i, keeps a busy key that takes %i ms to load',
  async (staleMs, loadMs, expected) => {
    const t = setUp({ staleMs });
    let loads = 0;
    for (const _ of numbers(30)) {
      t.cache.getOrSet('k', () => t.sleep(loadMs).then(() => ++loads)).catch(() => {});
      await t.pass(1_000);
    }
    expect(loads).toBe(expected);
  },
);

it('evicts the least recently used value, and caches nothing with staleMs 0', async () => {
  const t = setUp({ bytesMax: 3_000 });
  for (const at of numbers(20)) expect([await t.get(), await t.get(`${at}`)]).toEqual([1, at + 2]);
  expect(await t.get('0')).toBe(22);
  const off = setUp({ staleMs: 0 });
  expect([await off.get(), await off.get()]).toEqual([1, 2]);
});

it('rejects arguments that would leave values stale', async () => {
  const t = setUp();
  for (const wrong of [
    { ttlMs: undefined },
    { staleMs: undefined },
    { staleMs: -1 },
    { bytesMax: 0 },
  ])
    await rejects(
      () => t.store.cache('x', text, { ...t.options, ...(wrong as object) }),
      'invalid-config',
      ...Object.keys(wrong),
    );
  await rejects(
    () => t.store.cache('c', text, { ...t.options, ttlMs: 1 }),
    'invalid-config',
    'already open',
  );
  for (const wrong of ['k', ['k'], { key: 'k' }, { keys: 'k' }, { keys: [1] }])
    await rejects(t.cache.invalidate(wrong as object), 'invalid-config');
  await rejects(Reflect.apply(t.cache.getOrSet, t.cache, [1, fail]), 'invalid-config', 'key');
});

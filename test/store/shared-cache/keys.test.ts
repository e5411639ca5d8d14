/** A shared cache keeps what fits: each key has its own counter, also beside clients that share them. */
import { expect, it, vi } from 'vitest';
import { SeededRandom } from '../../../src/base/seeded-random.ts';
import { wideTextHash } from '../../../src/base/text-hash.ts';
import { setCacheKey } from '../../../src/primitives/cache-keys.ts';
import { setCounter } from '../../../src/primitives/counter.ts';
import { type Expiring, ExpiryHeap } from '../../../src/store/shared-cache/expiry-heap.ts';
import { Layout } from '../../../src/store/shared-cache/layout.ts';
import { featuresBefore } from '../../compat/features.ts';
import { failing, numbers, rejects, rig } from '../support/rig.ts';
import { belowLevel, caches } from './caches.ts';

const named = (count: number): string[] => numbers(count).map((at) => `k${at}`);
const entriesOf = (keys: string[]) => keys.map((key) => ({ key, value: key }));
const levels = [
  ['at level 0.10', () => rig(), ['#cache/c%!rows']],
  ['at level 0.9', () => belowLevel('release-0.10'), []],
] as const;

it('holds as many keys as it has counters', async () => {
  const { here, there } = caches({ counters: 600 });
  await here.setMany(entriesOf(named(600)));
  expect(await there.getMany([...named(600), 'none'])).toEqual([...named(600), undefined]);
});

it.each(levels)('%s, frees deleted and expired keys before the oldest', async (_, open) => {
  const { here, there, pass } = caches({ counters: 8 }, open());
  await here.setMany(entriesOf(named(6)));
  await here.setMany([
    { key: 'brief', value: '', ttlMs: 10 },
    { key: 'deleted', value: '' },
  ]);
  await Promise.all([here.delete('deleted'), here.set('k0', 'k0'), pass(10)]);
  await there.setMany(entriesOf(['a', 'b']));
  expect(await here.getMany(named(6))).toEqual(named(6));
  await there.set('c', 'c');
  expect(await here.getMany(['k0', 'k1', 'k2', 'c'])).toEqual(['k0', undefined, 'k2', 'c']);
});

it.each(levels)('%s, frees what expired long ago, and all on clear()', async (_, open, kept) => {
  const { here, pass, counters, records } = caches({}, open());
  await here.setMany(entriesOf(named(2)), { ttlMs: 10 });
  await pass(700_000);
  await here.set('a', '1');
  expect(counters()).toHaveLength(1);
  await here.setMany(entriesOf(named(1_200)), { ttlMs: 60_000 });
  await here.delete('k1');
  await here.clear();
  expect(records().filter((key) => /^#(cache|page)/.test(key))).toEqual(kept);
});

it('bounds the keys of one slot', async () => {
  const { store, cluster } = caches({}, belowLevel('release-0.10'));
  for (const id of named(40))
    await store.core.executor.run(setCacheKey, ['quorate/counter/c%!k0', id, 1, 0, 99, null, []]);
  expect(cluster.memory.machine.store.records.get('#cache/c%!k0')).toHaveLength(32);
});

it('evicts expired and replaced values before one that is valid', async () => {
  const { here, pass } = caches({ bytesMax: 35_000 });
  const value = 'v'.repeat(10_000);
  await here.set('oldest', value);
  await here.set('brief', value, { ttlMs: 10 });
  await here.set('replaced', value);
  await pass(10);
  await here.set('new', value);
  await here.set('replaced', value);
  expect(await here.getMany(['oldest', 'new', 'replaced'])).toEqual([value, value, value]);
});

it("expires a value by the cluster's time if its writer's clock is ahead", async () => {
  const { here, there, cluster, pass } = caches();
  await here.set('warm', '');
  const ahead = vi.spyOn(cluster.clock, 'wallMs').mockReturnValue(cluster.clock.wallMs() + 60_000);
  await here.set('code', '1', { ttlMs: 1_000 });
  ahead.mockRestore();
  expect(await there.get('code')).toBe('1');
  await pass(1_001);
  expect(await there.get('code')).toBeUndefined();
});

it.each([false, true])(
  "a write of 0.8 removes the key's value and no other slot's (full: %s)",
  async (isFull) => {
    const { here, there, store, cluster } = caches();
    await here.setMany(entriesOf(['a', 'b']));
    cluster.setFull(isFull);
    await store.core.executor.run(setCounter, [new Layout('c').ofKey('a', 2 ** 18), 0]);
    expect(await there.getMany(['a', 'b'])).toEqual([undefined, 'b']);
  },
);

it('a write that a full store rejects with its whole batch is not acknowledged', async () => {
  const { here, other, cluster, within } = caches();
  await here.set('a', '1');
  const { machine } = cluster.memory;
  const error = await failing('no-space')().catch((error) => error);
  const full = vi.spyOn(machine, 'apply').mockReturnValue({ ok: false, error });
  const write = other.core.executor.run(setCounter, [new Layout('c').ofKey('a', 2 ** 18), 0], {
    timeoutMs: 100,
  });
  await rejects(within(100, write), 'timeout');
  full.mockRestore();
});

it('shares counters below the level, and frees them once it is active', async () => {
  const { here, there, cluster, counters, pass, store } = caches({}, belowLevel());
  await here.setMany(entriesOf(named(300)));
  expect(await there.getMany(['k1', 'k2'])).toEqual(['k1', 'k2']);
  expect(counters().filter((key) => key.startsWith('#'))).toEqual([]);
  cluster.memory.features = featuresBefore('release-0.10');
  await pass(3_000);
  await there.get('k1');
  await there.set('k1', 'new');
  // This process has not noticed the level yet.
  expect(await here.get('k1')).toBeOneOf([undefined, 'new']);
  await pass(10);
  expect([counters().length, await here.get('k1')]).toEqual([1, 'new']);
  // A later process spares what clients of 0.8 have written since.
  await store.core.executor.run(setCounter, [new Layout('c').ofKey('old', 2 ** 18), 7]);
  await cluster.open().sharedCache('c').set('k1', 'newer');
  await pass(10);
  expect(counters()).toHaveLength(2);
});

it('a batch keeps its place among the writes, and its last entry for a key wins', async () => {
  const { here, there } = caches();
  const entries = [...entriesOf(named(1_000)), { key: 'k0', value: 'last', tags: ['own'] }];
  const batch = here.setMany(entries, { tags: ['x'] });
  await Promise.all([batch, here.delete('k999'), here.set('k997', 'later')]);
  expect(await there.get('k997')).toBe('later');
  expect(await there.getMany(['k0', 'k998', 'k999'])).toEqual(['last', 'k998', undefined]);
  await here.invalidate({ tags: [...named(600), 'x'] });
  expect(await there.getMany(['k0', 'k998'])).toEqual(['last', undefined]);
});

it('a batch with invalid input writes nothing', async () => {
  const { here } = caches();
  const first = { key: 'a', value: '1' };
  await rejects(here.setMany([first, { key: 'b', value: 2 as never }]), 'unsupported-value');
  await rejects(here.setMany([first, { ...first, ttl: 5 } as never]), 'invalid-config', 'ttlMs');
  await rejects(here.setMany([first, 'b' as never]), 'invalid-config', 'an entry');
  await rejects(here.getMany('a' as never), 'invalid-config', 'a list');
  await here.setMany([]);
  expect([await here.getMany(['a']), await here.getMany([])]).toEqual([[undefined], []]);
});

it('the limits of a batch apply to each part, and an outage ends it early', async () => {
  const { here, there, store, cluster, inject, sleep, within } = caches({ waitMs: 100 });
  const slow = (send: () => Promise<unknown>) => sleep(60).then(send);
  await here.set('warm', '');
  inject('cache-write', slow, 99);
  await within(2_000, here.setMany(entriesOf(named(1_500)), { timeoutMs: 200 }));
  inject('cache-read', slow, 99);
  expect(await within(2_000, here.getMany(named(1_500)))).toEqual(named(1_500));
  cluster.setConnected(store, false);
  expect(new Set(await within(200, here.getMany(named(1_500))))).toEqual(new Set([undefined]));
  expect(await there.get('none')).toBeUndefined();
});

it('the wide hash is a format, and tells similar keys apart', () => {
  expect(wideTextHash('user:1')).toMatchInlineSnapshot(`"d52qiscnm1z6"`);
  expect(new Set(named(50_000).map(wideTextHash)).size).toBe(50_000);
});

it('the heap yields the earliest item after any removals', () => {
  const random = new SeededRandom(1);
  const heap = new ExpiryHeap<Expiring>();
  const items: Expiring[] = [];
  for (const _ of numbers(2_000)) {
    if (random.below(5) < 2 && items.length > 0)
      heap.delete(items.splice(random.below(items.length), 1)[0]!);
    else heap.add(items[items.push({ expiresAtMs: random.below(500), position: 0 }) - 1]!);
    const earliest = Math.min(...items.map(({ expiresAtMs }) => expiresAtMs));
    expect(heap.first?.expiresAtMs ?? Number.POSITIVE_INFINITY).toBe(earliest);
  }
});

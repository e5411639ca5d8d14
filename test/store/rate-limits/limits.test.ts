/** `limit()`: taking and returning points, and when a window ends. */
import { beforeEach, describe, expect, it } from 'vitest';
import { memoryStore, type Store } from '../../../src/store.ts';
import { numbers, rejects, rig } from '../support/rig.ts';
import { modes, VirtualCluster } from '../support/virtual-cluster.ts';

describe.each(modes)('in %s mode', (mode) => {
  it('limit() consumes, reads and refunds points, even when the storage quota is exceeded, and its stored record expires', async () => {
    const t = rig(mode);
    const take = (cost: number, points = 3) => t.store.limit('k', { points, perMs: 1_500, cost });
    expect(await take(1, 0)).toMatchObject({ allowed: false });
    const resetAt = new Date(+t.store.now() + 1_500);
    expect(await take(3)).toEqual({
      allowed: true,
      used: 3,
      remaining: 0,
      resetAt,
      retryAfterMs: 0,
    });
    await t.pass(1_499);
    t.cluster.setFull(true);
    expect(await take(1, 2)).toEqual({
      allowed: false,
      used: 3,
      remaining: 0,
      resetAt,
      retryAfterMs: 1,
    });
    expect(await take(0, 2)).toMatchObject({ allowed: true });
    await rejects(take(1, Infinity), 'no-space');
    t.cluster.setFull(false);
    expect(await take(-5)).toMatchObject({ used: 0, resetAt });
    await t.pass(1);
    expect((await take(1)).resetAt).toEqual(new Date(+resetAt + 1_500));
    await t.store.limit('reset', { points: 1, perMs: 60_000 });
    for (const key of ['reset', 'unknown']) await t.store.resetLimit(key);
    await t.pass(mode === 'native' ? 1_500 : 8_000);
    expect([await t.store.get('quorate/limit/k'), t.records(), t.logged()]).toEqual([
      undefined,
      [],
      [],
    ]);
  });
});

describe.each(modes)('in %s mode', (mode) => {
  let cluster: VirtualCluster;
  let store: Store;
  beforeEach(() => {
    cluster = new VirtualCluster(mode);
    store = cluster.open();
  });

  it('counts a per-minute and a per-second limit on the same key separately', async () => {
    const allowed: boolean[] = [];
    for (let at = 0; at < 3; at++) {
      allowed.push((await store.limit('k', { points: 2, perMs: 60_000 })).allowed);
      allowed.push((await store.limit('k', { points: 1, perMs: 1_000 })).allowed);
      await cluster.clock.advance(2_000);
    }
    expect(allowed).toEqual([true, true, true, true, false, true]);
  });
});

it.each([
  [
    [60_000, 60_100, 60_000],
    [1, 2, 3],
  ],
  [
    [60_001, 61_001, 61_002],
    [1, 2, 1],
  ],
  [
    [60_000, 60_001],
    [1, 2],
  ],
  [
    [60_001, 60_000],
    [1, 2],
  ],
  [
    [501, 540, 601],
    [1, 2, 1],
  ],
  [
    [...numbers(9).map((at) => 1_000 * 2 ** at), 128_000],
    [1, 1, 1, 1, 1, 1, 1, 1, 2, 3],
  ],
])(
  'calls with perMs %j share a window if the lengths are close or the key already has eight windows',
  async (lengths, used) => {
    const { store } = rig();
    const results = await Promise.all(
      lengths.map((perMs) => store.limit('k', { points: 9, perMs })),
    );
    expect(results.map((result) => result.used)).toEqual(used);
  },
);

it('resets a rate limit when its window ends', async () => {
  const store = memoryStore();
  const rate = { points: 1, perMs: 60_000 };
  await store.limit('x', rate);
  await store.advance(30_000);
  expect(await store.limit('x', rate)).toMatchObject({ allowed: false, retryAfterMs: 30_000 });
  await store.advance(30_000);
  expect((await store.limit('x', rate)).allowed).toBe(true);
  await store.close();
});

/** Rate limits whose window ends at a given time. */
import { describe, expect, expectTypeOf, it } from 'vitest';
import type { LimitOptions, Store } from '../../../src/store.ts';
import { numbers, rejects, rig } from '../support/rig.ts';
import { modes } from '../support/virtual-cluster.ts';

function quotas(mode: (typeof modes)[number]) {
  const t = rig(mode);
  const zeroMs = t.cluster.clock.wallMs();
  const take = (endsMs: number, more = {}) =>
    t.store.limit('k', { points: 2, resetAt: new Date(zeroMs + endsMs), ...more });
  const used = async (endsMs: number, more = {}) => (await take(endsMs, more)).used;
  return { ...t, zeroMs, take, used };
}

describe.each(modes)('in %s mode', (mode) => {
  it('calls with the same resetAt share a window, whatever their points', async () => {
    const t = quotas(mode);
    await Promise.all([t.take(5_000), t.take(5_000)]);
    await t.pass(4_999);
    expect(await t.take(5_000)).toEqual({
      allowed: false,
      used: 2,
      remaining: 0,
      resetAt: new Date(t.zeroMs + 5_000),
      retryAfterMs: 1,
    });
    expect([await t.used(5_000, { points: 3 }), await t.used(5_001)]).toEqual([3, 1]);
    expect([await t.used(5_000, { cost: -2 }), await t.used(5_000, { cost: 0 })]).toEqual([1, 1]);
  });

  it('a caller whose clock is behind gets no new points for a window that has ended', async () => {
    const t = quotas(mode);
    await t.take(1_000, { cost: 2 });
    await t.pass(60_000);
    expect(await t.take(1_000)).toMatchObject({ allowed: false, retryAfterMs: 0 });
    await t.pass(2_000);
    await rejects(t.take(1_000), 'out-of-range', 'has passed');
    expect(t.records()).toEqual([]);
  });

  it('a limit with perMs on the same key counts separately, and resetLimit() restores both', async () => {
    const t = quotas(mode);
    const both = async () => [
      await t.used(1_000),
      (await t.store.limit('k', { points: 2, perMs: 1_000 })).used,
    ];
    expect([await both(), await both()]).toEqual([
      [1, 1],
      [2, 2],
    ]);
    await t.store.resetLimit('k');
    expect(await both()).toEqual([1, 1]);
  });

  it('a resetAt that moves with every call is an error, but short windows in a row are not', async () => {
    const t = quotas(mode);
    for (const at of numbers(8)) await t.take(100 + at);
    await rejects(t.take(108), 'out-of-range', '"k" already has 8 open windows');
    for (const at of numbers(12)) {
      await t.pass(1_000);
      expect(await t.used(2_000 + 1_000 * at)).toBe(1);
    }
  });
});

it.each([new Date(Number.NaN), 5, '2030-01-01', null])(
  'rejects the resetAt %s',
  async (resetAt) => {
    await rejects(quotas('native').take(0, { resetAt }), 'out-of-range', 'valid Date');
  },
);

it('rejects resetAt beside perMs, and infers the types of a limit with perMs', async () => {
  const t = quotas('native');
  const perMs = 1_000;
  await expect(t.used(5_000, { perMs })).rejects.toThrow('unknown option `resetAt`');

  expectTypeOf<Parameters<Store['limit']>[1]>().toEqualTypeOf<LimitOptions>();
  const inferred: Store['limit'] = (key, options) => t.store.limit(key + options.perMs, options);
  const declared: Store['limit'] = (key: string, options: LimitOptions) => inferred(key, options);
  expect(await declared('other', { points: 1, perMs })).toMatchObject({ used: 1 });
});

/**
 * Which calls share a rate-limit window: calls that pass the time left until a fixed end as
 * `perMs`, and several limits on one key.
 */

import { describe, expect, it } from 'vitest';
import { featuresBefore } from '../../compat/features.ts';
import { rig } from '../support/rig.ts';
import { modes } from '../support/virtual-cluster.ts';

const dayMs = 86_400_000;
/** The times before midnight at which the calls are made. */
const leftMs = [
  54_000_400, 53_997_700, 53_000_100, 7_200_000, 3_600_000, 61_300, 60_000, 2_300, 1_000, 600,
];

describe.each(modes)('in %s mode', (mode) => {
  function day() {
    // A short session would be renewed some 50,000 times until midnight.
    const t = rig(mode, {}, { sessionTtlMs: 300_000 });
    const left = (): number => dayMs - (t.store.now().getTime() % dayMs);
    const take = async (points: number, perMs: number) =>
      (await t.store.limit('k', { points, perMs })).allowed;
    return { t, take, until: (ms: number) => t.pass(left() - ms) };
  }

  it.each(
    (['ceil', 'floor', 'round'] as const).flatMap((round) =>
      [1, 1_000, 60_000, 3_600_000].map((unitMs) => [round, unitMs] as const),
    ),
  )(
    'enforces one daily limit when perMs is the time until midnight, rounded with %s to %i ms',
    async (round, unitMs) => {
      const { take, until } = day();
      let allowed = 0;
      for (const ms of leftMs) {
        await until(ms);
        const perMs = Math[round](ms / unitMs) * unitMs;
        if (perMs > 0 && (await take(2, perMs))) allowed++;
      }
      expect(allowed).toBe(2);
    },
  );

  it.each([2, 100])(
    'enforces a limit until midnight on a key that also has a one-second limit of %i points',
    async (points) => {
      const { take, until } = day();
      let allowed = 0;
      for (const ms of leftMs) {
        await until(ms);
        const isBurstAllowed = await take(points, 1_000);
        if (points > 2 || ms > 10_000) expect(isBurstAllowed).toBe(true);
        if (await take(2, Math.ceil(ms / 1_000) * 1_000)) allowed++;
      }
      expect(allowed).toBe(2);
    },
  );

  it.each([10_000, 300_000])(
    'enforces one limit when perMs counts down to a fixed end, rounded up to %i ms',
    async (unitMs) => {
      const { t, take } = day();
      let allowed = 0;
      for (let ms = 3_599_600; ms > 100; ms = Math.ceil(ms * 0.7)) {
        if (await take(2, Math.ceil(ms / unitMs) * unitMs)) allowed++;
        await t.pass(ms - Math.ceil(ms * 0.7));
      }
      expect(allowed).toBe(2);
    },
  );

  it('when perMs counts down to a fixed end, a delayed call and a call with a different `points` count in the same window', async () => {
    const { t, take, until } = day();
    await until(50_000_000);
    expect(await take(1, 50_000_000)).toBe(true);
    await t.pass(9_000);
    expect(await take(1, 49_999_000)).toBe(false);
    expect([await take(2, 49_991_000), await take(2, 49_990_000)]).toEqual([true, false]);
  });

  it.each([
    [1_000, 3_600_000],
    [1_000, 2_000],
    [10_000, 60_000],
    [60_000, 120_000],
    [60_000, 3_600_000],
  ])('counts fixed limits of %i and %i ms as if each had its own key', async (short, long) => {
    const nearEnd = [long - 1.5 * short, 0.5 * short, 0.6 * short, 0.3 * short, 0.3 * short];
    for (const lengths of [
      [short, long],
      [long, short],
    ]) {
      for (const pauses of [nearEnd, [long - short], Array(16).fill(0.3 * short)]) {
        const { store, pass } = rig(mode);
        for (const pauseMs of [0, ...pauses]) {
          await pass(pauseMs);
          for (const perMs of lengths) {
            const limit = { points: 3, perMs };
            expect(await store.limit('k', limit)).toEqual(await store.limit(`${perMs}`, limit));
          }
        }
      }
    }
  });

  it.each([
    [1_000, dayMs, 3_000],
    [10_000, 60_000, 15_000],
    [10_000, 60_000, 5_000],
  ])(
    "a %i ms limit is not counted in the same key's %i ms window, even when that window ends in %i ms",
    async (short, long, endsInMs) => {
      const { t, take } = day();
      await take(1, long);
      await t.pass(long - endsInMs);
      expect(await take(1, short)).toBe(true);
    },
  );

  it("enforces a limit per calendar minute when it is first used in a minute's last second", async () => {
    const { t, take, until } = day();
    await until(dayMs - 59_900);
    let allowed = 0;
    for (let ms = 59_900; ms < 180_000; ms += 350) {
      if (await take(2, Math.ceil((60_000 - (ms % 60_000)) / 1_000) * 1_000)) allowed++;
      await t.pass(350);
    }
    expect(allowed).toBe(5);
  });

  it('counts an hourly limit separately from a daily one on the same key that ends at the same time', async () => {
    const { t, take, until } = day();
    await take(2, dayMs);
    await t.pass(7_200_000);
    await take(2, dayMs);
    await until(3_600_000);
    expect([await take(2, 3_600_000), await take(2, dayMs)]).toEqual([true, false]);
  });
});

it('in the entries of release 0.3, limit() opens a separate window for each perMs', async () => {
  const t = rig();
  const { memory } = t.cluster;
  await t.store.get('connect');
  memory.features = featuresBefore('release-0.4');
  for (const perMs of [60_000, 59_000])
    expect(await t.store.limit('k', { points: 5, perMs })).toMatchObject({ used: 1 });
  expect(JSON.stringify(memory.machine.store.records.get('quorate/limit/k'))).not.toMatch(
    /points|steady|beside|isCountdown/,
  );
});

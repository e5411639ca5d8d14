/** Random deploys and faults in the simulator. */
import { expect, test } from 'vitest';
import { runRandomDeploys } from './random-deploys.ts';

const seeds = Array.from({ length: 24 }, (_, at) => at + 1);

test.each(seeds)('seed %i keeps the guarantees', async (seed) => {
  expect((await runRandomDeploys(seed)).acknowledged).toBeGreaterThan(0);
});

test.each([
  [145, 'volumes'],
  [192, 'orderly'],
] as const)(
  'seed %i on the %s platform, which once found a bug, passes',
  async (seed, platform) => {
    expect((await runRandomDeploys(seed, platform)).acknowledged).toBeGreaterThan(0);
  },
);

test('a seed repeats exactly', async () => {
  const digest = async () => (await runRandomDeploys(10, 'hostile')).digest;
  expect(await digest()).toBe(await digest());
});

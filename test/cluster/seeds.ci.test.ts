/** Random deploys and faults in the simulator. */
import { expect, test } from 'vitest';
import { runRandomDeploys } from './random-deploys.ts';

/** The later ones found bugs. */
const seeds = [...Array.from({ length: 24 }, (_, at) => at + 1), 145, 192];

test.each(seeds)('seed %i keeps the guarantees', async (seed) => {
  expect((await runRandomDeploys(seed)).acknowledged).toBeGreaterThan(0);
});

test('a seed repeats exactly', async () => {
  expect((await runRandomDeploys(10)).digest).toBe((await runRandomDeploys(10)).digest);
});

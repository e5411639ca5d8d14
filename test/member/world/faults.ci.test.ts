/** Runs three members through crashes, partitions, and network, clock and disk faults. */
import { describe, expect, it } from 'vitest';
import { runSeed, seedsOr } from './run.ts';

/**
 * Seeds that once failed. 14: a read-back included an entry whose write was in flight, and reported
 * it as corrupt.
 */
const found = [14];

describe('three simulated members under random faults', () => {
  it.each(seedsOr([1, 2, ...found], [3, 4, 5, 6]))(
    'stay linearizable and lose no acknowledged write, seed %i',
    async (seed) => {
      const { done, faults } = await runSeed(seed);
      expect(done).toBeGreaterThan(5);
      expect(faults).toBeGreaterThan(3);
    },
  );

  it('behave identically for the same seed', async () => {
    const first = await runSeed(8);
    expect(await runSeed(8)).toEqual(first);
    expect((await runSeed(9)).digest).not.toBe(first.digest);
  });
});

/**
 * The key-value service under crashes, partitions, and network, clock and disk faults. Checks
 * linearizability by revision, the nine watch guarantees (watch-checker.ts), that leases never
 * expire early, and that no acknowledged write is lost.
 */
import { describe, expect, it } from 'vitest';
import { Faults } from '../member/world/faults.ts';
import { seedsOr } from '../member/world/run.ts';
import { KvWorld } from './kv-world.ts';

async function runSeed(seed: number): Promise<KvWorld> {
  const world = new KvWorld(seed);
  const faults = new Faults(world);
  try {
    await world.pass(3000);
    faults.begin(1500);
    await world.pass(15_000);
    faults.heal();
    await world.finish();
  } catch (error) {
    const story = [
      `QUORATE_SEED=${seed} npm test -- --tier ci kv-world`,
      ...faults.log,
      (error as Error).message,
    ];
    throw new Error(story.join('\n'), { cause: error });
  }
  return world;
}

describe('the key-value service under faults', () => {
  it.each(seedsOr([1], [2, 3, 4]))(
    "stays linearizable, keeps etcd's watch guarantees, expires no lease early and loses no write, seed %i",
    async (seed) => {
      const { counts } = await runSeed(seed);
      expect(counts.done).toBeGreaterThan(100);
      expect(counts.events).toBeGreaterThan(50);
      expect(counts.swaps).toBeGreaterThan(5);
    },
  );
});

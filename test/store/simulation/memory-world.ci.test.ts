/** How the store handles a faulty network, lost responses and crashed instances. */
import { expect, it } from 'vitest';
import { seedsOr } from '../../member/world/run.ts';
import { MemoryWorld } from '../support/simulation/memory-world.ts';

it.each(seedsOr([1], [2, 3, 4, 5, 6, 7, 8]))(
  'locks, counters, transactions, rate limits and queues of an in-memory store stay correct on a faulty network, seed %i',
  async (seed) => {
    const world = new MemoryWorld(seed);
    await world.run(12_000).catch((error: unknown) => {
      throw new Error(`QUORATE_SEED=${seed} npm test -- --tier ci memory-world\n${String(error)}`);
    });
    for (const kind of ['lock', 'lead', 'once', 'count', 'transfer', 'limit', 'push']) {
      expect(world.counts[kind], kind).toBeGreaterThan(5);
    }
  },
);

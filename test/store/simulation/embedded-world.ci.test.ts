/** A service's shared state under crashes, pauses longer than a lease, clock skew and partitions. */
import { describe, expect, it } from 'vitest';
import { Faults } from '../../member/world/faults.ts';
import { seedsOr } from '../../member/world/run.ts';
import { sized } from '../../soak/sized.ts';
import { EmbeddedWorld } from '../support/simulation/embedded-world.ts';

describe('embedded instances under crashes, pauses, clock skew and partitions', () => {
  it.each(seedsOr(sized({ short: [1], full: [1, 2, 3, 4] })))(
    'uphold the invariants of locks, counters, transactions and queues, seed %i',
    async (seed) => {
      const world = new EmbeddedWorld(seed);
      const faults = new Faults(world);
      try {
        await world.pass(4_000);
        faults.begin(2_000);
        await world.pass(12_000);
        faults.heal();
        await world.finish();
      } catch (error) {
        const replay = `QUORATE_SEED=${seed} npm test -- --tier ci embedded-world`;
        throw new Error([replay, ...faults.log, (error as Error).message].join('\n'), {
          cause: error,
        });
      }
      const kinds = ['lock', 'lead', 'once', 'count', 'transfer', 'limit', 'push'];
      for (const kind of kinds) expect(world.counts[kind], kind).toBeGreaterThan(10);
      // The connected instance does work like the embedded ones.
      expect([...world.invariants.pushed].join()).toContain('visitor-');
    },
  );
});

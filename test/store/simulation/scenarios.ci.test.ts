/** Seeded runs of each queue and workflow control under faults. `QUORATE_STORE_SEEDS` sets their number. */
import { describe, it } from 'vitest';
import { sized } from '../../soak/sized.ts';
import { numbers } from '../support/rig.ts';
import * as items from '../support/simulation/item-scenarios.ts';
import { World } from '../support/simulation/scenario-world.ts';
import * as workers from '../support/simulation/worker-scenarios.ts';
import * as workflows from '../support/simulation/workflow-scenarios.ts';

const count = Number(process.env.QUORATE_STORE_SEEDS ?? sized({ short: 1, full: 2 }));
const seeds = numbers(count).map((at) => at + 1);

describe.each(Object.entries({ ...workers, ...items, ...workflows }))(
  'the queue scenario %s under faults',
  (_, scenario) => {
    it.each(seeds)('passes its checks and the safety invariants, seed %i', async (seed) => {
      const world = new World(seed);
      await scenario(world);
      world.checkSafety();
    });
  },
);

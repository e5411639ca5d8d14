/** Seeded runs of each queue and workflow control under faults. `QUORATE_STORE_SEEDS` sets their number. */
import { describe, it } from 'vitest';
import { numbers } from '../virtual/rig.ts';
import * as items from './items.ts';
import * as workers from './workers.ts';
import * as workflows from './workflows.ts';
import { World } from './world.ts';

const seeds = numbers(Number(process.env.QUORATE_STORE_SEEDS ?? 2)).map((at) => at + 1);

describe.each(Object.entries({ ...workers, ...items, ...workflows }))('%s', (_, scenario) => {
  it.each(seeds)('seed %i', async (seed) => {
    const world = new World(seed);
    await scenario(world);
    world.checkSafety();
  });
});

/** Runs as many clusters as time allows, each from its own seed. A failure prints the seed. */
import { expect, test } from 'vitest';
import { soakDurationMs } from '../soak/duration.ts';
import { runHealing } from './healing-scenario.ts';

test('clusters of 2 to 50 agents converge after random faults', async () => {
  const endMs = performance.now() + soakDurationMs;
  let seed = Math.floor(Math.random() * 2 ** 40);
  while (performance.now() < endMs) {
    seed++;
    const members = 2 + (seed % 49);
    const healing = await runHealing({ seed, members, steps: 40, config: {}, network: {} });
    expect(healing.troubles, `seed ${seed}`).toEqual([]);
  }
});

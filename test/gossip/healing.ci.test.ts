/** Fifty complete agents recover from random faults; see healing-scenario.ts. */
import { expect, test } from 'vitest';
import { runHealing } from './healing-scenario.ts';

const key = new Uint8Array(32).fill(7);

test('fifty agents converge after random faults', async () => {
  const healing = await runHealing({ seed: 1, members: 50, steps: 25, config: {}, network: {} });
  expect(healing.troubles).toEqual([]);
  expect(healing.writes).toBeGreaterThan(20);
  expect(healing.values).not.toEqual([]);
});

// Only encryption detects flipped bits: UDP and TCP checksums are weak, and are simulated that way.
test('ten agents with encryption converge despite bit flips', async () => {
  const network = { flipChance: 0.01 };
  const healing = await runHealing({ seed: 2, members: 10, steps: 30, config: { key }, network });
  expect(healing.troubles).toEqual([]);
  expect(healing.writes).toBeGreaterThan(5);
});

test.each([
  // Regression: a member whose join list had its own address joined itself and tried no other.
  { seed: 677_594_985_998, members: 2 },
])('the cluster %j converges after random faults (regression)', async ({ seed, members }) => {
  const healing = await runHealing({ seed, members, steps: 40, config: {}, network: {} });
  expect(healing.troubles).toEqual([]);
});

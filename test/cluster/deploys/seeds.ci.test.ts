/** Random deploys and faults in the simulator. */
import { expect, test } from 'vitest';
import { sized } from '../../soak/sized.ts';
import { runPartedPair } from '../rigs/parted-pair.ts';
import { runRandomDeploys } from '../rigs/random-deploys.ts';
import { runRandomRecoveries } from '../rigs/random-recoveries.ts';
import { runRandomWrites } from '../rigs/random-writes.ts';

const seedsMin = sized({ short: 4, full: 15 });
const seedsMax = 60;

test('the cluster keeps its guarantees under random deploys and faults, including a lack of space', async () => {
  const alarms = new Set<string>();
  for (let seed = 1; seed <= (alarms.size < 2 ? seedsMax : seedsMin); seed++) {
    const summary = await runRandomDeploys(seed);
    expect(summary.acknowledged).toBeGreaterThan(0);
    for (const cause of summary.alarms) alarms.add(cause);
  }
  expect(alarms).toEqual(new Set(['disk', 'storage quota']));
});

test.each([
  [145, 'volumes'],
  [192, 'orderly'],
  [20_246, 'volumes'],
  [21_386, 'volumes'],
  [30_602, 'hostile'],
  [301_169, 'busy'],
  [7_301_722, 'hostile'],
  [8_002_081, 'volumes'],
  [1_799_150_168_492, 'hostile'],
  [1_799_158_470_871, 'volumes'],
] as const)(
  'the regression seed %i passes on the simulated "%s" hosting platform',
  async (seed, platform) => {
    expect((await runRandomDeploys(seed, platform)).acknowledged).toBeGreaterThan(0);
  },
);

test("the cluster keeps the guarantees of `recover: 'auto'` under random losses", async () => {
  let recoveries = 0;
  for (let seed = 1; seed <= sized({ short: 6, full: 13 }); seed++)
    recoveries += await runRandomRecoveries(seed);
  expect(recoveries).toBeGreaterThan(5);
});

test.each([1, 2])('heavy writes survive power losses, with seed %i', runRandomWrites);

test('two simulations with the same seed are identical', async () => {
  const digest = async () => (await runRandomDeploys(10, 'hostile')).digest;
  expect(await digest()).toBe(await digest());
});

test('of two voters that are parted, only one takes over', () => runPartedPair(1));

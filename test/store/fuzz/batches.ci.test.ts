/**
 * No batch of store commands may stop a member, make replicas diverge, or cost far more than its
 * size.
 */

import { expect, it } from 'vitest';
import { releases as levels } from '../../../src/base/features.ts';
import { rulesByName } from '../../../src/primitives/native/rule-table.ts';
import { featuresBefore } from '../../compat/features.ts';
import { releases } from '../../compat/released.ts';
import { sized } from '../../soak/sized.ts';
import { fuzz, releasedBuild, releasedFeatures } from '../support/fuzz/harness.ts';

const seeds = (count: number): number[] => Array.from({ length: count }, (_, at) => at + 1);

it('two replicas stay identical under random batches of every command', () => {
  const succeeded = new Set<string>();
  for (const seed of seeds(9))
    for (const name of fuzz(seed, { entries: 400, amplifying: 0 }).keys()) succeeded.add(name);
  const commands = [...rulesByName.values()].filter(({ query }) => !query);
  expect([...succeeded].sort()).toEqual(commands.map(({ name }) => name).sort());
});

it('random batches run correctly on state written by releases 0.2 and 0.3', () => {
  for (const seed of seeds(2)) fuzz(seed, { entries: 400, amplifying: 0, upgradeAfter: 250 });
});

it('bounds the cost of batches that repeat a large call many times', () => {
  for (const seed of seeds(sized({ short: 1, full: 3 })))
    fuzz(seed, { entries: 80, amplifying: 0.3 });
});

it("control: run against release 0.3, the fuzzer finds that release's unbounded cost of applying a log entry", async (context) => {
  const options = { build: await releasedBuild(context), features: releasedFeatures };
  // Try many seeds: each new command changes what a seed generates, so no fixed seed is sure to
  // find the bug. A seed may also fail on a long text that release 0.3 stores whole and this build
  // clips.
  const failures: string[] = [];
  const unbounded = /the size of the results|the bytes written/;
  // A seed takes seconds, so seed 6, which currently finds the bug, goes first.
  for (const seed of new Set([6, ...seeds(20)])) {
    try {
      fuzz(seed, { ...options, entries: 80, amplifying: 0.3, released: true });
    } catch (error) {
      failures.push(String(error));
      if (unbounded.test(String(error))) break;
    }
  }
  expect(failures.join('\n')).toMatch(unbounded);
});

it('applies random log entries exactly as release 0.3 does while no newer cluster feature is active', async (context) => {
  const options = { build: await releasedBuild(context), features: releasedFeatures };
  for (const seed of seeds(sized({ short: 3, full: 6 })))
    fuzz(seed, { ...options, entries: 400, amplifying: 0, released: true });
});

// The first level is that of the second release, so a release's position is that of the next level.
it.for(releases.map((commit, at) => [commit, levels[at]!] as const).slice(3))(
  'applies random log entries exactly as %s does, until %s is active',
  async ([commit, next], context) => {
    const build = await releasedBuild(context, commit);
    for (const seed of seeds(sized({ short: 3, full: 20 })))
      fuzz(seed, { build, features: featuresBefore(next), entries: 400, amplifying: 0 });
  },
);

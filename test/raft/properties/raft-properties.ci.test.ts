/**
 * Property tests of a Raft group under random schedules. See `oracle.ts` for the invariants,
 * `plan.ts` for the generator, and `liveness.ts` for the liveness checks.
 *
 *     QUORATE_RUNS=5000 npx vitest run test/raft/properties       more runs of each profile
 *     QUORATE_SEED=7 npx vitest run test/raft/properties          other runs
 *     QUORATE_REPLAY='reads:1234' npx vitest run test/raft/properties    one run again
 */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { sized } from '../../soak/sized.ts';
import { planFrom, profiles } from './plan.ts';
import { planNamed, runOrExplain, shrink } from './replay.ts';
import { run } from './run.ts';
import { World } from './world.ts';

const runs = Number(process.env.QUORATE_RUNS ?? sized({ short: 40, full: 100 }));
/** A fixed seed, so that a failure can be attributed to a code change. */
const seed = Number(process.env.QUORATE_SEED ?? '1');
const replay = process.env.QUORATE_REPLAY;

/** Milliseconds that a run may take on a slow machine; most take ten. */
const runMsMax = 1000;

if (replay !== undefined) {
  it('repeats the run that QUORATE_REPLAY names', () => {
    runOrExplain(planNamed(replay));
  });
} else {
  it.each(profiles)(
    'Raft upholds its safety invariants under random schedules of the profile "%s"',
    async (profile) => {
      const seeds = fc.nat({ max: 2 ** 31 - 1 });
      const property = fc.property(seeds, (planSeed) => {
        runOrExplain(planFrom(profile, planSeed));
      });
      // Shrinking a seed is pointless, so stop at the first failure. `shrink` reduces its schedule.
      await fc.assert(property, { numRuns: runs, seed, endOnFailure: true });
    },
    60_000 + runs * runMsMax,
  );
}

/**
 * Runs that once exposed bugs: a vote sent before it was durable, a stored commit index below the
 * applied index, elections under leases, a snapshot that did not include its receiver, and a
 * candidate that never learned why it was ignored.
 */
const found = ['storage:2', 'mixed:1', 'storage:0', 'members:0', 'members:29', 'reads:4001002'];

it.each(found)(
  'Raft upholds its safety invariants under the schedule %s, which once exposed a bug',
  (name) => {
    runOrExplain(planNamed(name));
  },
);

it('the same test plan produces the same events when it is run twice', () => {
  for (const profile of profiles) {
    const traces = [1, 2].map(() => {
      const world = new World(planFrom(profile, 42), { trace: true });
      run(world.plan, world);
      return world.trace;
    });
    expect(traces[0]!.length).toBeGreaterThan(100);
    expect(traces[0]).toEqual(traces[1]);
  }
});

it('the random schedules include many elections, commits, membership changes, reads and snapshots', () => {
  const sums = { elections: 0, committed: 0, changes: 0, reads: 0 };
  let snapshots = 0;
  for (let planSeed = 0; planSeed < 15; planSeed++) {
    for (const profile of profiles) {
      const world = new World(planFrom(profile, planSeed));
      const figures = run(world.plan, world);
      snapshots += world.oracle.installed;
      for (const name of ['elections', 'committed', 'changes', 'reads'] as const) {
        sums[name] += figures[name];
      }
    }
  }
  expect(sums.elections).toBeGreaterThan(150);
  expect(sums.committed).toBeGreaterThan(500);
  expect(sums.changes).toBeGreaterThan(25);
  expect(sums.reads).toBeGreaterThan(50);
  expect(snapshots).toBeGreaterThan(15);
});

it('shrinks a failing schedule to the relevant steps', () => {
  // A plan whose settings the core rejects, whatever the steps.
  const plan = planFrom('mixed', 3);
  const broken = { ...plan, group: { ...plan.group, voters: 3, electionTicks: 0 } };
  expect(() => run(broken)).toThrow();
  expect(shrink(broken)).toEqual([]);
});

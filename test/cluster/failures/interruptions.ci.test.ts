/** Interruptions and pauses cost no healthy voter its vote, and delay no replacement of a dead one. */
import { expect, test } from 'vitest';
import { sized } from '../../soak/sized.ts';
import { ClusterWorld } from '../rigs/cluster-world.ts';
import { coordinatorOf, interrupt, runRandomInterruptions } from '../rigs/random-interruptions.ts';
import { established } from '../rigs/steps.ts';

const seeds = Array.from({ length: sized({ short: 10, full: 200 }) }, (_, at) => at + 1);

test.each(seeds)('three voters survive interruptions, pauses and a crash, with seed %i', (seed) =>
  runRandomInterruptions(seed),
);

async function settled() {
  const cluster = new ClusterWorld();
  const replicas = await established(cluster, 3);
  await cluster.pass(10_000);
  const leader = coordinatorOf(cluster)!;
  const hasTakenVote = () => cluster.lines.some((line) => line.includes('took the vote'));
  return { cluster, leader, follower: replicas.find((each) => each !== leader)!, hasTakenVote };
}

test.each([
  ['leader', 'kept', 1_400],
  ['follower', 'kept', 1_400],
  ['leader', 'lost', 5_600],
  ['follower', 'lost', 3_400],
] as const)('a dead %s (power %s) loses its vote within %i ms', async (role, power, limitMs) => {
  const { cluster, hasTakenVote, ...replicas } = await settled();
  cluster.kill(replicas[role], power);
  const diedMs = cluster.world.nowMs;
  await cluster.until(hasTakenVote);
  expect(cluster.world.nowMs - diedMs).toBeLessThan(limitMs);
});

test('a leader that keeps pausing still replaces a dead voter', async () => {
  const { cluster, leader, follower, hasTakenVote } = await settled();
  cluster.kill(follower, 'lost');
  for (let pauses = 0; pauses < 10; pauses++) {
    await interrupt(cluster, [leader], 'pause', 600);
    await cluster.pass(400);
  }
  expect(hasTakenVote()).toBe(true);
});

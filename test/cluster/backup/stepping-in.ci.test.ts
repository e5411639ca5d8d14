/** A follower uploads for `flush()` while the coordinator cannot reach the bucket. */
import { expect, test } from 'vitest';
import type { Manager } from '../../../src/cluster/member/manager.ts';
import { ClusterWorld } from '../rigs/cluster-world.ts';
import { add, one } from '../rigs/steps.ts';

test.each([
  ['added', undefined, ['new']],
  ['rotated', 'old', ['new', 'old']],
])('it uses a key that was %s after it started', async (_, before, after) => {
  const cluster = new ClusterWorld();
  const old = await one(cluster, { cluster: { encryptionKey: before } });
  await add(cluster, old);
  await cluster.run(old.store!.flush(() => {}));
  const replicas = await cluster.scaleUp(2, { cluster: { encryptionKey: after } });
  await cluster.run(cluster.stop(old));
  await cluster.pass(5_000);
  const coordinator = replicas.find(({ member }) => (member!.manager as Manager).member.leads)!;
  const follower = replicas.find((each) => each !== coordinator)!;
  cluster.bucket.cutOff.add(coordinator.name);
  await add(cluster, follower);
  // Too short for the follower to become the coordinator.
  await cluster.run(follower.store!.flush(() => {}, { timeoutMs: 1_800 }));
  for (const replica of replicas) cluster.kill(replica);
  await cluster.run(cluster.restore({ keys: ['new'] }));
  expect(await add(cluster, await one(cluster, { cluster: { encryptionKey: 'new' } }))).toBe(3);
});

/** A bucket whose conditional writes are not atomic lets a second founder replace the record. */
import { expect, test } from 'vitest';
import { encodeJson } from '../../../src/base/json-bytes.ts';
import { firstRecord, recordKey } from '../../../src/cluster/record/record.ts';
import { ClusterWorld } from '../rigs/cluster-world.ts';
import { add, established, one } from '../rigs/steps.ts';

const rival = encodeJson({ ...firstRecord('rival', 99, 'rival'), format: 1, serial: 1 });

/** Returns a function that puts the record back. */
function takeRecord({ bucket: { memory } }: ClusterWorld): () => unknown {
  const own = memory.objects.get(recordKey)!;
  memory.objects.set(recordKey, { bytes: rival, version: 'rival' });
  return () => memory.objects.set(recordKey, own);
}

test.each([1_000, 59_000])('after %i ms, every member stops and keeps its data', async (ageMs) => {
  const cluster = new ClusterWorld();
  const replicas = await established(cluster, 3);
  await add(cluster, replicas[0]!);
  await cluster.pass(ageMs - Math.min(ageMs, cluster.world.nowMs));
  const putBack = takeRecord(cluster);
  await cluster.until(() => replicas.every(({ error }) => error !== undefined), 6_000);
  for (const replica of replicas) {
    expect(replica.error).toMatchObject({
      code: 'wrong-cluster',
      message: expect.stringContaining('Its data was kept'),
    });
    await cluster.run(cluster.stop(replica));
  }
  const restarted = cluster.start({}, replicas[0]);
  await expect(cluster.run(restarted.opened)).rejects.toMatchObject({ code: 'wrong-cluster' });
  cluster.kill(restarted);
  putBack();
  const again = replicas.map((replica) => cluster.start({}, replica));
  await cluster.run(Promise.all(again.map(({ opened }) => opened)));
  expect(await add(cluster, again[0]!)).toBe(2);
  expect(cluster.record!.restores).toBe(0);
});

test('an older store goes on serving, also on a member that has just joined', async () => {
  const cluster = new ClusterWorld();
  const founder = await one(cluster);
  await cluster.pass(61_000);
  const joined = await one(cluster);
  takeRecord(cluster);
  await cluster.pass(12_000);
  expect([await add(cluster, founder), await add(cluster, joined)]).toEqual([1, 2]);
});

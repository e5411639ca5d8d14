/** The check at startup that a bucket enforces conditional writes. */
import { expect, test } from 'vitest';
import { BucketAccess } from '../../../src/cluster/record/bucket-access.ts';
import type { Bucket } from '../../../src/ports/bucket.ts';
import { ClusterWorld } from '../rigs/cluster-world.ts';

type Swap = Bucket['swap'];

function setUp(wrap: (swap: Swap, cluster: ClusterWorld) => Swap = (swap) => swap) {
  const cluster = new ClusterWorld();
  const access = new Promise<BucketAccess>((resolve) =>
    cluster.world.node('a').run((ports) => {
      const own = cluster.bucket.of('a', ports.clock);
      const bucket = { ...own, swap: wrap(own.swap, cluster) };
      resolve(new BucketAccess({ bucket, location: 'BUCKET' }, ports));
    }),
  );
  const probe = () => cluster.run(access.then((each) => each.probe()));
  const race = () => cluster.run(access.then((each) => each.race()));
  return { cluster, probe, race, objects: cluster.bucket.memory.objects };
}

test('passes in a store that takes one write a second to a key, and leaves nothing', async () => {
  let writtenMs = -Infinity;
  const { probe, race, objects } = setUp((swap, { world }) => async (...request) => {
    if (world.nowMs - writtenMs < 1_000) throw new Error('slow down');
    writtenMs = world.nowMs;
    return swap(...request);
  });
  await probe();
  await race();
  expect(objects.size).toBe(0);
});

test.each([1, 2, 3, 4, 5])('passes if the response to request %i is lost', async (lost) => {
  const { cluster, probe, objects } = setUp();
  let requests = 0;
  cluster.bucket.onRequest = () => (++requests === lost ? 'lost' : undefined);
  await probe();
  expect(objects.size).toBe(0);
});

test('deletes what an attempt during an outage has left', async () => {
  const { cluster, probe, objects } = setUp();
  cluster.bucket.onRequest = () => void cluster.bucket.cutOff.add('*');
  await expect(probe()).rejects.toMatchObject({ code: 'bucket-failed' });
  expect(objects.size).toBe(1);
  cluster.bucket.onRequest = undefined;
  cluster.bucket.cutOff.clear();
  await probe();
  expect(objects.size).toBe(0);
});

test('rejects a store that ignores If-Match', async () => {
  const { probe, objects } = setUp((swap, { bucket }) => (key, bytes, expected) => {
    return swap(key, bytes, expected && bucket.memory.objects.get(key)?.version);
  });
  await expect(probe()).rejects.toMatchObject({ code: 'bucket-rejected' });
  expect(objects.size).toBe(0);
});

test.each(['create', 'replace'])('a race finds a store that can %s in two steps', async (racy) => {
  const { probe, race, objects } = setUp((swap, cluster) => async (key, bytes, expected) => {
    const { memory } = cluster.bucket;
    if ((expected === undefined) !== (racy === 'create')) return swap(key, bytes, expected);
    if (memory.objects.get(key)?.version !== expected) return undefined;
    await cluster.sleep(10);
    return memory.swap(key, bytes, memory.objects.get(key)?.version);
  });
  await probe();
  await expect(race()).rejects.toMatchObject({ code: 'bucket-rejected' });
  expect(objects.size).toBe(0);
});

test.each([1, 2, 5, 6])('a race passes if the response to request %i is lost', async (lost) => {
  const { cluster, race, objects } = setUp();
  let requests = 0;
  cluster.bucket.onRequest = () => (++requests === lost ? 'lost' : undefined);
  await race();
  expect(objects.size).toBe(0);
});

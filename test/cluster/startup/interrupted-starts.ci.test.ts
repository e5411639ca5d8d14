/** Replicas that crash or are stopped before they have become ready. */
import { expect, test } from 'vitest';
import { recordKey } from '../../../src/cluster/record/record.ts';
import { openManagedMember } from '../../../src/cluster/replica/open-replica.ts';
import { machine } from '../../../src/machine/definition.ts';
import { ClusterWorld, secret, tuning } from '../rigs/cluster-world.ts';

const warnings = ({ lines }: ClusterWorld) => lines.filter((line) => !line.startsWith('info'));
const keepDirectory = expect.stringMatching(/^warn r1: closing without having left .* Keep /);

/** Makes uploads hang until the returned function is called. The record can still be changed. */
function hangUploads({ bucket: { memory } }: ClusterWorld): () => void {
  memory.put = () => new Promise(() => {});
  return () => void Reflect.deleteProperty(memory, 'put');
}

test('a replica that crashed before the first backup serves after a restart only once it has made one', async () => {
  const cluster = new ClusterWorld();
  const resumeUploads = hangUploads(cluster);
  const first = cluster.start();
  await cluster.pass(1_000);
  cluster.kill(first);
  cluster.bucket.cutOff.add('*');
  const again = cluster.start({}, first);
  await cluster.pass(5_000);
  expect(again.store).toBeUndefined();
  resumeUploads();
  cluster.bucket.cutOff.clear();
  await cluster.run(again.opened);

  // Now that a backup exists, a restart needs no bucket.
  cluster.kill(again);
  cluster.bucket.cutOff.add('*');
  await cluster.run(cluster.start({}, again).opened);
});

test("a replica still waits for the first backup after it has recreated the bucket's record", async () => {
  const cluster = new ClusterWorld();
  hangUploads(cluster);
  let replica = cluster.start();
  for (const _ of ['recreates the record', 'restarts']) {
    await cluster.pass(1_000);
    cluster.kill(replica);
    cluster.bucket.memory.objects.delete(recordKey);
    replica = cluster.start({}, replica);
  }
  await cluster.pass(3_000);
  expect(replica.store).toBeUndefined();
});

test('a second member from openMember() waits for the first backup, which is made even if the first member never calls ready()', async () => {
  const cluster = new ClusterWorld();
  const resumeUploads = hangUploads(cluster);
  const counter = machine({ state: { count: 0 }, commands: { add: (state) => ++state.count } });
  const open = async (name: string) => {
    const { ports } = cluster.world.node(name);
    const options = { dataDir: '', secret, cluster: cluster.clusterOf(name, ports) };
    const member = await openManagedMember(ports, options, tuning);
    await member.group('counter', counter);
    return member;
  };
  await cluster.run(open('a'));
  let isReady = false;
  const second = open('b').then(async (member) => {
    await member.ready();
    isReady = true;
  });
  await cluster.pass(3_000);
  expect(isReady).toBe(false);
  resumeUploads();
  await cluster.run(second);
  expect(await cluster.run(cluster.restore({ force: true }))).toHaveProperty('backupTimeMs');
});

test('no other replica serves if the first one stalls before the first backup', async () => {
  const cluster = new ClusterWorld();
  hangUploads(cluster);
  const first = cluster.start();
  await cluster.pass(1_000);
  const others = [cluster.start(), cluster.start()];
  await cluster.pass(3_000);
  first.node.pause();
  await cluster.pass(10_000);
  expect(others.map(({ store }) => store)).toEqual([undefined, undefined]);
});

test("a replica with the role 'client' waits for the first backup too", async () => {
  const cluster = new ClusterWorld();
  const resumeUploads = hangUploads(cluster);
  const first = cluster.start();
  const client = cluster.start({ cluster: { role: 'client' } });
  await cluster.pass(3_000);
  expect(client.store).toBeUndefined();
  resumeUploads();
  await cluster.run(Promise.all([first.opened, client.opened]));
});

test.each([0, 1, 5])(
  'a voter that is stopped %d ms into its restart warns that its directory is still needed',
  async (afterMs) => {
    const cluster = new ClusterWorld();
    const [first] = await cluster.scaleUp(1);
    cluster.kill(first!);
    const again = cluster.start({}, first);
    await cluster.pass(afterMs);
    await cluster.run(cluster.stop(again));
    expect(warnings(cluster)).toEqual([keepDirectory]);
  },
);

test('a replica that crashed right after it started the cluster warns that its directory is needed, before it has read the record', async () => {
  const cluster = new ClusterWorld();
  const first = cluster.start();
  await cluster.until(() => cluster.record?.state === 'running');
  cluster.kill(first, 'lost');
  const again = cluster.start({}, first);
  await cluster.pass(0);
  await cluster.run(cluster.stop(again));
  expect(warnings(cluster)).toEqual([keepDirectory]);
});

test('a replica that is stopped before it learns whether it has started the cluster warns that its directory is needed', async () => {
  const cluster = new ClusterWorld();
  const first = cluster.start();
  cluster.bucket.onRequest = (_, method, key) => {
    if (method !== 'swap' || key !== recordKey || cluster.record === undefined) return undefined;
    cluster.bucket.cutOff.add('*');
    return 'lost';
  };
  await cluster.until(() => cluster.record?.state === 'running');
  await cluster.run(cluster.stop(first));
  expect(warnings(cluster).at(-1)).toEqual(keepDirectory);
});

test('a replica that is stopped while it waits for the cluster logs no warning about its empty directory', async () => {
  const cluster = new ClusterWorld();
  cluster.kill((await cluster.scaleUp(1))[0]!);
  const waiting = cluster.start();
  await cluster.pass(500);
  await cluster.run(cluster.stop(waiting));
  expect(warnings(cluster)).toEqual([]);
});

test('the first replica does not connect to itself', async () => {
  const cluster = new ClusterWorld();
  await cluster.scaleUp(1);
  await cluster.pass(1_000);
  expect(cluster.lines.filter((line) => line.includes('rejected'))).toEqual([]);
});

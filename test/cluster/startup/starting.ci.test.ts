/** Clusters with DNS alone, adopting `cluster`, members without a store, and invalid options. */
import { describe, expect, test } from 'vitest';
import { requestBootstrap } from '../../../src/cluster/replica/directory.ts';
import { openManagedMember } from '../../../src/cluster/replica/open-replica.ts';
import { machine } from '../../../src/machine/definition.ts';
import {
  ClusterWorld,
  type Replica,
  type ReplicaOptions,
  secret,
  tuning,
} from '../rigs/cluster-world.ts';

const add = (cluster: ClusterWorld, { store }: Replica) => cluster.run(store!.counter('n').add());
const allReady = (cluster: ClusterWorld) =>
  cluster.run(Promise.all(cluster.running.map(({ opened }) => opened)));

test('with both a bucket and DNS, a deploy needs no bootstrap and tolerates stale DNS', async () => {
  const cluster = new ClusterWorld();
  const options = { cluster: { dns: 'web' } };
  const old = await cluster.scaleUp(2, options);
  cluster.dns = () => old.map(({ node }) => node.ip);
  for (const replica of old) {
    await add(cluster, replica);
    await cluster.scaleUp(1, options);
    await cluster.run(cluster.stop(replica));
  }
  const [last] = await cluster.scaleUp(1, options);
  expect(await add(cluster, last!)).toBe(3);
});

describe('with DNS discovery and no bucket', () => {
  async function bootstrapped(): Promise<ClusterWorld> {
    const cluster = new ClusterWorld(1, { hasBucket: false });
    const replicas = [cluster.start(), cluster.start(), cluster.start()];
    await cluster.pass(8_000);
    expect(replicas.filter(({ store }) => store !== undefined)).toEqual([]);
    expect(cluster.lines.join('\n')).toMatch(
      /warn r2: no cluster responds at web .* quorate bootstrap/,
    );
    await cluster.run(requestBootstrap(replicas[1]!.ports!));
    await allReady(cluster);
    return cluster;
  }

  test('replicas wait for a bootstrap request, which works only once and is ignored if a cluster exists', async () => {
    const cluster = await bootstrapped();
    const [first] = cluster.running as [Replica];
    await expect(cluster.run(requestBootstrap(first.ports!))).rejects.toMatchObject({
      code: 'file-exists',
    });
    await add(cluster, first);
    const node = cluster.world.node('r4');
    await cluster.run(requestBootstrap(node.ports));
    const [fourth] = await cluster.scaleUp(1);
    expect(await add(cluster, fourth!)).toBe(2);
    expect(node.volume.files()).not.toContain('cluster/bootstrap');
  });

  test('members missing from DNS are not removed, and a crashed voter stays a voter', async () => {
    const cluster = await bootstrapped();
    cluster.dns = () => [];
    cluster.kill(cluster.running[0]!);
    await cluster.pass(8_000);
    const { roles, failuresTolerated, backupAgeMs } = await cluster.status();
    expect(roles.map(({ role }) => role)).toEqual(['voter', 'voter', 'voter']);
    expect([failuresTolerated, backupAgeMs]).toEqual([0, undefined]);
  });

  test('all replicas can stop together and restart at new addresses with their data', async () => {
    const cluster = await bootstrapped();
    const old = cluster.running;
    await add(cluster, old[0]!);
    await cluster.run(Promise.all(old.map((replica) => cluster.stop(replica))), 5_000);
    for (const replica of old) {
      replica.node.readdress();
      cluster.start({}, replica);
    }
    await allReady(cluster);
    expect(await add(cluster, cluster.running[2]!)).toBe(2);
  });
});

test('a cluster with fixed peers switches to the `cluster` option in a rolling deploy', async () => {
  const cluster = new ClusterWorld();
  const peers = ['r1', 'r2', 'r3'].map((name) => ({ name, address: `${name}:7000` }));
  const fixed = peers.map(({ name }) => cluster.start({ name, peers, cluster: undefined }));
  await allReady(cluster);
  let count = 0;
  for (const old of fixed) {
    await cluster.run(cluster.stop(old));
    const adopted = cluster.start({ cluster: {} }, old);
    await cluster.run(adopted.opened);
    expect(await add(cluster, adopted)).toBe(++count);
  }
  for (const old of cluster.running) {
    await cluster.scaleUp(1);
    await cluster.run(cluster.stop(old));
  }
  expect(await cluster.roles()).toBe('3+0+0');
  expect(await add(cluster, cluster.running[0]!)).toBe(4);

  // Adding a member without `cluster` turns role management off, so the switch can be rolled back.
  const join = [cluster.voters[0]!.member!.advertise];
  const [plain] = await cluster.scaleUp(1, {
    name: 'plain',
    join,
    listen: '0.0.0.0:7000',
    cluster: undefined,
  });
  await cluster.until(() => plain!.member!.members().every(({ role }) => role === 'voter'));
  expect(await cluster.run(cluster.running[0]!.member!.clusterStatus())).toBeUndefined();
});

test('typed state machines survive a deploy, the crash of one of two members, and scaling to zero', async () => {
  const cluster = new ClusterWorld();
  const counter = machine({
    state: { count: 0 },
    commands: { add: (state) => ++state.count },
  });
  const start = async (name: string) => {
    const node = cluster.world.node(name);
    const options = { dataDir: '', secret, cluster: cluster.clusterOf(name, node.ports) };
    const member = await cluster.run(openManagedMember(node.ports, options, tuning));
    const group = await cluster.run(member.group('counter', counter));
    await cluster.run(member.ready());
    return { node, member, add: () => cluster.run(group.commands.add()) };
  };
  const a = await start('a');
  expect(await a.add()).toBe(1);
  const b = await start('b');
  await cluster.run(a.member.close());
  expect(await a.member.closed).toBeNull();
  const c = await start('c');
  expect(await c.add()).toBe(2);
  b.node.crash();
  await cluster.until(() => c.member.members().length === 1);
  expect(await c.add()).toBe(3);
  await cluster.run(c.member.close());
  expect(await (await start('d')).add()).toBe(4);
});

test.each<[ReplicaOptions, string, RegExp]>([
  [{ cluster: { bucket: undefined } }, 'invalid-config', /needs a `bucket` or `dns`/],
  [{ cluster: { voters: 2.5 } }, 'invalid-config', /cluster.voters is 2.5/],
  [{ cluster: { standbys: -1 } }, 'invalid-config', /cluster.standbys is -1/],
  [{ cluster: { failAfterMs: 0 } }, 'invalid-config', /cluster.failAfterMs is 0/],
  [{ cluster: { encryptionKey: ['key', ''] } }, 'invalid-config', /^[^']*non-empty text/],
  [{ cluster: { zones: 'a' } as never }, 'invalid-config', /did you mean `zone`/],
  [{ cluster: { dns: 'http://web' } }, 'invalid-config', /invalid address/],
  [{ secret: '' }, 'invalid-config', /it is empty/],
  [{ secret: undefined as never }, 'insecure-listener', /needs the same `secret`/],
])('rejects the options %j', async (options, code, message) => {
  const cluster = new ClusterWorld();
  const error = await cluster.run(cluster.start(options).opened).catch((thrown) => thrown);
  expect(error).toMatchObject({ code, message: expect.stringMatching(message) });
});

test('a replica with the wrong secret is rejected, and one whose signal aborts stops waiting to start', async () => {
  const cluster = new ClusterWorld();
  const [first] = await cluster.scaleUp(1);
  const wrong = cluster.start({ secret: 'other' });
  await expect(cluster.run(wrong.opened)).rejects.toMatchObject({ code: 'wrong-secret' });
  cluster.kill(first!);
  const waiting = cluster.start();
  await cluster.pass(1_000);
  waiting.abort.abort();
  await expect(cluster.run(waiting.opened, 100)).rejects.toMatchObject({ code: 'aborted' });
});

/** Closing at awkward moments: while a cluster adopts `cluster`, an upload hangs, or the member fails. */
import { expect, test, vi } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { Objects } from '../../../src/member/archive/objects.ts';
import { healthyDisk } from '../../../src/sim/disk-faults.ts';
import { ClusterWorld, type Replica } from '../rigs/cluster-world.ts';
import { ledger, MachineFleet } from '../rigs/machine-fleet.ts';

const add = (cluster: ClusterWorld, { store }: Replica) =>
  cluster.run(store!.counter('n').add(1, { timeoutMs: 10_000 }));

/** Starts three members with fixed peers, and restarts `count` of them with `cluster`. */
async function adopt(cluster: ClusterWorld, count: number): Promise<void> {
  const peers = ['r1', 'r2', 'r3'].map((name) => ({ name, address: `${name}:7000` }));
  const fixed = peers.map(({ name }) => cluster.start({ name, peers, cluster: undefined }));
  await cluster.run(Promise.all(fixed.map(({ opened }) => opened)));
  await add(cluster, fixed[0]!);
  for (const old of fixed.slice(0, count)) {
    await cluster.run(cluster.stop(old));
    await cluster.run(cluster.start({ cluster: {} }, old).opened);
  }
}

const stopAll = (cluster: ClusterWorld) =>
  cluster.run(Promise.all(cluster.running.map((each) => cluster.stop(each))));

test.each([1, 2, 3])(
  'members that all close right after adopting `cluster` seal the backup (seed %i)',
  async (seed) => {
    const cluster = new ClusterWorld(seed);
    await adopt(cluster, 3);
    await stopAll(cluster);
    expect(cluster.record?.state).toBe('sealed');
    expect(await add(cluster, (await cluster.scaleUp(1))[0]!)).toBe(2);
  },
);

test('a member that closes while another runs without `cluster` soon warns that its directory is needed', async () => {
  const cluster = new ClusterWorld();
  await adopt(cluster, 2);
  const sinceMs = cluster.world.nowMs;
  await cluster.run(cluster.stop(cluster.running.find(({ name }) => name === 'r1')!));
  expect(cluster.world.nowMs - sinceMs).toBeLessThan(2_000);
  expect(cluster.lines).toContainEqual(
    expect.stringMatching(/^warn r1: closing .*`cluster`. Keep/),
  );
});

/** Starts a replica, and writes until an upload of at least 3 MiB hangs. */
async function hangLargeUploads(cluster: ClusterWorld, count: number): Promise<Replica> {
  const [last] = await cluster.scaleUp(1);
  const { memory } = cluster.bucket;
  const swap = memory.swap.bind(memory);
  let hung = 0;
  memory.swap = (key, bytes, expected) =>
    bytes.length >= 3 * 2 ** 20 && hung++ < count
      ? new Promise(() => {})
      : swap(key, bytes, expected);
  const value = 'x'.repeat(100_000);
  for (let key = 0; key < 40; key++) await cluster.run(last!.store!.put(`k${key}`, value));
  await cluster.until(() => hung > 0);
  return last!;
}

test('the last member seals the backup even if one large upload hangs', async () => {
  const cluster = new ClusterWorld();
  await cluster.run(cluster.stop(await hangLargeUploads(cluster, 1)));
  expect(cluster.record!.state).toBe('sealed');
});

test('the last member gives up after leaveTimeoutMs if every large upload hangs', async () => {
  const cluster = new ClusterWorld();
  const last = await hangLargeUploads(cluster, Infinity);
  const sinceMs = cluster.world.nowMs;
  await cluster.run(cluster.stop(last));
  expect(cluster.world.nowMs - sinceMs).toBeLessThan(20_200);
  expect(cluster.lines).toContainEqual(expect.stringMatching(/^error r1: could not seal/));
});

test('on a slow connection, only the first large upload is cut short', async () => {
  const cluster = new ClusterWorld();
  const { ports } = cluster.world.node('host');
  const bucket = cluster.bucket.of('host', ports.clock);
  const put = vi.spyOn(bucket, 'put').mockImplementation(() => cluster.sleep(14_000));
  const objects = new Objects({ bucket, id: 'slow', keys: [], ports });
  for (const key of ['first', 'second'])
    await cluster.run(objects.scope().objects.put(key, new Uint8Array(2 ** 21)));
  expect(put.mock.calls.map(([key]) => key.split('/').at(-1))).toEqual([
    'first',
    'first',
    'second',
  ]);
});

test.each([
  ['disk-failed', 'before'],
  ['disk-failed', 'during'],
  ['member-failed', 'before'],
  ['member-failed', 'during'],
] as const)(
  'a voter that fails with %s right %s its close says why, and that its directory is needed',
  async (code, when) => {
    const cluster = new ClusterWorld();
    const [victim, ...others] = await cluster.scaleUp(3);
    const member = victim!.member!;
    // Nobody can remove it meanwhile.
    for (const { node } of others) node.pause();
    const fail = () => member.stop(new QuorateError(code, 'simulated'));
    if (when === 'before') fail();
    const stopping = cluster.stop(victim!);
    if (when === 'during') {
      await cluster.until(() => member.manager!.isLeaving);
      fail();
    }
    await cluster.run(stopping);
    const warning = new RegExp(`^warn ${victim!.name}: closing without .*: simulated\\. Keep `);
    expect(cluster.lines.filter((line) => warning.test(line))).toHaveLength(1);
  },
);

const failingSyncs = { ...healthyDisk, syncErrorChance: 1 };
const adviceOf = (cluster: ClusterWorld, name: string) =>
  cluster.lines.filter((line) =>
    new RegExp(`^\\w+ ${name}: (closing without|could not seal)`).test(line),
  );

test('members of machines whose disks fail while they close each say to keep the directory', async () => {
  const fleet = new MachineFleet();
  const { cluster, apps } = fleet;
  await fleet.play(async () => {
    for (let left = 3; left > 0; left--) await fleet.add({ l: ledger() });
  });
  await cluster.pass(2_000);
  for (const { node } of apps) node.volume.faults = failingSyncs;
  await cluster.run(Promise.all(apps.map(({ member }) => member.close())), 120_000);
  for (const { node } of apps)
    expect(adviceOf(cluster, node.name)).toEqual([expect.stringMatching(/^warn .*sync.* Keep /)]);
});

test('a disk that fails during a close, and then hangs, is still reported', async () => {
  const cluster = new ClusterWorld();
  const replicas = await cluster.scaleUp(3);
  const victim = replicas[0]!;
  for (const { node } of replicas) node.volume.faults = failingSyncs;
  victim.member!.manager!.onStop(() => victim.node.volume.hang());
  await cluster.run(victim.store!.close(), 120_000);
  expect(adviceOf(cluster, victim.name)).toEqual([expect.stringMatching(/^warn .*sync.* Keep /)]);
});

test('a sole voter that fails before it can seal says to start the next replica on its directory', async () => {
  const cluster = new ClusterWorld();
  const [only] = await cluster.scaleUp(1);
  const closing = only!.store!.close();
  only!.member!.stop(new QuorateError('disk-failed', 'simulated'));
  await cluster.run(closing);
  expect(adviceOf(cluster, only!.name)).toEqual([
    expect.stringMatching(/could not seal the backup: simulated.* start the next replica with it/),
  ]);
});

test('a failure that does not prevent the seal is logged without advice', async () => {
  const cluster = new ClusterWorld();
  const [only] = await cluster.scaleUp(1);
  const member = only!.member!;
  member.farewells.add(() => void member.stop(new QuorateError('disk-failed', 'simulated')));
  await cluster.run(only!.store!.close());
  expect(cluster.record?.state).toBe('sealed');
  expect(cluster.lines).toContainEqual(expect.stringMatching(/^error .*has stopped: simulated/));
  expect(adviceOf(cluster, only!.name)).toEqual([]);
});

test.each(['wrong-cluster', 'wrong-incarnation', 'duplicate-member', 'wrong-machine'] as const)(
  'a close after %s logs the error, and does not say to keep the rejected directory',
  async (code) => {
    const cluster = new ClusterWorld();
    const [victim] = await cluster.scaleUp(3);
    victim!.member!.stop(new QuorateError(code, 'simulated'));
    await cluster.run(victim!.store!.close());
    expect(cluster.lines).toContainEqual(expect.stringMatching(/^error .*has stopped: simulated/));
    expect(adviceOf(cluster, victim!.name)).toEqual([]);
  },
);

test.each([true, false])(
  'a store without `cluster` logs a failure during its close: %s',
  async (fails) => {
    const cluster = new ClusterWorld();
    const [only] = await cluster.scaleUp(1, { cluster: undefined, name: 'r1' });
    const member = only!.member!;
    const closing = only!.store!.close();
    if (fails) member.stop(new QuorateError('disk-failed', 'simulated'));
    await cluster.run(closing);
    expect(cluster.lines.filter((line) => line.startsWith('error'))).toEqual(
      fails ? [expect.stringContaining('failed while the store was closing')] : [],
    );
  },
);

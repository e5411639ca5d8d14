/** A member whose own disk is full becomes a client if others have room, and rejoins later. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { Manager } from '../../../src/cluster/member/manager.ts';
import { ReplicaDirectory, requestBootstrap } from '../../../src/cluster/replica/directory.ts';
import { SYSTEM_GROUP } from '../../../src/engine/ids.ts';
import { ClusterWorld, type Replica } from '../rigs/cluster-world.ts';
import { add, one } from '../rigs/steps.ts';

const MIB = 2 ** 20;

function resize({ node }: Replica, capacityBytes: number): void {
  node.volume.capacityBytes = capacityBytes;
}

const leads = ({ member }: Replica) => member!.engine.replica(SYSTEM_GROUP)!.role === 'leader';
const put = (cluster: ClusterWorld, { store }: Replica) =>
  cluster.run(
    store!.put('k', 'v').then(
      () => 'ok',
      ({ code }) => code,
    ),
  );

async function writeMebibyte({ store }: Replica): Promise<void> {
  for (let at = 0; at < 64; at++) await store!.put(`big/${at}`, 'x'.repeat(16_384));
}

/** A burst must arrive before the next measurement, which would reject it. */
function seemsRoomy({ ports }: Replica) {
  const roomy = { freeBytes: 1024 * MIB, totalBytes: 1024 * MIB };
  const measuring = vi.spyOn(ports!.disk, 'space');
  return measuring.mockImplementation((answer) => void ports!.clock.after(1, () => answer(roomy)));
}

async function started(size: number, hasBucket = true) {
  const cluster = new ClusterWorld(1, { hasBucket });
  const options = hasBucket ? ({ cluster: { recover: 'auto' } } as const) : {};
  const first = cluster.start(options);
  await cluster.pass(100);
  if (!hasBucket) await cluster.run(requestBootstrap(first.ports!));
  await cluster.run(first.opened);
  const all = [first, ...(await cluster.scaleUp(size - 1, options))];
  await add(cluster, first);
  return { cluster, all };
}

async function untilWritable(cluster: ClusterWorld, replica: Replica): Promise<void> {
  for (let left = 30; left > 0 && (await put(cluster, replica)) !== 'ok'; left--)
    await cluster.pass(500);
  expect(await put(cluster, replica)).toBe('ok');
}

test.each([
  ['follower', 3, 'a bucket'],
  ['leader', 3, 'a bucket'],
  ['leader', 2, 'a bucket'],
  ['leader', 3, 'DNS'],
])('a full %s of %i with %s becomes a client, and rejoins', async (role, size, mode) => {
  const { cluster, all } = await started(size, mode !== 'DNS');
  const full = all.find((each) => leads(each) === (role === 'leader'))!;
  resize(full, 4096);
  await cluster.until(() => full.member === undefined, 6_000);
  await untilWritable(cluster, full);
  await cluster.pass(12_000);
  expect(await cluster.roles()).toBe(`${size - 1}+0+1`);
  resize(full, 1024 * MIB);
  await cluster.until(() => cluster.voters.length === size, 5_000);
  expect([await add(cluster, full), full.error]).toEqual([2, undefined]);
});

test.each([
  ['follower', 3],
  ['leader', 3],
  ['follower', 2],
  ['leader', 2],
])('a %s of %i whose log has no room for another entry is removed too', async (role, size) => {
  const { cluster, all } = await started(size);
  const full = all.find((each) => leads(each) === (role === 'leader'))!;
  resize(full, 4096);
  const measuring = seemsRoomy(full);
  void Promise.allSettled([writeMebibyte(full)]);
  await cluster.until(() => full.member!.engine.log.space === 'full', 1_000);
  measuring.mockRestore();
  await cluster.until(() => full.member === undefined, 20_000);
  await untilWritable(cluster, full);
  expect(await add(cluster, full)).toBe(2);
});

test.each([1, 3])('%i equal disks fill together, and every member stays', async (size) => {
  const { cluster, all } = await started(size);
  const members = all.map(({ member }) => member!.id);
  for (const replica of all) resize(replica, 24 * MIB);
  for (const replica of all) {
    resize(replica, 4096);
    await cluster.pass(4_000);
    expect([await cluster.roles(), await put(cluster, replica)]).toEqual([
      `${size}+0+0`,
      'no-space',
    ]);
  }
  for (const replica of all) resize(replica, 1024 * MIB);
  await untilWritable(cluster, all[0]!);
  expect(all.map(({ member }) => member!.id)).toEqual(members);
});

test('a coordinator that uses its reserve can still give its vote away', async () => {
  const { cluster, all } = await started(2);
  const full = all.find(leads)!;
  vi.spyOn(full.member!.engine.log, 'space', 'get').mockReturnValue('reserve');
  await cluster.until(() => full.member === undefined, 6_000);
  await untilWritable(cluster, full);
});

test('a replica with a larger disk relieves the only member', async () => {
  const { cluster, all } = await started(1);
  resize(all[0]!, 4096);
  await cluster.pass(3_000);
  await one(cluster, all[0]!.options);
  await untilWritable(cluster, all[0]!);
  expect([await cluster.roles(), await add(cluster, all[0]!)]).toEqual(['1+0+1', 2]);
});

test('two new replicas get the data of a member without room for a snapshot', async () => {
  const { cluster, all } = await started(1);
  const full = all[0]!;
  resize(full, 200 * MIB);
  await cluster.until(() => full.member!.engine.log.savesSpace);
  for (let round = 0; round < 5; round++)
    await cluster.run(full.store!.flush(() => writeMebibyte(full)));
  resize(full, full.node.volume.usedBytes + MIB / 2);
  const joined = await cluster.scaleUp(2, full.options);
  expect(cluster.lines.join()).toContain('creating a snapshot failed');
  await cluster.run(cluster.stop(full));
  for (const { store } of joined)
    expect(await cluster.run(store!.get('big/63'))).toHaveLength(16_384);
  await untilWritable(cluster, joined[0]!);
});

test('it rejoins only when the whole store fits, and later each time', async () => {
  const { cluster, all } = await started(2);
  const full = all[1]!;
  await cluster.run(writeMebibyte(full));
  for (const capacityBytes of [33 * MIB, 1024 * MIB]) {
    resize(full, 4096);
    await cluster.until(() => full.member === undefined);
    resize(full, capacityBytes);
    await cluster.pass(18_000);
    expect(full.member).toBeUndefined();
    resize(full, 1024 * MIB);
    await cluster.until(() => cluster.voters.length === 2, 5_000);
  }
});

test.each(['directory', 'log', 'store'])(
  'a client without space for its %s stays one when it is promoted',
  async (part) => {
    const cluster = new ClusterWorld();
    const options = { cluster: { voters: 3, standbys: 0 } };
    const [leaving] = await cluster.scaleUp(3, options);
    const client = await one(cluster, options);
    await cluster.run(writeMebibyte(client));
    if (part !== 'store') resize(client, part === 'log' ? 2.7 * MIB : MIB / 2);
    else {
      const answer = Manager.prototype.answer;
      const spy = vi.spyOn(Manager.prototype, 'answer');
      onTestFinished(() => spy.mockRestore());
      // A simulated store takes no space on its volume.
      spy.mockImplementation(function (this: Manager, payload) {
        if (!this.hasCaughtUp) this.member.stop(new QuorateError('disk-full', 'restoring failed'));
        return answer.call(this, payload);
      });
    }
    await cluster.run(cluster.stop(leaving!));
    await cluster.pass(8_000);
    await untilWritable(cluster, client);
    expect([await cluster.roles(), client.error]).toEqual(['2+0+1', undefined]);
  },
);

test('disks without a free byte do not flood the log', async () => {
  const { cluster, all } = await started(3);
  cluster.lines.length = 0;
  for (const replica of all) resize(replica, 4096);
  const measurings = all.map(seemsRoomy);
  void Promise.allSettled([writeMebibyte(all[0]!)]);
  await cluster.pass(200);
  for (const measuring of measurings) measuring.mockRestore();
  await cluster.pass(5_000);
  expect(cluster.lines.join()).toContain('creating a snapshot failed');
  expect(cluster.lines.length).toBeLessThan(20);
});

test('a new replica without space for a member fails, and joins at a start with space', async () => {
  const { cluster, all } = await started(1);
  const crowded = cluster.start(all[0]!.options);
  resize(crowded, MIB / 2);
  await expect(cluster.run(crowded.opened)).rejects.toMatchObject({ code: 'disk-full' });
  cluster.kill(crowded);
  resize(crowded, 1024 * MIB);
  const again = cluster.start({}, crowded);
  await cluster.run(again.opened);
  expect(await add(cluster, again)).toBe(2);
});

test('on a nearly full disk, the log keeps what the backup has yet to upload', async () => {
  const { cluster, all } = await started(1);
  const { store, member } = all[0]!;
  resize(all[0]!, 200 * MIB);
  await cluster.until(() => member!.engine.log.savesSpace);
  await cluster.run(store!.flush(() => {}));
  const log = member!.engine.log.group(member!.engine.system.state.groups[0]!.id)!;
  const uploaded = log.lastIndex();
  const write = async (mebibytes: number) => {
    for (let at = 0; at < 16 * mebibytes; at++)
      await cluster.run(store!.put('k', 'x'.repeat(MIB / 16)));
    await cluster.pass(500);
  };
  cluster.bucket.cutOff.add('*');
  await write(6);
  expect(log.base.index).toBeLessThanOrEqual(uploaded);
  await write(14);
  expect(log.base.index).toBeGreaterThan(uploaded);
});

test('the last replica seals the backup although its disk has no free byte', async () => {
  const { cluster, all } = await started(1);
  const { volume } = all[0]!.node;
  const { markSealed } = ReplicaDirectory.prototype;
  const spy = vi.spyOn(ReplicaDirectory.prototype, 'markSealed');
  onTestFinished(() => spy.mockRestore());
  spy.mockImplementation(function (this: ReplicaDirectory, marker) {
    volume.capacityBytes = volume.usedBytes;
    return markSealed.call(this, marker);
  });
  await cluster.run(cluster.stop(all[0]!));
  expect(cluster.record!.state).toBe('sealed');
  expect(await add(cluster, await one(cluster))).toBe(2);
});

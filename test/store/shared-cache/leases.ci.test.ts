/** Read leases in a simulated cluster: who holds one, what it serves, and who waits for it. */
import { afterEach, expect, it, vi } from 'vitest';
import { LeaseShare } from '../../../src/cluster/lease/lease-share.ts';
import { coolOffMs, LeaseGrants, leaseMs } from '../../../src/kv/store/read-leases/grants.ts';
import { partsOf } from '../../../src/store/backends/embedded/clustered.ts';
import { openCache } from '../../../src/store/shared-cache/open-caches.ts';
import { text } from '../../../src/store/values/formats.ts';
import {
  ClusterWorld,
  type Replica,
  type ReplicaOptions,
} from '../../cluster/rigs/cluster-world.ts';

afterEach(() => void vi.restoreAllMocks());

const kvOf = ({ backend }: Replica) => backend!.served!.kv;
const leads = (replica: Replica) => partsOf(kvOf(replica)).proposer.leadership.isLeader;

async function trio(options: ReplicaOptions = {}) {
  const cluster = new ClusterWorld(1);
  await cluster.scaleUp(3, options);
  await cluster.until(() => cluster.voters.length === 3 && cluster.voters.some(leads));
  await cluster.pass(1_000);
  const leader = cluster.voters.find(leads)!;
  const [reader, writer] = cluster.voters.filter((each) => each !== leader) as [Replica, Replica];
  const reads = reader.store!.sharedCache('c', text, { readLeases: true });
  const writes = writer.store!.sharedCache('c', text);
  await cluster.run(writes.set('a', '1', { tags: ['x'] }));
  const isLeased = (key = 'a') => openCache(reader.store!.core, 'c', {}).leased(key) !== undefined;
  return {
    ...{ cluster, leader, reader, writer, reads, writes, isLeased },
    async warm(key = 'a'): Promise<boolean> {
      for (let left = 5; left > 0; left--) {
        await cluster.run(reads.get(key));
        await cluster.pass(20);
      }
      return isLeased(key);
    },
    async durationOf(call: () => Promise<unknown>): Promise<number> {
      const startMs = cluster.world.nowMs;
      await cluster.run(call());
      return cluster.world.nowMs - startMs;
    },
    cutOff: () => cluster.world.network.partition([reader.name], [leader.name, writer.name]),
  };
}

it('a hit needs no request, and ends with every kind of write, its TTL and the store', async () => {
  const { cluster, reader, reads, writes, warm, isLeased, durationOf, cutOff } = await trio();
  for (const write of [
    () => writes.delete('a'),
    () => writes.setMany([{ key: 'a', value: '2' }]),
    () => writes.invalidate({ tags: ['x'] }),
    () => writes.clear(),
  ]) {
    await cluster.run(writes.set('a', '1', { tags: ['x'] }));
    expect(await warm()).toBe(true);
    await cluster.run(writes.set('other', '1'));
    expect(isLeased()).toBe(true);
    // Under a lease that it holds, the reader's report ends the wait.
    expect(await durationOf(write)).toBeLessThan(leaseMs / 2);
    expect(isLeased()).toBe(false);
  }
  await cluster.run(writes.set('a', '1', { ttlMs: 150 }));
  expect([await warm(), await warm()]).toEqual([true, false]);
  await cluster.run(writes.set('a', '1'));
  await warm();
  cutOff();
  const hits = Promise.all([reads.get('a'), reads.getMany(['a']), reads.getOrSet('a', () => '')]);
  expect(await cluster.run(hits, 1)).toEqual(['1', ['1'], '1']);
  cluster.world.network.heal();
  await cluster.run(reader.store!.close());
  expect(isLeased()).toBe(false);
});

it.each([false, true])(
  'only cache writes wait for a silent holder, for one lease (full: %s)',
  async (isFull) => {
    const { cluster, leader, writer, writes, warm, isLeased, durationOf, cutOff } = await trio();
    if (isFull)
      await cluster.run(
        kvOf(leader).alarm({ action: 'activate', alarm: 'no-space', memberId: 1n }),
      );
    expect(await warm()).toBe(true);
    cutOff();
    // The second delete changes nothing.
    const first = leader.store!.sharedCache('c').delete('a');
    expect(await durationOf(() => writer.store!.delete('key'))).toBeLessThan(50);
    expect(isLeased()).toBe(true);
    expect(await durationOf(() => writes.delete('a'))).toBeLessThan(leaseMs);
    expect(isLeased()).toBe(false);
    await cluster.run(first);
    expect(await durationOf(() => writes.delete('a'))).toBeLessThan(50);
  },
);

it('a new leader holds cache writes only if leases were ever used', async () => {
  const { cluster, leader, writer, writes, warm, durationOf } = await trio();
  const answer = vi.spyOn(LeaseGrants.prototype, 'answer');
  const moveAndWrite = async (from: Replica, to: Replica): Promise<number> => {
    await cluster.run(kvOf(from).moveLeader(kvOf(to).header().memberId));
    return durationOf(() => writes.set('a', '2'));
  };
  expect(await moveAndWrite(leader, writer)).toBeLessThan(leaseMs / 2);
  expect(answer).not.toHaveBeenCalled();
  await warm();
  await cluster.pass(5_000);
  answer.mockClear();
  expect(
    await moveAndWrite(cluster.voters.find(leads)!, cluster.voters.find((each) => !leads(each))!),
  ).toBeGreaterThan(0.8 * leaseMs);
  // A process that does not read asks for nothing.
  expect(answer).not.toHaveBeenCalled();
});

it('a holder that asks while it delays a write is refused for a while', async () => {
  const { cluster, reader, writes, reads, warm, durationOf } = await trio();
  await warm();
  const { machine } = partsOf(kvOf(reader));
  const stuck = vi.spyOn(machine, 'appliedIndex', 'get').mockReturnValue(machine.appliedIndex);
  const [waitedMs] = await Promise.all([
    durationOf(() => writes.set('b', '1')),
    cluster.sleep(90).then(() => reads.get('a')),
  ]);
  expect(waitedMs).toBeGreaterThan(90);
  await cluster.pass(leaseMs);
  expect([await warm(), (await durationOf(() => writes.set('b', '2'))) < 50]).toEqual([
    false,
    true,
  ]);
  stuck.mockRestore();
  await cluster.pass(coolOffMs);
  expect(await warm()).toBe(true);
});

it("a lease ends by either clock, and with the member's share of the bucket's lease", async () => {
  const { cluster, reader, warm, isLeased } = await trio({ cluster: { recover: 'auto' } });
  expect(await warm()).toBe(true);
  reader.node.clocks.jumpWall(leaseMs);
  expect(isLeased()).toBe(false);
  await cluster.pass(leaseMs);
  expect(await warm()).toBe(true);
  reader.node.clocks.jumpWall(-60_000);
  await cluster.pass(leaseMs);
  vi.spyOn(LeaseShare.prototype, 'leftMs', 'get').mockReturnValue(5);
  expect([isLeased(), await warm()]).toEqual([false, false]);
});

it('a value is not remembered across a snapshot that has skipped its delete', async () => {
  const { reader, warm, isLeased } = await trio();
  const { machine } = partsOf(kvOf(reader));
  expect(await warm()).toBe(true);
  const chunks = Array.from({ [Symbol.iterator]: () => machine.snapshot() }, (each) =>
    each.slice(),
  );
  const restore = machine.restore();
  for (const chunk of chunks) restore.chunk(chunk);
  restore.finish();
  expect(isLeased()).toBe(false);
});

it("a member on the application's thread holds no lease", async () => {
  const { cluster, reads, warm } = await trio({ thread: false });
  expect([await warm(), await cluster.run(reads.get('a'))]).toEqual([false, '1']);
});

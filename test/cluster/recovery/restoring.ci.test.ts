/** What an operator's restore starts from, and when it refuses. */
import { expect, test } from 'vitest';
import { encodeJson } from '../../../src/base/json-bytes.ts';
import type { Position } from '../../../src/cluster/messages.ts';
import { recordKey } from '../../../src/cluster/record/record.ts';
import { bestSurvivor, type Survivor } from '../../../src/cluster/recovery/survivors.ts';
import { ClusterWorld, type Replica, type ReplicaOptions } from '../rigs/cluster-world.ts';

const add = (cluster: ClusterWorld, { store }: Replica = cluster.running[0]!) =>
  cluster.run(store!.counter('n').add());

async function started(count: number, options?: ReplicaOptions): Promise<ClusterWorld> {
  const cluster = new ClusterWorld();
  await cluster.scaleUp(count, options);
  await add(cluster);
  await cluster.pass(2_000);
  return cluster;
}

const kvOf = ({ member }: Replica) =>
  member!.engine.replica(member!.engine.system.state.groups[0]!.id)!;

/** Leaves one of three voters, which has stored an acknowledged write and not applied it. */
async function loseQuorum(cluster: ClusterWorld): Promise<Replica> {
  const leader = cluster.running.find((replica) => kvOf(replica).role === 'leader')!;
  const [hung, survivor] = cluster.running.filter((each) => each !== leader) as [Replica, Replica];
  hung.node.pause();
  const written = leader.store!.counter('n').add();
  // Cut the survivor off once it has the entry, so that it never hears of the commit.
  const { log } = kvOf(leader).raft.core;
  const index = log.lastIndex() + 1;
  await cluster.until(() => kvOf(survivor).raft.core.log.lastIndex() >= index);
  cluster.world.network.cut(leader.name, survivor.name);
  expect(await cluster.run(written)).toBe(2);
  for (const lost of [leader, hung]) cluster.kill(lost, 'lost');
  await cluster.pass(2_000);
  expect(kvOf(survivor).appliedIndex).toBeLessThan(index);
  return survivor;
}

test('a restore keeps an acknowledged write that the survivor has stored but not applied', async () => {
  const cluster = await started(3);
  const survivor = await loseQuorum(cluster);
  expect(await cluster.run(cluster.restore())).toMatchObject({ source: 'replica' });
  cluster.kill(survivor);
  await cluster.scaleUp(1);
  expect(await add(cluster)).toBe(3);
});

function survivor(name: string, group: Omit<Position['groups'][0], 'name'>): Survivor {
  const position = { groups: [{ name: 'kv', ...group }], isComplete: true, hasQuorum: false };
  return { name, address: '', clusterId: 1, position };
}

test('the best survivor is chosen by term before index, and must have the end of the backup', () => {
  const long = survivor('long', { index: 5, term: 2, tail: [{ index: 20, term: 2 }] });
  const recent = survivor('recent', { index: 5, term: 2, tail: [{ index: 8, term: 3 }] });
  const best = (survivors: Survivor[], index = 0, term = 0) =>
    bestSurvivor(survivors, { ends: [{ name: 'kv', index, term }] })?.name;
  expect(best([long, recent])).toBe('recent');
  expect(best([long, recent], 7, 2)).toBe('long');
  expect(best([long, recent], 9, 3)).toBeUndefined();
});

test('a restore refuses while the backup grows, although no member responds, unless it is forced', async () => {
  const cluster = await started(1, { advertise: 'unknown-host:7400' });
  const [replica] = cluster.running as [Replica];
  const writing = async () => {
    for (let count = 0; count < 10; count++) {
      await replica.store!.counter('n').add();
      await cluster.sleep(500);
    }
  };
  const refusing = expect(cluster.restore()).rejects.toThrow(/backup is still growing/);
  await cluster.run(Promise.all([refusing, writing()]));
  expect(cluster.record).toMatchObject({ state: 'running', restores: 0 });
  expect(await cluster.run(cluster.restore({ force: true }))).toMatchObject({ source: 'backup' });
});

test("a survivor's data is uploaded only with the backup's key, or by force with a new one", async () => {
  const cluster = await started(3, { cluster: { encryptionKey: 'old\n' } });
  await cluster.run(cluster.running[0]!.store!.put('card', 'confidential'));
  const [kept, ...lost] = cluster.running as [Replica, Replica];
  await cluster.pass(2_000);
  for (const replica of lost) cluster.kill(replica);
  for (const options of [{}, { force: true }, { keys: ['other'] }])
    await expect(cluster.run(cluster.restore(options))).rejects.toMatchObject({
      code: 'wrong-secret',
    });
  await cluster.run(cluster.restore({ keys: ['old', 'old\n'] }));
  cluster.kill(kept);
  await cluster.scaleUp(1, { cluster: { encryptionKey: 'old\n' } });
  await cluster.pass(2_000);
  await cluster.run(cluster.restore({ keys: ['new'], force: true }));
  cluster.kill(cluster.running[0]!);
  await cluster.scaleUp(1, { cluster: { encryptionKey: 'new' } });
  expect(await add(cluster)).toBe(2);
  for (const { bytes } of cluster.bucket.memory.objects.values())
    expect(Buffer.from(bytes).includes('confidential')).toBe(false);
});

test('without its record, the backup of the latest restore is restored, with higher fencing tokens', async () => {
  const cluster = await started(1);
  const token = () =>
    cluster.run(cluster.running[0]!.store!.lock('l', (held) => held.fencingToken));
  cluster.kill(cluster.running[0]!);
  await cluster.run(cluster.restore());
  await cluster.scaleUp(1);
  await add(cluster);
  const before = await token();
  await cluster.run(cluster.stop(cluster.running[0]!));
  cluster.bucket.memory.objects.delete(recordKey);
  const { loss } = await cluster.run(cluster.restore());
  expect(loss).toContain('cluster.json is missing');
  await cluster.scaleUp(1);
  expect(await add(cluster)).toBe(3);
  expect(await token()).toBeGreaterThan(before + 1e9);
});

test('a damaged record is replaced only by force', async () => {
  const cluster = await started(1);
  await cluster.run(cluster.stop(cluster.running[0]!));
  cluster.bucket.memory.objects.set(recordKey, { bytes: Uint8Array.of(123), version: 'damaged' });
  await expect(cluster.run(cluster.restore())).rejects.toMatchObject({ code: 'backup-damaged' });
  await cluster.run(cluster.restore({ force: true }));
  await cluster.scaleUp(1);
  expect(await add(cluster)).toBe(2);
});

test.each([
  ['the backup', 0, 'archive'],
  ['the backup after a restore', 1, 'archive'],
  ["a restore's source", 2, 'recovery'],
] as const)('a flipped bit in the id of %s loses nothing', async (_, restores, field) => {
  const cluster = await started(1);
  const flip = (id: string) => String.fromCharCode(id.charCodeAt(0) ^ 1) + id.slice(1);
  let writes = 1;
  for (let at = 0; at < restores; at++) {
    cluster.kill(cluster.running[0]!);
    await cluster.run(cluster.restore());
    if (at > 0) break;
    await cluster.scaleUp(1);
    writes = await add(cluster);
    await cluster.pass(2_000);
  }
  if (field === 'archive') await cluster.run(cluster.stop(cluster.running[0]!));
  const { archive, recovery } = cluster.record!;
  const changed =
    field === 'archive' ? flip(archive) : { ...recovery, archive: flip(recovery!.archive!) };
  const bytes = encodeJson({ ...cluster.record, [field]: changed });
  cluster.bucket.memory.objects.set(recordKey, { bytes, version: 'flipped' });
  const rejected = cluster.start();
  await expect(cluster.run(rejected.opened)).rejects.toThrow('quorate restore --bucket');
  cluster.kill(rejected);
  expect(await cluster.run(cluster.restore())).toMatchObject({ source: 'backup' });
  await cluster.scaleUp(1);
  expect(await add(cluster)).toBe(writes + 1);
});

test('a restore of an empty bucket creates nothing', async () => {
  const cluster = new ClusterWorld();
  const restore = cluster.restore({ force: true });
  await expect(cluster.run(restore)).rejects.toMatchObject({ code: 'file-not-found' });
  expect(cluster.bucket.memory.objects.size).toBe(0);
});

test('without its record, a later backup that never took a write is passed over', async () => {
  const [cluster, loser] = [new ClusterWorld(), new ClusterWorld(2)];
  await cluster.scaleUp(1);
  await loser.pass(1_000);
  await loser.scaleUp(1);
  await cluster.pass(5_000);
  await add(cluster);
  await cluster.run(cluster.stop(cluster.running[0]!));
  const { objects } = cluster.bucket.memory;
  for (const [key, object] of loser.bucket.memory.objects) objects.set(key, object);
  objects.delete(recordKey);
  await cluster.run(cluster.restore());
  await cluster.scaleUp(1);
  expect(await add(cluster)).toBe(2);
});

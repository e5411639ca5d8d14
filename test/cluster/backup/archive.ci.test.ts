/** The continuous backup over longer runs: leaders, outages, retention and random faults. */

import { expect, it } from 'vitest';
import { CancelController } from '../../../src/base/cancel-signal.ts';
import { manifestKey, segmentKey, uploadName } from '../../../src/member/archive/archive.ts';
import { findLogEnd } from '../../../src/member/archive/listing.ts';
import { Objects } from '../../../src/member/archive/objects.ts';
import { readArchive } from '../../../src/member/archive/read-archive.ts';
import { deleteExpired } from '../../../src/member/archive/retention.ts';
import { newestSnapshot } from '../../../src/member/archive/snapshot-search.ts';
import { Ledger } from '../../member/world/ledger.ts';
import { seedsOr } from '../../member/world/run.ts';
import { ArchiveWorld, type Fault, never, test, utf8 } from '../rigs/archive-world.ts';

const keeping = (retentionMs: number) => ({ retentionMs, isIntact: async () => true });

test('keeps appending to the log of one snapshot across uploader changes and cluster restores', async (world) => {
  let effects: unknown[] = [];
  for (let life = 0; life < 3; life++) {
    const hosts = await world.trio(life > 0);
    expect(hosts[0]!.ledger.machine.effects).toEqual(effects);
    // Log a membership change, which must not affect the next cluster restored from the archive.
    await hosts[0]!.member.removeMember(hosts.pop()!.name);
    for (const host of hosts) {
      const archiver = world.archiver(host);
      await world.write(host, 3);
      await archiver.flush(never);
      archiver.stop();
      effects = [...host.ledger.machine.effects];
    }
    await Promise.all(hosts.map(({ member }) => member.close()));
  }
  expect(await world.restoredEffects()).toEqual(effects);
  expect(effects).toHaveLength(18);
  expect(world.keys('snapshots/')).toHaveLength(1);
});

test('keeps uploading log segments while a slow snapshot upload is in progress', async (world) => {
  const a = await world.single();
  const archiver = world.archiver(a);
  await archiver.flush(never);
  world.latencyMs = ({ method, key }) => (method === 'put' && key.includes('parts/') ? 10_000 : 1);
  const parts = () => world.calls.filter(({ key }) => key.includes('parts/')).length;
  // Upload small segments until a snapshot starts: the uploader takes one when there are many.
  for (let count = 0; parts() < 2; count++) {
    expect(count).toBeLessThan(600);
    await world.write(a);
    await archiver.flush(never);
  }
  while (world.keys('snapshots/').length < 2) {
    await world.write(a);
    await world.sleep(300);
    expect(archiver.lagMs).toBeLessThan(1100);
  }
  await archiver.flush(never);
  world.calls.length = 0;
  expect(await world.restoredEffects()).toEqual(a.ledger.machine.effects);
  const reads = world.calls.filter(({ method }) => method === 'get').map(({ key }) => key);
  expect(reads.length).toBeLessThan(20);
  expect(new Set(reads).size).toBe(reads.length);
});

for (const [fault, keptBytes, snapshots] of [
  ['refuse', 2 ** 20, 1],
  ['hang', 2000, 2],
] as const) {
  test(`catches up after a bucket outage (${fault}) when the member retains ${keptBytes} bytes of log`, async (world) => {
    world.engine = { snapshotAfterBytes: 4096, keptEntries: 5, keptBytes };
    const a = await world.single();
    const archiver = world.archiver(a);
    await archiver.flush(never);
    world.fault = () => fault;
    for (let second = 0; second < 80; second += 4) {
      await world.write(a, 30);
      await world.sleep(4000);
    }
    expect(archiver.lagMs).toBeGreaterThanOrEqual(79_000);
    const signal = new CancelController();
    void world.sleep(1000).then(() => signal.fire(undefined));
    const cause = fault === 'hang' ? 'did not respond within 30000 ms' : 'bucket is down';
    await expect(archiver.flush(signal)).rejects.toThrow(cause);
    const warnings = world.lines.filter(({ level }) => level === 'warn');
    const ages = warnings.flatMap(({ facts }) => facts.lagMs ?? []);
    expect(ages).toEqual([expect.closeTo(10_500, -3.1), expect.closeTo(71_000, -3.5)]);
    world.fault = () => undefined;
    await world.until(() => archiver.lagMs === 0);
    expect(await world.restoredEffects()).toEqual(a.ledger.machine.effects);
    expect(world.keys('snapshots/')).toHaveLength(snapshots);
  });
}

test('keeps every time in the retention period restorable, and deletes older objects', async (world) => {
  const a = await world.single();
  world.fault = ({ method, key }) =>
    method === 'put' && key.includes('snapshots/') ? 'hang' : undefined;
  const abandoning = world.archiver(a);
  await world.until(() => world.keys('parts/').length === 1);
  abandoning.stop();
  world.fault = () => undefined;
  const archiver = world.archiver(a, 20_000);
  const times: number[] = [];
  for (let step = 0; step < 8; step++) {
    if (step % 2 === 0) await a.member.group(`g${step}`, new Ledger());
    await world.write(a);
    await archiver.flush(never);
    times.push(a.ports.clock.wallMs());
    await world.sleep(6000);
  }
  expect(await world.restoredEffects({ atMs: times[5]! })).toHaveLength(6);
  await expect(readArchive(a.archive, { atMs: times[1]! })).rejects.toMatchObject({
    code: 'out-of-range',
  });
  await world.sleep(30_000);
  expect(world.keys('snapshots/')).toHaveLength(1);
  expect(world.keys('parts/')).toHaveLength(1);
  expect(world.keys('log/').length).toBeLessThan(6);
  expect(await world.restoredEffects()).toHaveLength(8);
});

test('a delayed uploader keeps the archive restorable after another has deleted expired segments', async (world) => {
  const a = await world.single();
  const away = world.archiver({ ...a, archive: { ...a.archive } }, 0);
  await away.flush(never);
  // Delay this uploader's next write until the other uploader is done.
  let isFirst = true;
  world.latencyMs = ({ method }) => {
    const isDelayed = method === 'swap' && isFirst;
    isFirst &&= !isDelayed;
    return isDelayed ? 29_000 : 20;
  };
  await world.write(a);
  await world.until(() => !isFirst);
  const other = world.archiver(a, 0);
  await other.flush(never);
  await a.member.group('brief', new Ledger());
  await other.flush(never);
  await a.member.deleteGroup('brief');
  await other.flush(never);
  await world.until(() => world.keys('snapshots/').length === 1 && world.keys('log/').length < 4);
  other.stop();
  await world.write(a);
  await world.until(() => away.lagMs === 0);
  expect(await world.restoredEffects()).toHaveLength(2);
});

test('splits a large state into parts and a long log into segments', async (world) => {
  const a = await world.single();
  await world.write(a, 5);
  a.ledger.machine.snapshot = () =>
    [utf8(JSON.stringify(a.ledger.machine.effects)), utf8(' '.repeat(5 * 2 ** 20))].values();
  const archiver = world.archiver(a);
  await archiver.flush(never);
  expect(world.keys('parts/')).toHaveLength(2);
  archiver.stop();
  await world.write(a, 100, 'x'.repeat(60_000));
  await archiver.flush(never);
  const sizes = [...world.bucket.objects.values()].map(({ bytes }) => bytes.length);
  expect(Math.max(...sizes)).toBeLessThan(5 * 2 ** 20);
  expect(world.keys('snapshots/')).toHaveLength(1);
  expect(await world.restoredEffects()).toEqual(a.ledger.machine.effects);
});

test('finds the end of the log and expires segments without listing all 86,400 of them', async (world) => {
  const { archive, ports } = await world.host();
  const put = (key: string) => world.bucket.put(`archive/x/${key}`, new Uint8Array(0));
  for (let sequence = 1; sequence <= 86_400; sequence++) await put(segmentKey(sequence));
  for (const [from, ageMs] of [
    [1235, 2000],
    [84_000, 0],
  ] as const) {
    const timeMs = ports.clock.wallMs() - ageMs;
    await put(manifestKey(uploadName(from, timeMs, '0'), timeMs));
  }
  const objects = new Objects(archive);
  const newest = await newestSnapshot(objects);
  expect(await findLogEnd(objects, newest)).toEqual({ last: 86_400, gap: undefined });
  await deleteExpired(objects, keeping(1500), undefined);
  expect(world.keys('log/')[0]).toBe(`archive/x/${segmentKey(1235)}`);
  const lists = world.calls.filter(({ method }) => method === 'list');
  expect(lists.length).toBeLessThan(20);
  const listed = lists.flatMap(({ key }) => world.keys(key.slice('archive/x/'.length)));
  expect(listed.length).toBeLessThan(5000);
  for (const key of world.keys('log/000000/085')) world.bucket.objects.delete(key);
  expect(await findLogEnd(objects, newest)).toEqual({ last: 86_400, gap: 85_000 });
});

it.each(seedsOr([1, 2], [3]))(
  'stays restorable with overlapping uploaders and a failing bucket, seed %i',
  (seed) =>
    ArchiveWorld.run(async (world) => {
      const random = world.world.randomFor('faults');
      const faults: Fault[] = ['refuse', 'lose-reply', 'late'];
      world.engine = { snapshotAfterBytes: 1024, keptEntries: 4, keptBytes: 600 };
      world.lateMs = 6000;
      world.latencyMs = () => 1 + random.below(200);
      const hosts = await world.trio();
      const archivers = hosts.map((host) => world.archiver(host, 15_000));
      const faulty = new Set(hosts.map(({ name }) => name));
      world.fault = ({ node }) => (faulty.has(node) ? faults[random.below(12)] : undefined);
      let flushed = 0;
      for (let step = 0; step < 30; step++) {
        const at = random.below(3);
        const [host, archiver] = [hosts[at]!, archivers[at]!];
        await world.write(host, 1 + random.below(12));
        const action = random.below(5);
        if (action === 0) archiver.stop();
        else if (action === 1) archiver.start();
        else if (action === 2 || step === 0) {
          const count = host.ledger.machine.effects.length;
          await archiver.flush(never);
          flushed = count;
        }
        await world.sleep(random.below(1200));
        if (step % 5 !== 4 || flushed === 0) continue;
        const restored = await world.restoredEffects();
        expect(restored.length).toBeGreaterThanOrEqual(flushed);
        expect(restored).toEqual(hosts[0]!.ledger.machine.effects.slice(0, restored.length));
      }
      archivers[0]!.start();
      await world.until(() => archivers[0]!.lagMs === 0, 120_000);
      expect(await world.restoredEffects()).toEqual(hosts[0]!.ledger.machine.effects);
      expect(world.lines.filter(({ level }) => level === 'error')).toEqual([]);
    }, seed),
);

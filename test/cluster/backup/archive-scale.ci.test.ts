/** The work of the continuous backup with a long history, many groups or a slow bucket. */
import { dirname } from 'node:path/posix';
import { expect, it, onTestFinished, vi } from 'vitest';
import {
  manifestKey,
  partKey,
  segmentKey,
  uploadName,
} from '../../../src/member/archive/archive.ts';
import { Objects } from '../../../src/member/archive/objects.ts';
import { deleteArchive, readArchive } from '../../../src/member/archive/read-archive.ts';
import { SnapshotLog } from '../../../src/member/archive/restore-plan.ts';
import { deleteExpired } from '../../../src/member/archive/retention.ts';
import { createSegment, emptyHead, successor } from '../../../src/member/archive/segment.ts';
import { Ledger } from '../../member/world/ledger.ts';
import { type ArchiveWorld, never, test, utf8 } from '../rigs/archive-world.ts';
import { ClusterWorld } from '../rigs/cluster-world.ts';

const keeping = (retentionMs: number) => ({ retentionMs, isIntact: async () => true });

const root = 'archive/x/';

/** Stores an empty snapshot with one part, and the segments around its start. Returns their keys. */
function addSnapshot({ bucket }: ArchiveWorld, from: number, timeMs: number): string[] {
  const upload = uploadName(from, timeMs, '0');
  const keys = [
    segmentKey(from - 1),
    segmentKey(from),
    partKey(upload, 0),
    manifestKey(upload, timeMs),
  ];
  for (const key of keys) void bucket.put(root + key, new Uint8Array(0));
  return keys.map((key) => root + key);
}

/** Records how many keys each listing returns from now on. */
function listingSizes({ bucket }: ArchiveWorld): number[] {
  const sizes: number[] = [];
  const list = bucket.list.bind(bucket);
  bucket.list = async (prefix) => {
    const keys = await list(prefix);
    sizes.push(keys.length);
    return keys;
  };
  return sizes;
}

it('a start from zero becomes ready when each upload round takes longer than failAfterMs', async () => {
  const cluster = new ClusterWorld();
  const [first] = await cluster.scaleUp(1);
  await cluster.run(first!.store!.put('k', 'v'));
  await cluster.run(cluster.stop(first!));
  const of = cluster.bucket.of.bind(cluster.bucket);
  cluster.bucket.of = (host, clock) => {
    const bucket = of(host, clock);
    const list = async (prefix: string) => {
      await new Promise<void>((resolve) => clock.after(4000, resolve));
      return bucket.list(prefix);
    };
    return { ...bucket, list };
  };
  const second = cluster.start();
  await cluster.run(second.opened, 90_000);
  expect(cluster.record?.state).not.toBe('sealed');
  expect(second.store).toBeDefined();
});

test('a running uploader does not list older snapshots', async (world) => {
  const a = await world.single();
  const nowMs = a.ports.clock.wallMs();
  for (let from = 2; from < 100; from += 2) addSnapshot(world, from, nowMs);
  const head = { ...emptyHead, sequence: 5000 };
  await createSegment(new Objects(a.archive), head);
  addSnapshot(world, 4999, nowMs);
  const archiver = world.archiver(a);
  await archiver.flush(never);
  // The first retention sweep lists all snapshots.
  await world.sleep(31_000);
  const sizes = listingSizes(world);
  await world.write(a);
  await world.until(() => archiver.lagMs === 0);
  await archiver.flush(never);
  expect(sizes.length).toBeGreaterThan(0);
  expect(Math.max(...sizes)).toBeLessThan(10);
});

test('an uploader whose manifest arrives after retention has passed it finds the newest segment', async (world) => {
  const a = await world.single();
  const archiver = world.archiver(a, 1000);
  await archiver.flush(never);
  const [previous] = world.keys('snapshots/');
  let newer: string[] = [];
  world.latencyMs = ({ method, key }) => {
    if (method !== 'put' || !key.includes('snapshots/') || newer.length > 0) return 20;
    // Another uploader gets far ahead and expires the previous snapshot.
    newer = addSnapshot(world, 9000, a.ports.clock.wallMs() + 60_000);
    world.bucket.objects.delete(previous!);
    return 2000;
  };
  await a.member.group('more', new Ledger());
  await world.until(() =>
    world.calls.some(({ method, key }) => method === 'get' && key === newer[1]),
  );
  expect(world.keys('snapshots/')).not.toContain(previous);
});

it('no folder of an archive has more than a thousand sequence numbers', () => {
  const keys = (from: number) => {
    const upload = uploadName(from, 0, '0');
    return [segmentKey(from), manifestKey(upload, 0), dirname(partKey(upload, 0))];
  };
  const folders = (from: number) => keys(from).map((key) => dirname(key));
  expect(folders(5_678_999)).toEqual(
    ['log', 'snapshots', 'parts'].map((top) => `${top}/000005/678`),
  );
  expect(folders(5_679_000)).toEqual(
    ['log', 'snapshots', 'parts'].map((top) => `${top}/000005/679`),
  );
});

test('retention resumes from the previous base, and lists neither all parts nor all segments', async (world) => {
  const { archive, ports } = await world.host();
  const nowMs = ports.clock.wallMs();
  const stored = Array.from({ length: 40 }, (_, at) =>
    addSnapshot(world, 5_678_000 + 500 * at, nowMs - 3_600_000 * (40 - at)),
  );
  const objects = new Objects(archive);
  const sizes = listingSizes(world);
  const swept = await deleteExpired(objects, keeping(3_600_000 * 20), undefined);
  expect(world.keys('')).toEqual(stored.slice(20).flat().sort().slice(1));
  expect(Math.max(...sizes.slice(1))).toBeLessThan(10);
  sizes.length = 0;
  await deleteExpired(objects, keeping(3_600_000 * 19), swept);
  expect(world.keys('')).toEqual(stored.slice(21).flat().sort().slice(1));
  expect(sizes.length).toBeLessThan(6);
});

test('retention deletes what an interrupted sweep left behind', async (world) => {
  const { archive, ports } = await world.host();
  const timeMs = ports.clock.wallMs() - 1000;
  addSnapshot(world, 1500, timeMs);
  const objects = new Objects(archive);
  const swept = await deleteExpired(objects, keeping(0), undefined);
  addSnapshot(world, 4000, timeMs);
  const kept = addSnapshot(world, 12_000, timeMs);
  world.fault = ({ method, key }) =>
    method === 'list' && key.includes('log/') ? 'refuse' : undefined;
  await expect(deleteExpired(objects, keeping(0), swept)).rejects.toThrow('bucket is down');
  world.fault = () => undefined;
  await deleteExpired(objects, keeping(0), swept);
  expect(world.keys('')).toEqual(kept.slice(1).sort());
});

test('deletes an archive without listing all of its parts or segments at once', async (world) => {
  const { archive } = await world.host();
  for (let at = 1; at <= 40; at++) addSnapshot(world, 500 * at, at);
  const sizes = listingSizes(world);
  await deleteArchive(archive);
  expect(world.keys('')).toEqual([]);
  expect(Math.max(...sizes.slice(1))).toBeLessThan(10);
});

test('a restore visits a segment only for the groups that have entries in it', async (world) => {
  const a = await world.single();
  const groups = await Promise.all(
    Array.from({ length: 12 }, (_, at) => a.member.group(`g${at}`, new Ledger())),
  );
  await world.sleep(3000);
  const archiver = world.archiver(a);
  await archiver.flush(never);
  for (const group of groups) {
    await group.propose(utf8('w 0'));
    await archiver.flush(never);
  }
  const visits = vi.spyOn(SnapshotLog.prototype, 'entries');
  onTestFinished(() => visits.mockRestore());
  for await (const _ of (await readArchive(a.archive))!.source.read());
  expect(visits.mock.calls.length).toBeGreaterThanOrEqual(groups.length);
  expect(visits.mock.calls.length).toBeLessThan(3 * groups.length);
});

test('the cost of a segment includes the positions of all groups', async (world) => {
  const { archive } = await world.host();
  const position = {
    index: 5000,
    term: 3,
    commandIndex: 5000,
    commandSum: 2 ** 31,
    changedMs: 2e12,
  };
  const tracks = Array.from({ length: 2000 }, (_, groupId) => {
    return { name: `tenant-${groupId}`, since: 1, clusterId: 2 ** 50, groupId, ...position };
  });
  const head = successor({ ...emptyHead, tracks }, 1);
  await createSegment(new Objects(archive), head);
  const { bytes } = world.bucket.objects.get(root + segmentKey(1))!;
  expect(head.totalCost).toBeGreaterThan(bytes.length);
});

test('reports the lag and warns while writes are faster than the upload', async (world) => {
  const a = await world.single();
  const archiver = world.archiver(a);
  await archiver.flush(never);
  world.latencyMs = ({ method }) => (method === 'swap' ? 8000 : 20);
  await world.write(a, 100, 'x'.repeat(60_000));
  await world.until(() => archiver.lagMs > 12_000);
  const warnings = world.lines.filter(({ level, text }) => level === 'warn' && /backup/.test(text));
  expect(warnings.map(({ facts }) => facts)).toEqual([{ lagMs: expect.closeTo(10_500, -3.1) }]);
  await world.until(() => archiver.lagMs === 0);
});

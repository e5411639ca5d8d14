import { expect } from 'vitest';
import { backUp, backupOf, corrupt, lose } from '../../../test/cluster/unit/backups.ts';
import { FakeMember } from '../../../test/cluster/unit/fake-member.ts';
import { fails, like } from '../../../test/cluster/unit/patterns.ts';
import { cases, type Rig, startMs, test } from '../../../test/cluster/unit/rig.ts';
import { entryFields } from '../../engine/backup/contents.ts';
import { backupFrames, summaries } from '../backup/backup-source.ts';
import { segmentKey } from './archive.ts';
import { readView } from './archive-view.ts';
import { writeManifest } from './manifest.ts';
import { Objects } from './objects.ts';
import { fenceArchive, readArchive, writeSnapshot } from './read-archive.ts';
import { createSegment, readSegment } from './segment.ts';

const segment = (sequence: number) => `archive/x/${segmentKey(sequence)}`;

/** Groups `g` and `h`. Segments 3 to 5 each have a write to `g`, at 10, 20 and 30 s. */
async function filled(rig: Rig) {
  const fake = new FakeMember(rig);
  const other = fake.addGroup('h');
  const archiver = fake.control.archiver({
    archive: rig.archive(),
    retentionMs: 1e9,
    intervalMs: 1e6,
  });
  const flush = () => archiver.flush(rig.stop, false);
  archiver.start();
  await flush();
  for (let count = 0; count < 3; count++, await flush()) {
    await rig.pass(10_000);
    fake.group.write();
  }
  return { fake, other, flush, objects: new Objects(rig.archive()) };
}

/** The last index of each group, and the time of the last change. */
async function stateAt(rig: Rig, elapsedMs?: number): Promise<number[]> {
  const state = await readArchive(
    rig.archive(),
    elapsedMs === undefined ? {} : { atMs: startMs + elapsedMs },
  );
  return [...state!.groups.map(({ index }) => index), state!.timeMs - startMs];
}

async function download(rig: Rig, id = 'x') {
  const { read } = (await readArchive(rig.archive(id)))!.source;
  const [kinds, entries] = [[] as string[], [] as object[]];
  for await (const frame of backupFrames({ read }, rig.ports.crypto.createSha256())) {
    kinds.push(frame.kind);
    if (frame.kind === 'entries') entries.push(...entryFields(5).push(frame.content));
  }
  return { kinds: kinds.join(' '), entries };
}

test('an archive without a complete snapshot has no state', async (rig) => {
  expect(await readArchive(rig.archive())).toBeUndefined();
  await fenceArchive(rig.archive(), 7, rig.stop);
  expect([
    await readArchive(rig.archive()),
    await readArchive(rig.archive(), { atMs: 8.64e15 }),
  ]).toEqual([undefined, undefined]);
  await fails(
    readArchive(rig.archive(), { atMs: Number.NaN }),
    'invalid-config: the time to restore…Unix time',
  );
});

test('the stream has each state and then its log, and reads each object once', async (rig) => {
  const { fake, other, flush } = await filled(rig);
  expect((await download(rig)).kinds).toBe(
    'backup group engine chunk entries group-end group engine chunk group-end end',
  );
  other.write();
  other.append();
  await flush();
  rig.requests.length = 0;
  expect((await download(rig)).entries).toEqual([...fake.group.entries, ...other.entries]);
  expect(rig.requests.filter((each) => each.startsWith('get'))).toHaveLength(7);
});

test('a stream becomes the snapshot of another archive, which a member continues', async (rig) => {
  const { fake } = await filled(rig);
  const { source, groups, ends } = (await readArchive(rig.archive()))!;
  expect(ends).toMatchObject([{ name: 'g', index: 8, term: 1 }, { name: 'h' }]);
  const archive = rig.archive('y');
  expect(await writeSnapshot(archive, source.read())).toEqual(groups);
  expect(await readSegment(new Objects(archive), 3)).toMatchObject({
    clusterId: 7,
    snapshot: like('snapshots/'),
    tracks: [{ commandIndex: 8, changedMs: startMs + 30_000 }, { changedMs: startMs }],
  });
  fake.group.write();
  await fake.control.archiver({ archive, retentionMs: 1e9 }).flush(rig.stop);
  expect([
    (await download(rig, 'y')).entries.length,
    rig.keys('archive/y/snapshots').length,
  ]).toEqual([4, 1]);
});

test('an import does not lift a fence, and each segment changes the identity of the state', async (rig) => {
  const identity = async () => summaries.get((await readArchive(rig.archive()))!.source)!.sha256;
  await backUp(rig);
  const before = await identity();
  await Promise.all([7, 8].map((id) => fenceArchive(rig.archive(), id, rig.stop)));
  expect(await identity()).not.toBe(before);
  await backUp(rig);
  expect(await readSegment(new Objects(rig.archive()), 8)).toMatchObject({
    clusterId: 0,
    formerClusters: [0, 7, 8],
  });
});

test('the state of a group that has applied nothing is left out', async (rig) => {
  await writeSnapshot(rig.archive(), backupOf(rig, [{ index: 1 }]));
  expect((await download(rig)).kinds).toBe('backup group group-end end');
});

test('a point in time includes the writes up to it, and needs the log for 10 s more', async (rig) => {
  await filled(rig);
  expect([
    await stateAt(rig, 0),
    await stateAt(rig, 19_999),
    await stateAt(rig, 20_000),
    await stateAt(rig),
  ]).toEqual([
    [5, 5, 0],
    [6, 5, 10_000],
    [7, 5, 20_000],
    [8, 5, 30_000],
  ]);
  await fails(
    stateAt(rig, -1),
    'out-of-range: …as of 2025…covers 2026-01-01T00:00:00.000Z to 2026-01-01T00:00:30.000Z atMs=',
  );
  corrupt(rig, segment(5));
  expect(await stateAt(rig, 9_999)).toEqual([5, 5, 0]);
  await fails(stateAt(rig, 10_000), 'backup-damaged');
});

test('an earlier state lacks a later switch of formats, although no write lies between', async (rig) => {
  const { fake, flush } = await filled(rig);
  await rig.pass(10_000);
  fake.group.write(1, 'features');
  await flush();
  expect(await stateAt(rig, 35_000)).toEqual([8, 5, 30_000]);
  expect(await stateAt(rig, 45_000)).toEqual([9, 5, 30_000]);
  // These share a segment that was uploaded after the time.
  await rig.pass(10_000);
  fake.group.write(1, 'features');
  fake.group.write();
  await rig.pass(10_000);
  await flush();
  expect(await stateAt(rig, 55_000)).toEqual([11, 5, 50_000]);
});

test('it needs no more log once every group has passed it', async (rig) => {
  const { fake, other, flush } = await filled(rig);
  for (const group of [other, fake.group]) {
    group.write();
    group.append();
    await flush();
  }
  expect(await stateAt(rig, 25_000)).toEqual([7, 5, 20_000]);
  corrupt(rig, segment(7));
  expect(await stateAt(rig, 25_000)).toEqual([7, 5, 20_000]);
});

test('an interrupted log counts up to the interruption, and a lost snapshot is noticed', async (rig) => {
  const { fake, flush } = await filled(rig);
  fake.group.write();
  fake.group.log.base.index = 9;
  rig.on('put', () => rig.pass(500));
  const flushing = flush();
  await rig.pass(100);
  fake.group.write();
  await rig.pass(100);
  expect(await stateAt(rig)).toEqual([8, 5, 30_000]);
  await flushing;
  expect(await stateAt(rig)).toEqual([10, 5, 30_100]);
  lose(rig, rig.keys('archive/x/snapshots')[1]!);
  for (const atMs of [undefined, 30_000])
    await fails(stateAt(rig, atMs), 'backup-damaged: …snapshots/…is missing');
  expect(await stateAt(rig, 29_999)).toEqual([7, 5, 20_000]);
});

cases<[number, string]>(
  'reports %s that is missing or empty',
  {
    'a segment': [4, '005 continues group g at entry 8 instead of 7'],
    'the first segment': [3, '004 continues group g at entry 7 instead of 6'],
  },
  async (rig, sequence, text) => {
    const { objects } = await filled(rig);
    const head = await readSegment(objects, sequence);
    lose(rig, segment(sequence));
    await fails(stateAt(rig), `backup-damaged: …${segment(sequence)} is missing`);
    await createSegment(objects, head);
    await fails(download(rig), `backup-damaged: …${text}`);
  },
);

test('reports a log or parts that differ from what is recorded', async (rig) => {
  const { objects } = await filled(rig);
  const { snapshot, head } = await readView(objects, rig.logger);
  for (const change of [
    { sha256: '' },
    { groups: [] },
    { groups: snapshot!.groups.toReversed() },
    {},
  ]) {
    await writeManifest(objects, snapshot!.key, { ...snapshot!, ...change });
    if (Object.keys(change).length > 0)
      await fails(download(rig), 'backup-damaged: …does not match its parts');
  }
  lose(rig, segment(5));
  await createSegment(objects, head);
  await fails(download(rig), 'backup-damaged: …group g that ends at entry 7 instead of 8');
});

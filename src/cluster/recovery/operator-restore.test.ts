import { expect } from 'vitest';
import { MemoryBucket } from '../../../test/cluster/rigs/memory-bucket.ts';
import { backUp, backupOf, corrupt, lose } from '../../../test/cluster/unit/backups.ts';
import { entryOf } from '../../../test/cluster/unit/fake-member.ts';
import { fails, like, rejecting } from '../../../test/cluster/unit/patterns.ts';
import { positionOf, Remote } from '../../../test/cluster/unit/remote.ts';
import { cases, down, type Rig, recordOf, startMs, test } from '../../../test/cluster/unit/rig.ts';
import { Objects } from '../../member/archive/objects.ts';
import { readArchive, writeSnapshot } from '../../member/archive/read-archive.ts';
import { createSegment, successor } from '../../member/archive/segment.ts';
import { readHead } from '../../member/archive/stream-import.ts';
import type { Position } from '../messages.ts';
import { BucketAccess } from '../record/bucket-access.ts';
import { type ClusterRecord, RecordRepository, recordKey } from '../record/record.ts';
import type { StoppedReplica } from './directory-source.ts';
import { planCopy, planRestore, type RestoreInit, requireBackup } from './operator-restore.ts';

const initOf = ({ ports, records }: Rig, more: Partial<RestoreInit> = {}): RestoreInit => ({
  ports,
  records,
  keys: [],
  access: {},
  ...more,
});
const plan = (rig: Rig, more?: Partial<RestoreInit>) => planRestore(initOf(rig, more));
const force = { force: true };
const sealedAt = (index: number) =>
  ({ state: 'sealed', members: [], sealed: { groups: [{ name: 'g', index }] } }) as const;
const restoredIndex = async (rig: Rig, keys: string[] = []) =>
  (await readArchive(rig.archive(rig.record!.recovery!.archive, keys)))!.groups[0]!.index;

/** A cluster with a backup at index 5, whose member `m2` may have survived. */
async function crashed(rig: Rig, survivor?: Position): Promise<Remote> {
  const remote = new Remote(rig);
  remote.respond = survivor ? () => survivor : rejecting('timeout', 'refused');
  rig.store({ members: [entryOf(2)] });
  await backUp(rig);
  return remote;
}

test('restores the backup if no member responds', async (rig) => {
  const remote = await crashed(rig);
  const { apply, ...outcome } = await plan(rig);
  expect(outcome).toEqual({
    source: 'backup',
    backupTimeMs: startMs,
    unreachable: ['m2 at m2:1 (refused)'],
    loss: like('Writes after 2026-01-01T00:00:00.000Z are lost. Finished jobs'),
  });
  expect([rig.record!.state, rig.elapsedMs, remote.open.size]).toEqual(['running', 3_000, 0]);
  await apply();
  expect(rig.record).toMatchObject({ state: 'sealed', epoch: 2, recovery: { archive: 'x' } });
  await fails(apply(), 'unsafe-change: …nothing was restored');
  lose(rig, recordKey);
  await fails(apply(), 'unsafe-change');
});

cases<[Partial<Position>, 'backup' | 'backupWholeLog', object]>(
  'copies %s',
  {
    "a survivor's whole log": [{}, 'backupWholeLog', {}],
    'the state of one with a quorum': [{ hasQuorum: true }, 'backup', { consistency: 'local' }],
  },
  async (rig, position, method, options) => {
    const remote = await crashed(rig, positionOf(9, position));
    corrupt(rig, 'archive/x/parts');
    const planned = await plan(rig, force);
    expect(planned).toMatchObject({
      source: 'replica',
      from: 'm2',
      backupTimeMs: startMs,
      loss: like('Writes that m2 had not received'),
    });
    await planned.apply();
    expect([
      await restoredIndex(rig),
      remote[method].mock.calls,
      remote.open.size,
      rig.elapsedMs,
    ]).toEqual([9, [[options]], 0, 0]);
  },
);

cases<[() => object, string]>(
  'needs force if a member %s',
  {
    'has a quorum': [
      () => positionOf(9, { hasQuorum: true }),
      'unsafe-change: the cluster is running',
    ],
    'rejects the secret': [
      rejecting('wrong-secret'),
      'wrong-secret: m2, m3 rejected the connection',
    ],
    'rejects the certificate': [rejecting('tls-failed'), 'wrong-secret'],
  },
  async (rig, respond, error) => {
    (await crashed(rig)).respond = respond;
    rig.store({ members: [2, 3].map(entryOf) });
    await fails(plan(rig), error);
    expect(await plan(rig, { ...force, atMs: startMs })).toHaveProperty('source', 'backup');
  },
);

test('a failed copy leaves nothing behind', async (rig) => {
  await crashed(rig, positionOf(9));
  const before = rig.keys('');
  rig.on('put', down);
  await fails((await plan(rig)).apply(), 'bucket-failed');
  expect(rig.keys('')).toEqual(before);
});

test('only an operator may use a survivor without reading the backup', async (rig) => {
  const remote = await crashed(rig, positionOf(9));
  await backUp(rig, 'x', ['lost']);
  await fails(plan(rig, { keys: ['new'] }), 'wrong-secret: the backup object');
  await (await plan(rig, { keys: ['new'], ...force })).apply();
  expect(await restoredIndex(rig, ['new'])).toBe(9);
  const record = rig.store({ members: [entryOf(2)] });
  corrupt(rig, 'archive/x/');
  expect(await plan(rig)).toHaveProperty('source', 'replica');
  await fails(plan(rig, { ...force, revoked: record }), 'backup-damaged');
  remote.respond = down;
  await fails(plan(rig), 'backup-damaged');
});

test('a sealed backup needs no restore if it is complete and intact', async (rig) => {
  await writeSnapshot(rig.archive(), backupOf(rig, [{}, { name: 'h', id: 2, index: 9 }]));
  rig.store(sealedAt(5));
  const planned = await plan(rig);
  await planned.apply();
  expect([planned.source, planned.loss, rig.record!.epoch, rig.elapsedMs]).toEqual([
    'sealed',
    like('…Nothing is lost'),
    1,
    0,
  ]);
  expect(await plan(rig, { atMs: startMs })).toHaveProperty('source', 'backup');
  rig.store({ ...sealedAt(5), sealed: { groups: ['g', 'h'].map((name) => ({ name, index: 6 })) } });
  expect(await plan(rig)).toHaveProperty('source', 'backup');
  corrupt(rig, 'archive/x/parts');
  await fails(plan(rig), 'backup-damaged');
});

test('without a backup, only an operator starts the store empty', async (rig) => {
  const record = rig.store({ restores: 2 });
  await fails(requireBackup(initOf(rig), record), 'file-not-found: the bucket B has no backup');
  await fails(
    (await plan(rig, { revoked: record })).apply(),
    'backup-damaged: the bucket has no backup',
  );
  const { source, loss, apply } = await plan(rig);
  await apply();
  expect([source, loss, rig.record!.recovery]).toEqual([
    'empty',
    like('There is no backup'),
    { restores: 2 },
  ]);
});

test('replaces a missing record, and a damaged one by force, unless it is back', async (rig) => {
  await backUp(rig);
  const missing = await plan(rig);
  await missing.apply();
  corrupt(rig, recordKey);
  await fails(
    plan(rig),
    'backup-damaged: cluster.json in B is not a cluster record…--force cause=',
  );
  const damaged = await plan(rig, force);
  await damaged.apply();
  expect([missing.loss, damaged.loss, await restoredIndex(rig)]).toEqual([
    like('cluster.json is missing'),
    like('cluster.json is damaged'),
    5,
  ]);
  rig.store();
  await fails(damaged.apply(), 'unsafe-change');
  rig.on(recordKey, down);
  await fails(plan(rig, force), 'bucket-failed');
});

test('a directory must be of the latest cluster', async (rig) => {
  await crashed(rig);
  const from = (clusterId: number, isForced = false) =>
    plan(rig, {
      force: isForced,
      directory: {
        path: 'old',
        clusterId,
        backup: () => backupOf(rig, [{ index: 8 }]),
        reaches: async () => true,
      },
    });
  await fails(from(6, true), 'wrong-cluster: old does not belong');
  expect(await from(7)).toMatchObject({
    source: 'directory',
    from: 'old',
    loss: like('Writes that old had not received'),
  });
  lose(rig, recordKey);
  await fails(from(7), 'wrong-cluster: B has no cluster.json');
  await (await from(7, true)).apply();
  expect(await restoredIndex(rig)).toBe(8);
});

test('a copy of an earlier state counts the later restores, so its fencing tokens pass theirs', async (rig) => {
  const bucket = new MemoryBucket();
  const into = new RecordRepository(new BucketAccess({ bucket, location: 'C' }, rig.ports));
  await backUp(rig);
  const formerArchives = [{ id: recordOf().archive, restores: 1, replacedMs: startMs + 1 }];
  await rig.pass(10);
  await backUp(rig, 'later');
  rig.store({ archive: 'later', restores: 3, formerArchives });
  await (await planCopy(initOf(rig, { atMs: startMs }), into)).apply();
  expect(into.latest).toMatchObject({ restores: 3, recovery: { restores: 0 } });
});

cases<[Partial<ClusterRecord>, number | undefined, string]>(
  'copies %s into an empty bucket',
  {
    'a sealed store': [sealedAt(5), undefined, 'every write'],
    'an earlier state': [{}, startMs, 'the writes up to 2026'],
  },
  async (rig, fields, atMs, kept) => {
    const bucket = new MemoryBucket();
    const into = new RecordRepository(new BucketAccess({ bucket, location: 'C' }, rig.ports));
    await bucket.put('archive/interrupted/parts/0', Uint8Array.of(1));
    await backUp(rig);
    rig.store({ ...fields, isUpgraded: true });
    const { apply, ...outcome } = await planCopy(initOf(rig, { atMs }), into);
    expect(outcome).toEqual({
      source: 'backup',
      backupTimeMs: startMs,
      unreachable: [],
      loss: like(`The copy has ${kept}`),
    });
    await apply();
    const { recovery, isUpgraded = false } = into.latest!;
    expect([
      isUpgraded,
      (await readArchive(into.access.archive(recovery!.archive!, [])))!.groups,
    ]).toEqual([atMs === undefined, [{ name: 'g', index: 5 }]]);
    // As if the copy had been interrupted before its last write.
    await bucket.delete(recordKey);
    await (await planCopy(initOf(rig), into)).apply();
    expect(into.latest!.formerArchives[0]).toMatchObject({ id: recovery!.archive, replacedMs: 0 });
    await writeSnapshot(into.access.archive(into.latest!.archive, []), backupOf(rig));
    await bucket.delete(recordKey);
    await fails(planCopy(initOf(rig), into), 'file-exists: the bucket C holds a store');
    bucket.objects.clear();
    await into.update(() => recordOf());
    corrupt(rig, recordKey);
    await fails(planCopy(initOf(rig), into), 'file-exists');
  },
);

test('a backup that has lost its manifest yields to an abandoned one only by force', async (rig) => {
  await writeSnapshot(rig.archive('abandoned'), backupOf(rig, [{ index: 1 }]));
  await crashed(rig);
  lose(rig, 'archive/x/snapshots');
  await fails(plan(rig), 'backup-damaged: …archive/x/snapshots');
  await (await plan(rig, force)).apply();
  expect(await restoredIndex(rig)).toBe(1);
});

/** A directory whose log ends at index 4. */
function directoryOf(rig: Rig, epoch: Partial<ClusterRecord>): StoppedReplica {
  const seen = recordOf(epoch);
  return {
    ...{ path: 'dir', clusterId: seen.clusterId, seen },
    backup: () => backupOf(rig, [{ index: 4 }]),
    reaches: async (ends) => ends.every(({ index }) => index <= 4),
  };
}

test('a directory is compared with the source of a restore that has not started', async (rig) => {
  await crashed(rig);
  // The record has gone back, so the directory is of a later epoch even after this restore.
  await (await plan(rig)).apply();
  const directory = directoryOf(rig, { epoch: 5, clusterId: 8 });
  await fails(plan(rig, { directory }), 'unsafe-change: dir is older than the backup');
});

test('a directory is compared with its own backup, however many restores the record lacks', async (rig) => {
  await backUp(rig, 'y');
  rig.store();
  const directory = directoryOf(rig, { epoch: 5, clusterId: 8, archive: 'y', restores: 1 });
  await fails(plan(rig, { directory }), 'unsafe-change: dir is older than the backup');
});

test("a directory's fencing tokens pass those of a restore that the record lacks", async (rig) => {
  await crashed(rig);
  await writeSnapshot(rig.archive('later'), backupOf(rig, [{ index: 9 }]));
  const later = new Objects(rig.archive('later'));
  await createSegment(later, { ...successor(await readHead(later), 8), completeMs: startMs + 1 });
  await (await plan(rig, { ...force, directory: directoryOf(rig, {}) })).apply();
  expect(rig.record).toMatchObject({ restores: 2, recovery: { restores: 0 } });
});

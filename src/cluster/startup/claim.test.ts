import { expect } from 'vitest';
import { backUp, backupOf, corrupt } from '../../../test/cluster/unit/backups.ts';
import { fails } from '../../../test/cluster/unit/patterns.ts';
import { cases, type Rig, recordOf, test } from '../../../test/cluster/unit/rig.ts';
import type { ArchivedGroup } from '../../member/archive/archive.ts';
import { writeSnapshot } from '../../member/archive/read-archive.ts';
import { readAnchor } from '../../member/backup/clock-anchor.ts';
import type { ClusterRecord } from '../record/record.ts';
import { ReplicaDirectory } from '../replica/directory.ts';
import { foundEmptyCluster, prepareBootstrap, prepareRestore } from './claim.ts';

async function claiming(rig: Rig) {
  const { ports, records, stop } = rig;
  const directory = await ReplicaDirectory.open(ports);
  const host = { ports, records, stop, directory, keys: [], kind: 'machines' as const };
  const restore = async (record: ClusterRecord) =>
    prepareRestore(host, record, { name: 'next', local: await directory.read() });
  return { host, directory, restore };
}

const group = { name: 'g', index: 5 };
const sealedAt = (...groups: ArchivedGroup[]) => ({ sealed: { groups } });
const lacking = 'backup-damaged: the backup in B lacks objects…quorate restore';
const ignoring = 'backup-damaged: cluster.json in B is damaged…archive/x…--force';
const afterRestore = { archive: 'y', formerArchives: [{ id: 'x', restores: 0, replacedMs: 0 }] };

test('an empty store is prepared only in a bucket without a backup', async (rig) => {
  const { host, directory } = await claiming(rig);
  await rig.memory.put('secret', Uint8Array.of(1));
  await prepareBootstrap(host, 'first');
  await backUp(rig);
  await fails(
    prepareBootstrap(host, 'second'),
    'backup-damaged: the bucket B has a backup but no cluster.json',
  );
  rig.store();
  await prepareBootstrap(host, 'third');
  expect(await directory.read()).toMatchObject({
    identity: { name: 'first' },
    marker: { claimsAfter: 0, lacksBackup: true },
  });
});

cases<[Partial<ClusterRecord>, lacksBackup: boolean]>(
  'prepares a claim on %s',
  {
    'a sealed backup': [
      { sealed: { groups: [group], clockOffsetMs: 42 }, recovery: { restores: 0, atMs: 0 } },
      false,
    ],
    "a restore's source": [
      { ...afterRestore, restores: 3, recovery: { archive: 'x', restores: 1 } },
      false,
    ],
    'a restore without a backup': [{ archive: 'y', recovery: { restores: 0 } }, true],
  },
  async (rig, fields, lacksBackup) => {
    const { restore, directory } = await claiming(rig);
    const record = rig.store(fields);
    await writeSnapshot(rig.archive(), backupOf(rig, [{}, { name: 'h', id: 2 }]));
    await restore(record);
    expect(await directory.read()).toMatchObject({
      identity: { name: 'next' },
      marker: { storeId: 's', claimsAfter: 1, archive: record.archive, lacksBackup },
    });
    expect(await readAnchor(rig.ports.disk)).toBe(fields.sealed?.clockOffsetMs);
  },
);

cases<[Partial<ClusterRecord>, string]>(
  'refuses a record with %s',
  {
    'a seal beyond the backup': [sealedAt({ ...group, index: 6 }), lacking],
    'a seal of another group': [sealedAt(group, { ...group, name: 'h' }), lacking],
    'a backup that is gone': [{ ...sealedAt(), archive: 'y' }, lacking],
    'no seal beside its backup': [{}, ignoring],
    'no source beside a former backup': [afterRestore, ignoring],
    'a time before the backup': [
      { ...afterRestore, recovery: { archive: 'x', restores: 0, atMs: 0 } },
      'out-of-range',
    ],
  },
  async (rig, fields, error) => {
    await backUp(rig);
    await fails((await claiming(rig)).restore(rig.store(fields)), error);
  },
);

test('an unreadable backup leaves the old member alone', async (rig) => {
  const { restore, directory } = await claiming(rig);
  const record = recordOf(sealedAt(group));
  await foundEmptyCluster(rig.ports, 'old');
  await backUp(rig);
  corrupt(rig, 'archive/x/parts');
  await fails(restore(rig.store(record)), 'backup-damaged');
  // The replica that has started the next epoch may have deleted the objects.
  rig.store({ epoch: 2 });
  await restore(record);
  await backUp(rig, 'x', ['key']);
  await fails(restore(record), 'wrong-secret: `cluster.encryptionKey` lacks');
  expect((await directory.read()).identity!.name).toBe('old');
});

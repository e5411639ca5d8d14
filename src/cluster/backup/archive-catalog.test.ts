import { expect, vi } from 'vitest';
import { backupOf, lose } from '../../../test/cluster/unit/backups.ts';
import { type Rig, recordOf, settingsOf, startMs, test } from '../../../test/cluster/unit/rig.ts';
import { writeSnapshot } from '../../member/archive/read-archive.ts';
import { termsPerRestore } from '../../member/backup/restore-bumps.ts';
import { BucketAccess } from '../record/bucket-access.ts';
import { archiveIds, rankArchives } from './archive-catalog.ts';
import { OrphanSweep } from './orphan-sweep.ts';

async function backUpAt(rig: Rig, id: string, index: number, term = 1): Promise<void> {
  await writeSnapshot(rig.archive(id), backupOf(rig, [{ index, term }]));
  await rig.pass(10);
}

test('finds the archives without listing their objects', async ({ memory, ports }) => {
  for (const id of ['a', 'a-b', 'a0'])
    for (let at = 0; at < 500; at++) await memory.put(`archive/${id}/log/${at}`, Uint8Array.of(1));
  const list = vi.spyOn(memory, 'list');
  expect(await archiveIds(new BucketAccess({ bucket: memory, location: 'B' }, ports))).toEqual([
    'a-b',
    'a',
    'a0',
  ]);
  expect(list).toHaveBeenCalledTimes(4);
});

test('ranks archives by restore and log position, whatever their clocks say', async (rig) => {
  await backUpAt(rig, 'restored', 3, termsPerRestore + 1);
  await backUpAt(rig, 'long', 9);
  await backUpAt(rig, 'short', 5, 4);
  const ranked = await rankArchives({ records: rig.records, keys: [] }, [
    'long',
    'none',
    'restored',
    'short',
  ]);
  expect(ranked.map(({ id }) => id)).toEqual(['short', 'long', 'restored']);
});

test('abandoned archives expire, unless they have newer data or an operator has named them', async (rig) => {
  for (const [id, index] of Object.entries({
    x: 5,
    '1-a': 3,
    '1-b': 3,
    '1-c': 9,
    '1-d': 9,
    saved: 3,
  }))
    await backUpAt(rig, id, index);
  lose(rig, 'archive/1-b/snapshots/');
  lose(rig, 'archive/1-d/snapshots/');
  const member = { stopped: rig.stop, logger: rig.logger };
  const sweep = new OrphanSweep({ member, records: rig.records, settings: settingsOf() });
  const leftAfter = async (hours: number) => {
    rig.pausedMs = hours * 3_600_000;
    vi.spyOn(rig.clock, 'wallMs').mockReturnValue(startMs + rig.pausedMs);
    await sweep.run(recordOf());
    return archiveIds(rig.records.access);
  };
  expect(await leftAfter(23)).toHaveLength(6);
  expect(await leftAfter(36)).toEqual(['1-c', '1-d', 'saved', 'x']);
});

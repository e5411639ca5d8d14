import { expect } from 'vitest';
import { backUp, corrupt } from '../../../test/cluster/unit/backups.ts';
import { fails, like, textOf } from '../../../test/cluster/unit/patterns.ts';
import { cases, down, type Rig, recordOf, startMs, test } from '../../../test/cluster/unit/rig.ts';
import { Objects } from '../../member/archive/objects.ts';
import { createSegment, emptyHead } from '../../member/archive/segment.ts';
import type { ClusterRecord, Lease } from '../record/record.ts';
import {
  type BackupHost,
  findBackup,
  rebuiltRecord,
  uploadKeys,
  watchBackup,
  withListedBackup,
} from './bucket-backup.ts';

const hostOf = ({ records }: Rig, more: Partial<BackupHost> = {}) => ({
  records,
  keys: [],
  ...more,
});
const former = (id: string, restores: number, elapsedMs: number) => ({
  id,
  restores,
  replacedMs: startMs + elapsedMs,
});

/** Makes a snapshot in each archive, 100 ms apart. */
async function backUpAll(rig: Rig, ...ids: string[]): Promise<void> {
  for (const id of ids) await backUp(rig, id).then(() => rig.pass(100));
}

test('a lost record is rebuilt around the archive that was written last', async (rig) => {
  await fails(rebuiltRecord(hostOf(rig)), 'file-not-found: the bucket B has no cluster');
  await backUpAll(rig, 'c', 'a', 'b', 'a');
  expect(await rebuiltRecord(hostOf(rig))).toMatchObject({
    archive: 'a',
    restores: 2,
    formerArchives: [former('c', 0, 200), former('b', 1, 100)],
  });
  await createSegment(new Objects(rig.archive('c')), {
    ...emptyHead,
    sequence: 4,
    completeMs: startMs + 900,
  });
  await backUp(rig, 'd', ['key']);
  corrupt(rig, 'archive/b/log');
  expect(await rebuiltRecord(hostOf(rig))).toHaveProperty('archive', 'c');
  rig.on('get archive', down);
  await fails(rebuiltRecord(hostOf(rig)), 'bucket-failed');
});

const formerArchives = [former('a', 0, 100), former('b', 1, 200)];
const recovery = { archive: 'a', restores: 0 };

cases<[Partial<ClusterRecord>, string]>(
  'the backup of a record that names %s',
  {
    'an existing one': [{ archive: 'a' }, 'a'],
    none: [{}, 'b'],
    'the source of a restore': [{ formerArchives, recovery }, 'x'],
    'no source': [{ formerArchives }, 'b'],
    'a source that is older than an unknown backup': [
      { formerArchives: formerArchives.slice(0, 1), recovery },
      'b',
    ],
  },
  async (rig, fields, archive) => {
    await backUpAll(rig, 'a', 'b');
    expect(await withListedBackup(hostOf(rig), recordOf(fields))).toEqual(
      recordOf({ ...fields, archive }),
    );
  },
);

test('a time selects the backup that was current then', async (rig) => {
  const find = async (elapsedMs?: number, fields: Partial<ClusterRecord> = {}) => {
    const host = hostOf(rig, { atMs: elapsedMs && startMs + elapsedMs });
    return (await findBackup(host, recordOf({ formerArchives, recovery, restores: 2, ...fields })))
      ?.recovery;
  };
  await backUpAll(rig, 'a', 'b');
  expect([await find(), await find(undefined, { recovery: { restores: 0 } })]).toEqual([
    recovery,
    undefined,
  ]);
  await fails(find(200), 'out-of-range: there is no backup as of 2026');
  await backUp(rig);
  expect([await find(99), await find(199), await find()]).toEqual([
    { ...recovery, atMs: startMs + 99 },
    { archive: 'b', restores: 1, atMs: startMs + 199 },
    { archive: 'x', restores: 2 },
  ]);
  await fails(find(-1), 'out-of-range: …it covers 2026-01-01T00:00:00.000Z');
});

const lease = { durationMs: 12_000, sessionTtlMs: 1, renewals: 1 };
const renew = (rig: Rig) => rig.store({ lease: { ...lease, renewals: 2 } });

cases<[Lease | undefined, (rig: Rig) => unknown, number, string]>(
  'the watch of %s',
  {
    'an idle backup': [undefined, () => {}, 3_000, 'idle'],
    'a growing backup': [undefined, backUp, 3_000, 'unsafe-change: the backup is still growing'],
    'an idle lease': [lease, () => {}, 4_500, 'idle'],
    'a lease that ends': [lease, (rig) => rig.store(), 4_500, 'idle'],
    'a renewed lease': [lease, renew, 4_500, 'unsafe-change: the lease is still being renewed'],
    'a revoked lease': [{ ...lease, isRevoked: true }, renew, 3_000, 'idle'],
  },
  async (rig, found, event, tookMs, outcome) => {
    const check = await watchBackup(rig.records, rig.store({ lease: found }), Promise.resolve());
    await event(rig);
    expect([await check().then(() => 'idle', textOf), rig.elapsedMs]).toEqual([
      like(outcome),
      tookMs,
    ]);
  },
);

test("an upload needs the backup's key, which any intact object shows", async (rig) => {
  const keysFor = (keys: string[], mayChange = false) =>
    uploadKeys(hostOf(rig, { keys }), recordOf({ recovery }), mayChange);
  const error = 'wrong-secret: the backup in B is encrypted';
  await backUp(rig, 'a');
  expect(await keysFor(['new'])).toEqual(['new']);
  await backUp(rig, 'a', ['key ']);
  expect(await keysFor(['key\n', 'key '])).toEqual(['key ', 'key\n', 'key ']);
  expect(await keysFor(['new', 'key '])).toEqual(['new', 'key ']);
  expect(await keysFor(['new'], true)).toEqual(['new']);
  await fails(keysFor([], true), error);
  for (const folder of ['log', 'snapshots', 'parts']) {
    await fails(keysFor(['new']), error);
    corrupt(rig, `archive/a/${folder}`);
  }
  expect(await keysFor([])).toEqual([]);
  rig.on('get', down);
  await fails(keysFor([]), 'bucket-failed');
});

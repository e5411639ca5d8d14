import { expect } from 'vitest';
import { lose } from '../../../test/cluster/unit/backups.ts';
import { FakeMember } from '../../../test/cluster/unit/fake-member.ts';
import { fakeDirectory } from '../../../test/cluster/unit/parts.ts';
import { soonAfter } from '../../../test/cluster/unit/patterns.ts';
import {
  bootMs,
  cases,
  down,
  hang,
  type Rig,
  startMs,
  test,
} from '../../../test/cluster/unit/rig.ts';
import { type ClusterRecord, recordKey, type Seal } from '../record/record.ts';
import { expireBackups } from './expiry.ts';
import { prepareSeal, type SealInit } from './sealing.ts';

const seal = { groups: [{ name: 'g', index: 5 }] };
const success = 'info: sealed the backup; the next replica will restore it epoch=1';
const failure = (reason: string) =>
  `error: could not seal the backup: ${reason}. The newest writes may be only in data:… err=`;

function sealing(rig: Rig, fields: Partial<ClusterRecord> = {}) {
  const fake = new FakeMember(rig);
  const init: SealInit = {
    ports: rig.ports,
    records: rig.records,
    member: fake.control,
    dataDir: 'data',
    record: rig.store(fields),
    directory: fakeDirectory(),
    deadlineMs: bootMs + 20_000,
    lacksBackup: false,
    settings: { keys: [], retentionMs: 1_000 },
  };
  return { fake, init };
}

test('applies, uploads and marks, and seals only after the member has stopped', async (rig) => {
  const { fake, init } = sealing(rig);
  fake.group.appliedIndex--;
  rig.clock.after(10, () => fake.group.appliedIndex++);
  expect(await rig.timed(prepareSeal(init, async () => seal))).toBe(10);
  expect(init.directory.markSealed).toHaveBeenCalledWith({
    storeId: 's',
    claimsAfter: 1,
    archive: 'x',
    lacksBackup: false,
  });
  expect(rig.record!.state).toBe('running');
  await fake.close();
  expect(rig.record).toMatchObject({ state: 'sealed', sealed: seal, isUpgraded: true });
  rig.expectLog(success);
});

test('seals nothing if the log is not applied in time', async (rig) => {
  const { fake, init } = sealing(rig);
  fake.group.appliedIndex--;
  await prepareSeal({ ...init, deadlineMs: bootMs + 5 }, async () => seal);
  await fake.close();
  expect(rig.requests).toEqual([]);
  rig.expectLog(failure('no response within 5 ms'));
});

test('the timeout doubles with each attempt, until the deadline', async (rig) => {
  const { fake, init } = sealing(rig);
  const times: number[] = [];
  rig.on('', () => times.push(rig.elapsedMs) && hang());
  await prepareSeal(init, async () => seal);
  expect(await rig.timed(fake.close())).toBe(20_000);
  expect(times).toEqual([0, 3_000, 9_000, 19_000].map((dueMs) => soonAfter(dueMs, 900)));
  rig.expectLog(failure('…within 20000 ms'));
});

const changed = failure('the record was changed by someone else');

cases<[Partial<ClusterRecord> | undefined, string]>(
  'the seal finds %s',
  {
    'the next epoch': [{ epoch: 2 }, success],
    'a restore': [{ epoch: 2, restores: 1 }, changed],
    'another store': [{ epoch: 2, storeId: 't' }, changed],
    'another backup': [{ archive: 'y' }, changed],
    'no record': [undefined, changed],
  },
  async (rig, found, line) => {
    const { fake, init } = sealing(rig);
    await prepareSeal(init, async () => seal);
    if (found) rig.store(found);
    else lose(rig, recordKey);
    await fake.close();
    rig.expectLog(line);
  },
);

const formerArchives = [
  { id: 'old', restores: 0, replacedMs: startMs - 1_001 },
  { id: 'young', restores: 0, replacedMs: startMs - 1_000 },
];

cases<[Seal | undefined, number]>(
  'expired backups are %s',
  { 'deleted after the seal': [seal, 1], 'kept without a new backup': [undefined, 2] },
  async (rig, uploaded, left) => {
    const { fake, init } = sealing(rig, { formerArchives });
    for (const { id } of formerArchives)
      await rig.memory.put(`archive/${id}/object`, Uint8Array.of(1));
    await prepareSeal(init, async () => uploaded);
    await fake.close();
    expect(rig.keys('archive/')).toEqual(
      ['archive/old/object', 'archive/young/object'].slice(-left),
    );
  },
);

cases<[() => unknown, number, number, string]>(
  'the deletion ends %s',
  {
    'after five seconds': [hang, 9_000, 5_000, 'info'],
    'at the deadline': [hang, 300, 300, 'info'],
    'if the bucket fails': [down, 9_000, 1_750, 'warn'],
  },
  async (rig, fault, leftMs, tookMs, level) => {
    const { init } = sealing(rig, { formerArchives });
    rig.on('old', fault);
    expect(await rig.timed(expireBackups({ ...init, deadlineMs: bootMs + leftMs }))).toBe(tookMs);
    rig.expectLog(`${level}: some expired objects of the backup are left for the next run err=`);
  },
);

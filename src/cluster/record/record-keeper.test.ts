import { expect, vi } from 'vitest';
import { lose } from '../../../test/cluster/unit/backups.ts';
import { entryOf, FakeMember } from '../../../test/cluster/unit/fake-member.ts';
import { fakeDirectory, keeperOf } from '../../../test/cluster/unit/parts.ts';
import { between, fails, like, textOf } from '../../../test/cluster/unit/patterns.ts';
import {
  cases,
  down,
  hang,
  type Rig,
  recordOf,
  settingsOf,
  startMs,
  test,
} from '../../../test/cluster/unit/rig.ts';
import type { RecordRequest } from '../messages.ts';
import type { ClusterOptions } from '../options.ts';
import { BucketAccess } from './bucket-access.ts';
import { type ClusterRecord, RecordRepository, recordKey } from './record.ts';
import type { KeeperInit } from './record-keeper.ts';
import { answerRelay, relayRoutes } from './record-relay.ts';

const current = { members: [entryOf(1)], isUpgraded: true };
const reads = (rig: Rig) =>
  rig.requests.splice(0).filter((each) => each === 'get cluster.json').length;

async function started(rig: Rig, fake = new FakeMember(rig), more: Partial<KeeperInit> = {}) {
  const keeper = keeperOf(rig, fake, more);
  keeper.start();
  await rig.pass();
  return keeper;
}

cases<[Partial<ClusterRecord>, number[], Partial<ClusterRecord> | undefined]>(
  'the member %s',
  {
    'leaves a current record alone': [{ members: [2, 1].map(entryOf) }, [], undefined],
    'adds itself': [{ members: [entryOf(2)] }, [], { members: [2, 1].map(entryOf) }],
    'corrects its address': [{ members: [{ ...entryOf(1), address: 'old:1' }] }, [], current],
    'drops removed members': [{ members: [1, 2].map(entryOf) }, [2], current],
    'records the upgrade': [{ isUpgraded: undefined }, [], current],
    'does not return once it is removed': [{ members: [] }, [1], undefined],
  },
  async (rig, found, removed, written) => {
    const fake = new FakeMember(rig);
    const [directory, onRecord] = [fakeDirectory(), vi.fn()];
    fake.state.removed = removed;
    rig.store({ ...current, ...found });
    await started(rig, fake, { directory, onRecord });
    expect(rig.record).toMatchObject(written ?? { serial: 1 });
    expect(onRecord).toHaveBeenCalledExactlyOnceWith(rig.record);
    expect(directory.mark).not.toHaveBeenCalled();
    rig.expectLog();
  },
);

test('the record counts only from the start', async (rig) => {
  await rig.records.update(() => recordOf());
  const keeper = keeperOf(rig, new FakeMember(rig));
  expect([keeper.record, keeper.claimedStoreId]).toEqual([undefined, 's']);
  keeper.start();
  expect([keeper.record, keeper.claimedStoreId]).toEqual([rig.record, undefined]);
});

test('a missing record is created only with a leader, and keeps the history that was seen', async (rig) => {
  const fake = new FakeMember(rig);
  const directory = fakeDirectory();
  fake.system.leader = 0;
  const keeper = await started(rig, fake, { directory });
  expect([rig.record, keeper.failure]).toEqual([undefined, undefined]);
  fake.system.leader = 1;
  await rig.until(() => rig.record, 1_000);
  expect(keeper.storeId).toMatch(/^\w{16}$/);
  expect(directory.mark).toHaveBeenCalledWith({ storeId: rig.record!.storeId, lacksBackup: false });
  const history = { storeId: 't', epoch: 4, restores: 2, recoveries: 1 };
  rig.store(history);
  await rig.until(() => rig.records.latest?.epoch === 4);
  lose(rig, recordKey);
  await rig.until(() => rig.record);
  expect(rig.record).toMatchObject({ ...history, archive: expect.stringMatching(/^\w{16}$/) });
});

cases<[string | undefined, string, string]>(
  'a record of another cluster %s',
  {
    'stops a member of the same store': ['s', 'removed-member: …replaced in epoch 1', 'undefined'],
    'stops a member that adopts the bucket': [
      undefined,
      'wrong-cluster: …than the bucket B',
      'undefined',
    ],
    'is only reported by a member of another store': ['t', 'undefined', 'wrong-cluster'],
  },
  async (rig, storeId, ...expected) => {
    const fake = new FakeMember(rig);
    rig.store({ clusterId: 8 });
    const keeper = await started(rig, fake, { storeId });
    expect([fake.control.stopped.reason, keeper.failure].map(textOf)).toEqual(expected.map(like));
    expect([keeper.record, rig.record!.members]).toEqual([undefined, []]);
  },
);

test('it polls every few seconds, faster in an outage, and ends with the member', async (rig) => {
  const fake = new FakeMember(rig);
  rig.store(current);
  const keeper = await started(rig, fake);
  rig.on('', down);
  expect(await rig.timed(rig.until(() => !keeper.isWorking))).toBeGreaterThan(2_000);
  expect([reads(rig), rig.lines]).toEqual([2, []]);
  await rig.until(() => rig.lines.length, 2_000);
  rig.expectLog("warn: cannot use the cluster's record: …down");
  rig.heal();
  await rig.until(() => keeper.isWorking, 1_000);
  expect([keeper.failure, keeper.isWorking]).toEqual([undefined, true]);
  rig.on('', hang);
  await rig.pass(20_000);
  await fake.close();
  await rig.pass();
  expect([rig.timers.size, rig.lines]).toEqual([0, []]);
});

cases<[ClusterOptions, string]>(
  'a lost quorum is reported %s',
  {
    'with the command': [{}, 'If a majority…run: quorate restore --bucket B'],
    'with the lease': [{ recover: 'auto' }, 'Unless it returns…for 900 ms'],
  },
  async (rig, options, advice) => {
    const fake = new FakeMember(rig);
    rig.store({ ...current, lease: { durationMs: 900, sessionTtlMs: 1, renewals: 1 } });
    const keeper = await started(rig, fake, { settings: settingsOf(options) });
    const readsIn = async (delayMs: number) => {
      keeper.check();
      await rig.pass(delayMs);
      return reads(rig);
    };
    expect([await readsIn(100), await readsIn(100)]).toEqual([1, 0]);
    fake.system.leader = 0;
    expect([await readsIn(0), await readsIn(8_999), await readsIn(1)]).toEqual([
      1,
      between(8, 36),
      between(0, 1),
    ]);
    rig.expectLog();
    keeper.check();
    rig.expectLog(`warn: the cluster has no quorum (why). ${advice}`);
  },
);

cases<[Partial<ClusterRecord>]>(
  '%s takes over once its bucket is proven',
  { 'one of a pair': [{ pair: [1, 2] }], 'a sole voter': [{ sole: 1 }] },
  async (rig, fields) => {
    const fake = new FakeMember(rig, 2).assign([1, 2], { store: 's' });
    rig.store(fields);
    const keeper = await started(rig, fake, { mayTakeOver: () => rig.elapsedMs > 0 });
    fake.silentMs = 3_000;
    for (const evicted of [[], [2], [2]]) {
      keeper.check();
      await rig.pass(1);
      expect(fake.evicted).toEqual(evicted);
    }
    expect(rig.record).toMatchObject({ sole: 1, takeover: { by: 1, evicted: 2 } });
    rig.expectLog('warn: the other voter has failed… name=m2 epoch=2');
  },
);

test('the record is relayed while the own bucket fails', async (rig) => {
  const fake = new FakeMember(rig, 4);
  const other = new RecordRepository(
    new BucketAccess({ bucket: rig.memory, location: 'B' }, rig.ports),
  );
  await other.update(() => recordOf());
  fake.down = [2];
  fake.respond.mockImplementation((to, request) =>
    answerRelay(fake.control, to === 3 ? undefined : other, request as RecordRequest),
  );
  rig.on('', down);
  const keeper = await started(rig, fake);
  expect(rig.record).toMatchObject(current);
  await rig.pass(1_999);
  expect([keeper.isWorking, keeper.betterPlaced]).toEqual([true, undefined]);
  await rig.pass(1);
  expect(keeper.betterPlaced).toBe(4);
  expect(await relayRoutes(fake.control)[1]!.swap(Uint8Array.of(1), 'stale', undefined)).toBe(
    false,
  );
  rig.heal();
  await rig.pass(500);
  expect(keeper.betterPlaced).toBeUndefined();
  rig.on('', hang);
  fake.down = [2, 4];
  await fails(
    keeper.update(() => undefined, 50),
    'bucket-failed: …within 50 ms',
  );
});

test("a member relays only its own cluster's record, from a healthy bucket", async (rig) => {
  const { control } = new FakeMember(rig);
  const refuses = (records?: RecordRepository) =>
    fails(
      answerRelay(control, records, { type: 'get-record' }),
      'bucket-failed: this member cannot use the record',
    );
  await refuses();
  await rig.records.read();
  await refuses(rig.records);
  await rig.records.update(() => recordOf({ clusterId: 8, epoch: 2 }));
  await refuses(rig.records);
  await rig.records.update(() => recordOf({ epoch: 3 }));
  lose(rig, recordKey);
  await refuses(rig.records);
  rig.store();
  rig.records.access.isHealthy = false;
  await refuses(rig.records);
});

const expiredMs = startMs - 86_400_001;
const formerArchives = Object.entries({
  source: expiredMs,
  spare: expiredMs,
  young: expiredMs + 1,
}).map(([id, replacedMs]) => ({ id, replacedMs, restores: 0 }));

cases<[number, boolean, string[]]>(
  'the replaced backups that %s keeps',
  {
    'a follower': [2, false, ['source', 'spare', 'young']],
    'a coordinator without a backup': [1, false, ['source', 'young']],
    'a coordinator with a backup': [1, true, ['young']],
  },
  async (rig, leader, isBackedUp, kept) => {
    const fake = new FakeMember(rig, 2);
    fake.system.leader = leader;
    for (const { id } of formerArchives)
      await rig.memory.put(`archive/${id}/object`, Uint8Array.of(1));
    rig.store({ formerArchives, recovery: { archive: 'source', restores: 0 } });
    await started(rig, fake, { isBackedUp: () => isBackedUp });
    expect(rig.record!.formerArchives.map(({ id }) => id)).toEqual(kept);
    expect(rig.keys('archive/')).toEqual(kept.map((id) => `archive/${id}/object`));
  },
);

test('one deletion runs at a time, and a failed one is repeated until the member stops', async (rig) => {
  const fake = new FakeMember(rig);
  rig.store({ formerArchives });
  rig.on('list', down);
  (await started(rig, fake, { isBackedUp: () => true })).wake();
  await rig.pass(5_000);
  expect(rig.requests.at(-1)).toBe('list archive/source/snapshots/');
  await fake.close();
  await rig.pass();
  rig.expectLog(
    'info: could not check the bucket for abandoned backups',
    'warn: could not delete an expired backup; retrying err=',
  );
  expect(rig.timers.size).toBe(0);
});

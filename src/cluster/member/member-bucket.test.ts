import { expect, vi } from 'vitest';
import { FakeMember } from '../../../test/cluster/unit/fake-member.ts';
import { fakeDirectory, viewOf } from '../../../test/cluster/unit/parts.ts';
import { fails, like, soonAfter, textOf } from '../../../test/cluster/unit/patterns.ts';
import {
  cases,
  down,
  type Rig,
  recordOf,
  settingsOf,
  test,
} from '../../../test/cluster/unit/rig.ts';
import { QuorateError } from '../../base/errors.ts';
import { Archiver } from '../../member/archive/archiver.ts';
import type { Report } from '../messages.ts';
import type { ClusterOptions } from '../options.ts';
import type { ClusterRecord } from '../record/record.ts';
import type { Marker } from '../replica/directory.ts';
import type { RoleView } from '../roles/role-plan.ts';
import { MemberBucket, type MemberBucketInit } from './member-bucket.ts';

async function opened(rig: Rig, more: Partial<MemberBucketInit> = {}, size = 1) {
  const fake = new FakeMember(rig, size).assign([1]);
  if (rig.record === undefined) rig.store();
  const init = {
    ports: rig.ports,
    records: rig.records,
    member: fake.control,
    settings: settingsOf(),
    directory: fakeDirectory(),
    storeId: 's',
    mustStay: false,
    backupKey: undefined,
    owesSnapshot: false,
    isLeaving: () => false,
    mayTakeOver: () => true,
    wake: vi.fn(),
    onRecord: vi.fn(),
    longestSessionMs: async () => 0,
    requestGrant: vi.fn(async () => undefined),
    ...more,
  };
  const bucket = new MemberBucket(init);
  await rig.pass(100);
  return {
    ...init,
    fake,
    bucket,
    view: viewOf(fake),
    settle: () => bucket.settleClaim(rig.clock.monotonicMs() + 300, 'data'),
  };
}

function claiming(
  rig: Rig,
  fields: Partial<ClusterRecord> = {},
  more: Partial<MemberBucketInit> = {},
) {
  const before = rig.store({ state: 'sealed', recovery: { restores: 0 }, ...fields });
  return opened(rig, {
    claimed: {
      before,
      claim: { storeId: 's', clusterId: 7, claimsAfter: before.epoch, archive: 'x' },
    },
    ...more,
  });
}

const unconfirmed = 'the store has not been started in the bucket yet';

test('only the coordinator uploads, to the archive in the record', async (rig) => {
  const { bucket, view, fake } = await opened(rig);
  const start = vi.spyOn(Archiver.prototype, 'start');
  const holdsLog = async (current?: RoleView) => {
    bucket.step(current);
    await rig.pass();
    expect(bucket.archiver === undefined).toBe(current === undefined);
    return fake.group.log.neededAfter < Infinity;
  };
  expect([await holdsLog(), await holdsLog(view), await holdsLog(view), await holdsLog()]).toEqual([
    false,
    true,
    true,
    false,
  ]);
  await rig.records.update(() => recordOf({ archive: 'y' }));
  await holdsLog(view);
  expect([start.mock.calls.length, rig.keys('archive/y/snapshots').length]).toEqual([2, 1]);
  await fake.close();
  expect(fake.group.log.neededAfter).toBe(Infinity);
});

test('the coordinator uploads with the first key that all have reported', async (rig) => {
  const { bucket, fake } = await opened(
    rig,
    { settings: settingsOf({ encryptionKey: ['new', 'old'] }) },
    2,
  );
  const create = vi.spyOn(fake.control, 'archiver');
  const both = bucket.keyIds!;
  const keyWith = (keyIds: Report['keyIds']) => {
    Object.assign(fake.reports, { 1: { keyIds: both }, 2: { keyIds } });
    bucket.step(viewOf(fake));
    return bucket.archiver && create.mock.lastCall![0].archive.keys[0];
  };
  expect([null, both.slice(1), null, both].map(keyWith)).toEqual([undefined, 'old', 'old', 'new']);
  bucket.step(undefined);
  expect(keyWith(null)).toBeUndefined();
});

test('the member stops if its keys cannot be derived', async (rig) => {
  vi.spyOn(rig.ports.crypto, 'scrypt').mockImplementation((_, answer) =>
    answer(new QuorateError('over-quota', 'no')),
  );
  const { member, bucket, view } = await opened(rig, {
    settings: settingsOf({ encryptionKey: 'key' }),
  });
  bucket.step(view);
  expect([textOf(member.stopped.reason), bucket.archiver]).toEqual([
    'member-failed: could not derive the encryption keys cause=no',
    undefined,
  ]);
});

test('a member serves once it has caught up, and asks for at most a minute of TTL in advance', async (rig) => {
  const { bucket, fake, requestGrant } = await opened(rig, {
    settings: { ...settingsOf(), sessionTtlMs: 90_000 },
  });
  expect([bucket.obstacle(), bucket.stepMsMax]).toEqual([
    'this member has not caught up',
    Infinity,
  ]);
  fake.assign([1], { isLeased: true }).control.own.hasCaughtUp = true;
  bucket.share.wake();
  await rig.until(() => vi.mocked(requestGrant).mock.lastCall, 100);
  expect([bucket.obstacle(), bucket.stepMsMax]).toEqual([like('the store is paused'), 2_500]);
  expect(requestGrant).toHaveBeenCalledWith(60_000);
});

cases<[ClusterOptions['recover'], ClusterRecord | undefined, ...string[]]>(
  'the warning about recovery %s',
  {
    'without a lease': ['auto', recordOf(), "warn: `cluster.recover: 'auto'` is not in effect"],
    'with a lease': ['auto', recordOf({ lease: { durationMs: 1, sessionTtlMs: 1, renewals: 1 } })],
    'without a record': ['auto', undefined],
    'without the option': ['manual', recordOf()],
  },
  async (rig, recover, record, ...lines) => {
    const { bucket, view } = await opened(rig, { settings: settingsOf({ recover }) });
    for (rig.pausedMs of [0, 30_000]) bucket.step({ ...view, record });
    rig.expectLog(...lines);
  },
);

test('a ready voter that can use the bucket is asked to lead', async (rig) => {
  const { bucket, view, fake } = await opened(rig, {}, 2);
  vi.spyOn(bucket.keeper, 'betterPlaced', 'get').mockReturnValue(2);
  for (const change of [{ isVoter: false }, { state: 'leaving' }, {}] as const)
    bucket.step({ ...view, members: view.members.map((each) => ({ ...each, ...change })) });
  expect(fake.system.step).toHaveBeenCalledExactlyOnceWith({
    type: 'transfer-leadership',
    target: 2,
  });
});

test('a new store fills a backup of its own, and then confirms its claim', async (rig) => {
  const { bucket, view, directory, onRecord } = await claiming(
    rig,
    { epoch: 0 },
    { lacksBackup: true },
  );
  bucket.step(view);
  expect([await bucket.backUpEarly(), bucket.obstacle()]).toEqual([undefined, unconfirmed]);
  await fails(bucket.confirm(undefined), unconfirmed);
  await Promise.all([bucket.confirm(view), bucket.confirm(view)]);
  expect(rig.record).toMatchObject({ state: 'running', archive: '1-7', sole: 1, isUpgraded: true });
  expect(directory.mark).toHaveBeenCalledExactlyOnceWith({ storeId: 's', lacksBackup: false });
  expect(onRecord).toHaveBeenCalledWith(rig.record);
  rig.expectLog(
    'debug: uploaded a snapshot',
    'info: started an epoch of the store epoch=1',
    'warn: founded a new, empty store, because the bucket B',
  );
});

cases<[Partial<RoleView>]>(
  'a confirmation names no voter %s',
  {
    'before the assignment is settled': [{ isSettled: false }],
    'of two': [{ roles: { revision: 1, voters: [1, 2] } }],
    'before the assignment': [{ roles: { revision: 0 } }],
  },
  async (rig, change) => {
    const { bucket, view } = await claiming(rig);
    await bucket.confirm({ ...view, ...change });
    const { sole, pair, isUpgraded } = rig.record!;
    expect([sole, pair, isUpgraded, bucket.firstBackup.isDue]).toEqual([
      undefined,
      undefined,
      true,
      false,
    ]);
    rig.expectLog('info: started an epoch');
  },
);

test('a member whose claim has lost stops', async (rig) => {
  const { bucket, view, member } = await claiming(rig);
  rig.store({ epoch: 2, clusterId: 8 });
  await fails(bucket.confirm(view), 'removed-member: another replica has started');
  expect([member.stopped.aborted, rig.lines]).toEqual([true, []]);
});

test('a claim that was given up is never confirmed, and an unsealed directory stays needed', async (rig) => {
  const { bucket, view, settle } = await claiming(rig, { state: 'running' });
  expect(await settle()).toBe(false);
  rig.expectLog('warn: closing without having left the cluster: it was still starting. Keep data');
  await fails(bucket.confirm(view), 'removed-member');
  expect(rig.requests).toEqual([]);
});

cases<[(rig: Rig) => unknown, isWon: boolean, tookMs: number, ...string[]]>(
  'a confirmation without a response %s',
  {
    'is withdrawn': [(rig) => rig.heal(), false, 0],
    'has taken effect': [
      (rig) => [rig.heal(), rig.store({ epoch: 2 })],
      true,
      0,
      'info: started an epoch',
    ],
    'stays in doubt': [() => {}, false, 300, 'warn: …it was still starting (…down)'],
  },
  async (rig, event, isWon, tookMs, ...lines) => {
    const { bucket, view, settle } = await claiming(rig);
    rig.on('swap cluster.json', down);
    await fails(bucket.confirm(view), 'bucket-failed');
    event(rig);
    expect([await settle(), rig.elapsedMs - 100]).toEqual([isWon, soonAfter(tookMs)]);
    rig.expectLog(...lines);
  },
);

cases<[Partial<MemberBucketInit>, isUploaded: boolean]>(
  'others wait for the backup of %s',
  {
    'a claimant from openMember()': [{ mustStay: true }, true],
    'a store that owes a snapshot': [{ owesSnapshot: true }, false],
  },
  async (rig, init, isUploaded) => {
    const { bucket, view } = await claiming(rig, {}, init);
    expect(await bucket.backUpEarly()).toBeUndefined();
    await bucket.confirm(view);
    bucket.step(view);
    expect(bucket.delayFor({ type: 'ask', id: 'q' })).toEqual({
      reason: 'the first backup is not complete',
      barsEntry: false,
    });
    await rig.pass(200);
    expect(bucket.delayFor({ type: 'status' }) === undefined).toBe(isUploaded);
  },
);

cases<[boolean, Marker[]]>(
  'the first backup is %s',
  {
    'noted in the directory': [false, [{ storeId: 's' }]],
    'not noted by a leaving member': [true, []],
  },
  async (rig, isLeaving, marks) => {
    const { bucket, view, directory } = await opened(rig, {
      storeId: 'earlier',
      lacksBackup: true,
      isLeaving: () => isLeaving,
    });
    bucket.step(view);
    await bucket.backUpEarly();
    expect(vi.mocked(directory.mark).mock.calls.flat()).toEqual([
      { storeId: 's', lacksBackup: true },
      ...marks,
    ]);
  },
);

test('a coordinator that has begun to encrypt never goes back to the clear', async (rig) => {
  const settings = settingsOf({ encryptionKey: 'key' });
  const { bucket, fake } = await opened(rig, { settings, backupKey: '' }, 2);
  for (const keyIds of [bucket.keyIds, []]) {
    Object.assign(fake.reports, { 1: { keyIds: bucket.keyIds }, 2: { keyIds } });
    bucket.step(viewOf(fake));
    await rig.pass(200);
    expect(bucket.uploadKeyId, String(bucket.archiver?.failure)).toBe(bucket.keyIds![0]);
  }
});

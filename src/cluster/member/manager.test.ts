import { expect, onTestFinished, vi } from 'vitest';
import { endpointOf, FakeMember } from '../../../test/cluster/unit/fake-member.ts';
import { applicationOf, fakeDirectory } from '../../../test/cluster/unit/parts.ts';
import {
  between,
  fails,
  like,
  rejecting,
  soonAfter,
  textOf,
} from '../../../test/cluster/unit/patterns.ts';
import { positionOf } from '../../../test/cluster/unit/remote.ts';
import {
  bootMs,
  cases,
  down,
  hang,
  type Rig,
  settingsOf,
  test,
} from '../../../test/cluster/unit/rig.ts';
import { encodeJson } from '../../base/json-bytes.ts';
import { currentKeyId } from '../../member/archive/object-format.ts';
import { Objects } from '../../member/archive/objects.ts';
import { readSegment } from '../../member/archive/segment.ts';
import { placeAnchor } from '../../member/backup/clock-anchor.ts';
import { keyIdsOf } from '../backup/backup-keys.ts';
import {
  decodeMessage,
  type FlushProgress,
  type Report,
  type RolesRequest,
  type Verdict,
} from '../messages.ts';
import { busyMs, calmMs } from '../pacer.ts';
import type { ClusterRecord, Seal } from '../record/record.ts';
import { Lifecycle } from '../replica/lifecycle.ts';
import { Coordinator } from '../roles/coordinator.ts';
import { Manager, type ManagerInit } from './manager.ts';
import { MemberControl } from './member-control.ts';

function managing(rig: Rig, fake: FakeMember, more: Partial<ManagerInit> = {}) {
  if (rig.record === undefined) rig.store();
  const life = new Lifecycle();
  const manager = new Manager({
    life,
    ports: rig.ports,
    records: rig.records,
    member: fake.member,
    settings: settingsOf(),
    directory: fakeDirectory(),
    storeId: 's',
    repairs: true,
    mustStay: false,
    backupKey: undefined,
    owesSnapshot: false,
    mayTakeOver: () => true,
    probationEndsMs: bootMs + 100,
    onRecord() {},
    ...more,
  });
  fake.control = manager.member;
  const send = async (request: RolesRequest) =>
    decodeMessage<Verdict & Report & FlushProgress>(await manager.answer(encodeJson(request)));
  return { manager, life, send, report: () => send({ type: 'report' }) };
}

const status = { roles: [], clients: 0, failuresTolerated: 1 };
const noBucket = { records: undefined };
const auto = { settings: settingsOf({ recover: 'auto' }) };
const seal = { groups: [{ name: 'g', index: 3 }] };

/** One of three voters, of which member 2 leads. */
function follower(rig: Rig, verdict: object = { status }): FakeMember {
  const fake = new FakeMember(rig, 3).assign([1, 2, 3]);
  fake.system.leader = 2;
  fake.respond.mockResolvedValue(verdict);
  return fake;
}

function claiming(rig: Rig, fields: Partial<ClusterRecord> = {}): Partial<ManagerInit> {
  const before = rig.store({ state: 'sealed', sealed: seal, ...fields });
  return {
    claimed: {
      before,
      claim: { storeId: 's', clusterId: 7, claimsAfter: before.epoch, archive: 'x' },
    },
  };
}

test('the report follows the member from its start to its departure', async (rig) => {
  const fake = follower(rig);
  const { manager, life, send, report } = managing(rig, fake, {
    settings: settingsOf({ leaveTimeoutMs: 200 }),
  });
  expect(await report()).toEqual({
    ...fake.reportOf(2),
    rollbackWindowMs: 259_200_000,
    wallMs: expect.any(Number),
    host: 'host',
    isBucketFailing: true,
    isCaughtUp: false,
    isRetiring: false,
    isNew: true,
    recovers: false,
    keyIds: null,
  });
  await rig.pass(100);
  expect(await send({ type: 'report', confirm: 1, backupProblem: 'stalled' })).toMatchObject({
    confirmed: [0, 1],
    isNew: false,
    keyIds: [],
  });
  expect([manager.backupProblem, manager.hasCaughtUp]).toEqual(['stalled', true]);
  fake.respond.mockImplementationOnce(down);
  for (const isRetiring of [true, false]) {
    life.send(isRetiring ? 'retire' : 'stay');
    expect(await report()).toMatchObject({ isRetiring });
  }
  const leaving = manager.leave();
  life.send('retire');
  await rig.pass(99);
  expect(await report()).toMatchObject({ leaving: 'yes' });
  await rig.pass(1);
  expect(await report()).toMatchObject({ leaving: 'urgent' });
  await leaving;
  rig.expectLog(
    'debug: the coordinator did not respond… err=down',
    'warn: closing without having left the cluster: no other member…Keep data',
  );
});

test('a voter with a bucket is needed until it stops', async (rig) => {
  const fake = follower(rig);
  expect(managing(rig, follower(rig), noBucket).manager.isNeeded).toBe(false);
  const { manager } = managing(rig, fake);
  delete fake.state.roles;
  expect(manager.isNeeded).toBe(true);
  fake.assign([2]);
  expect(manager.isNeeded).toBe(false);
  fake.state.roles = { revision: 2, voters: [1] };
  expect(manager.isNeeded).toBe(true);
  const listener = vi.fn();
  manager.onStop(listener);
  manager.stopped(null);
  expect([manager.isNeeded, listener.mock.calls.length]).toEqual([false, 1]);
  await fails(manager.status(), 'closing: this member has closed');
  await fails(manager.ready(), 'closing');
  await rig.pass();
});

test('a follower responds about itself, and forwards the rest once', async (rig) => {
  const fake = follower(rig);
  const { manager, send } = managing(rig, fake);
  await manager.readiness.caughtUp();
  expect(await send({ type: 'position' })).toEqual(positionOf(5, { hasQuorum: true }));
  expect(await send({ type: 'look', id: 'a' })).toHaveProperty('isSeen', false);
  expect(await send({ type: 'get-record' })).toHaveProperty('version');
  expect(await send({ type: 'swap-record', text: '' })).toEqual({ isSwapped: false });
  expect(await manager.status()).toEqual(status);
  for (const type of ['status', 'flush'] as const) {
    fake.system.leader = 2;
    await send({ type });
    expect(fake.respond).toHaveBeenLastCalledWith(2, { type, isForwarded: true }, 1_000);
    await fails(send({ type, isForwarded: true }), 'no-leader');
    fake.system.leader = 0;
    await fails(send({ type }), 'no-leader');
  }
});

test('every replica is admitted if the leader is unmanaged', async (rig) => {
  const fake = follower(rig);
  const { send } = managing(rig, fake, noBucket);
  fake.respond.mockImplementation(rejecting('unknown-command'));
  const verdict = { clusterId: 7, endpoints: [1, 2, 3].map(endpointOf) };
  expect(await send({ type: 'status' })).toEqual(verdict);
  expect(await send(applicationOf({ joins: 'never' }))).toEqual(verdict);
  expect(await send(applicationOf())).toEqual({ ...verdict, admittedAs: 'new' });
  expect(await send(applicationOf({ names: ['m2', 'other'] }))).toHaveProperty(
    'admittedAs',
    'other',
  );
});

test('an applicant of a release before 0.9 is rejected with the upgrade step', async (rig) => {
  const { send } = managing(rig, follower(rig), noBucket);
  const application = applicationOf({ releases: ['release-0.8'] });
  await fails(send(application), 'version-mismatch: …upgrade every process to 0.9 first');
});

test('a member stops if the coordinator holds the level below the minimum', async (rig) => {
  const fake = follower(rig, { status: { release: '0.6', rollback: { untilMs: 1 } } });
  const stop = vi.spyOn(MemberControl.prototype, 'stop').mockImplementation(() => {});
  onTestFinished(() => stop.mockRestore());
  const { send } = managing(rig, fake, noBucket);
  await fails(send({ type: 'status' }), 'version-mismatch: …quorate finalize --release');
  expect(stop).toHaveBeenCalledOnce();
});

const failing = { ticket: 't', failure: 'down' };

cases<[FlushProgress, (fake: FakeMember, rig: Rig) => unknown, uploads: boolean]>(
  'a flush if %s',
  {
    'the coordinator is uploading': [{ ticket: 't' }, () => {}, false],
    "the coordinator's bucket fails": [failing, () => {}, true],
    'both buckets fail': [
      failing,
      (_, rig) => Object.assign(rig.records.access, { isHealthy: false }),
      false,
    ],
    'this member has just been elected': [
      {},
      (fake) => Object.assign(fake.system, { leader: 1 }),
      true,
    ],
  },
  async (rig, progress, change, uploads) => {
    const fake = follower(rig, progress);
    const { send } = managing(rig, fake);
    await rig.pass(2 * calmMs);
    change(fake, rig);
    expect(await send({ type: 'flush' })).toEqual(uploads ? {} : progress);
    expect(rig.keys('archive/').length > 0).toBe(uploads);
  },
);

cases<[(fake: FakeMember, rig: Rig) => unknown, string]>(
  'a member is not ready %s',
  {
    'before it has caught up': [
      (fake) => fake.barrier.mockImplementation(hang),
      'it has not caught up (why)',
    ],
    'before it has a record': [(_, rig) => rig.on('', hang), 'the cluster is not recorded'],
    'before an unmanaged leader has promoted it': [
      (fake) => fake.assign([2]).respond.mockResolvedValue({}),
      'it does not vote yet',
    ],
    'before the coordinator agrees': [
      (fake) => fake.respond.mockResolvedValue({ pending: 'soon' }),
      'soon',
    ],
    'without a response': [(fake) => fake.respond.mockImplementation(rejecting('timeout')), 'no'],
    'without the lease': [(fake) => fake.assign([2], { isLeased: true }), 'the store is paused'],
  },
  async (rig, change, reason) => {
    const fake = follower(rig);
    change(fake, rig);
    const { manager } = managing(rig, fake, { storeId: undefined });
    await fails(manager.ready({ timeoutMs: 100 }), `timeout: this replica is not ready: ${reason}`);
    expect(rig.elapsedMs).toBe(100);
  },
);

test('a permanent learner is ready without a vote', async (rig) => {
  const fake = follower(rig, {}).assign([2]);
  Object.assign(fake.state.members[0]!, { awaitsPromotion: true });
  fake.state.members = fake.state.members.toReversed();
  expect(await rig.timed(managing(rig, fake, noBucket).manager.ready())).toBeLessThan(100);
});

test('a long wait slows down, is logged, and ends with its signal', async (rig) => {
  const fake = follower(rig);
  fake.state.members = fake.state.members.slice(1);
  const { manager } = managing(rig, fake, noBucket);
  rig.clock.after(7_000, () => rig.stop.fire('stopped'));
  await fails(
    manager.readiness.contacted({ signal: rig.stop }),
    'aborted: this replica is not ready: it has not caught up cause=stopped',
  );
  expect([rig.elapsedMs, fake.respond.mock.calls.length]).toEqual([7_000, between(20, 120)]);
  rig.expectLog('warn: this replica is not ready');
});

test('a member without a bucket starts and stops alone', async (rig) => {
  const { manager, send } = managing(rig, new FakeMember(rig), noBucket);
  await manager.readiness.contacted();
  await manager.ready();
  expect(await send({ type: 'flush' })).toEqual({ lacksBucket: true });
  expect(await send({ type: 'lease', sessionTtlMs: 0 })).toEqual({ clusterId: 7, endpoints: [] });
  await manager.leave();
  rig.expectLog('info: assigned the voters');
});

test('a claimant admits nobody until it is ready, and seals when it leaves', async (rig) => {
  await placeAnchor(rig.ports.disk, 42);
  const fake = new FakeMember(rig);
  const directory = fakeDirectory();
  const { manager, life, send } = managing(rig, fake, { ...claiming(rig), directory });
  const pending = 'the store has not been started in the bucket yet';
  expect(await send(applicationOf())).toMatchObject({ pending, lacksBackup: true });
  expect(await send(applicationOf())).not.toHaveProperty('admittedAs');
  expect(await send({ type: 'ask', id: '2-1' })).toMatchObject({ pending, lacksBackup: false });
  life.send('caught-up');
  life.send('prepared');
  await manager.readiness.serving();
  expect(rig.record).toMatchObject({ state: 'running', epoch: 2, sole: 1, isUpgraded: true });
  expect(await send(applicationOf())).toHaveProperty('admittedAs', 'new');
  await send({ type: 'withdraw', id: 'a' });
  fake.group.write();
  await manager.leave();
  await fails(manager.status(), 'no-leader: the last member is sealing');
  await fake.close();
  expect(rig.record!.sealed).toEqual({ groups: [{ name: 'g', index: 6 }], clockOffsetMs: 42 });
  expect(directory.markSealed).toHaveBeenCalledWith(
    expect.objectContaining({ lacksBackup: false }),
  );
});

test('a claimant that leaves before it is ready changes nothing', async (rig) => {
  const { manager } = managing(rig, new FakeMember(rig), claiming(rig));
  expect([await rig.timed(manager.leave()), rig.requests]).toEqual([0, []]);
});

cases<[Partial<ClusterRecord>, (fake: FakeMember) => unknown, Seal | undefined]>(
  'the seal of a member without open groups %s',
  {
    'is the previous one': [{}, () => {}, seal],
    'is new after a group was deleted': [
      {},
      (fake) => fake.removeGroup(fake.group),
      { groups: [] },
    ],
    'fails after one of two groups was replaced': [
      {},
      (fake) => [fake.removeGroup(fake.group), fake.replicas.delete(fake.addGroup('h').id)],
      undefined,
    ],
    'fails in a new store': [{ epoch: 0 }, () => {}, undefined],
    'fails after a crash': [{ state: 'running' }, () => {}, undefined],
  },
  async (rig, before, change, expected) => {
    const fake = new FakeMember(rig);
    fake.replicas.delete(1);
    const { manager } = managing(rig, fake, {
      ...claiming(rig, before),
      settings: settingsOf({ leaveTimeoutMs: 500 }),
    });
    const requested = { areChecked: true, areComplete: false, hasRequests: true };
    vi.spyOn(manager.member.own, 'groups', 'get').mockReturnValue(requested);
    await manager.readiness.contacted();
    await rig.until(() => manager.bucket!.isConfirmed);
    change(fake);
    await manager.leave();
    await fake.close();
    expect(rig.record!.sealed).toEqual(expected);
    rig.expectLine(expected ? 'info: sealed the backup' : 'error: could not seal…only in data');
  },
);

test('without the record, the backup counts as behind, and cannot be sealed', async (rig) => {
  rig.on('', down);
  const { manager } = managing(rig, new FakeMember(rig).assign([1]), {
    settings: settingsOf({ leaveTimeoutMs: 100 }),
  });
  await rig.pass(10_000);
  expect(manager.backupProblem).toEqual(like('the backup is 10 s behind: …down'));
  expect(await rig.timed(manager.leave())).toEqual(soonAfter(100));
  expect(manager.member.isFrozen).toBe(true);
  rig.expectLine("error: could not seal the backup: the cluster's record could not be read");
});

test("the first lease waits for the store, and covers the store's sessions", async (rig) => {
  const { manager, report } = managing(rig, new FakeMember(rig), auto);
  await rig.pass(6_000);
  rig.expectLine('warn: cannot renew…the store is not open on this member yet');
  const space = () => ({ usedBytes: 0, isDiskFull: false });
  const store = {
    space,
    clockOffsetMs: () => undefined,
    isRecoverable: () => true,
    longestSessionMs: async () => 50_000,
  };
  manager.attach(store);
  await manager.ready();
  expect([rig.record!.lease!.sessionTtlMs, manager.obstacle(50_000)]).toEqual([50_000, undefined]);
  expect(await manager.status()).toHaveProperty('backupAgeMs', 0);
  store.isRecoverable = () => false;
  expect(await report()).toHaveProperty('recovers', false);
});

test('steps follow the activity, and an exception in one stops the member', async (rig) => {
  const fake = new FakeMember(rig);
  const times: number[] = [];
  const step = vi
    .spyOn(Coordinator.prototype, 'step')
    .mockImplementation(() => times.push(rig.elapsedMs) < 3);
  managing(rig, fake, noBucket);
  await rig.until(() => times.length === 4);
  fake.onMembership();
  await rig.until(() => times.length === 5);
  const pauses = times.slice(1).map((timeMs, at) => timeMs - times[at]!);
  expect(pauses).toEqual([busyMs, busyMs, calmMs - 2 * busyMs, between(1, busyMs)]);
  step.mockImplementation(() => {
    throw new Error('bug');
  });
  await rig.until(() => fake.control.stopped.aborted);
  expect(textOf(fake.control.stopped.reason)).toBe(
    'member-failed: managing the roles failed: bug cause=bug',
  );
  rig.expectLog('error: stopping the member… err=bug');
});

cases<[number, checks: number]>(
  'silence is judged %s',
  { 'at once after a short pause': [249, 3], 'a step later after a long pause': [250, 1] },
  async (rig, pausedMs, checks) => {
    const { manager } = managing(rig, follower(rig));
    await rig.pass(10);
    const check = vi.spyOn(manager.bucket!.keeper, 'check');
    rig.pausedMs = pausedMs;
    await rig.pass(2 * calmMs);
    expect(check).toHaveBeenCalledTimes(checks);
  },
);

cases<[number, number]>(
  'a removal makes %s reread the record',
  { 'the coordinator': [1, 1], 'no follower': [2, 0] },
  (rig, leader, times) => {
    const fake = new FakeMember(rig, 2);
    fake.system.leader = leader;
    const wake = vi.spyOn(managing(rig, fake).manager.bucket!.keeper, 'wake');
    fake.onMembership();
    fake.state.removed = [3];
    fake.onMembership();
    fake.onMembership();
    expect(wake).toHaveBeenCalledTimes(times);
  },
);

cases<[found: string, polled: string | undefined, used: string]>(
  'a follower steps in with %s',
  {
    'a key that was added since its start': ['', 'new', 'new'],
    'a key that was rotated since': ['old', 'new', 'new'],
    'no key while the coordinator uses none': ['', '', ''],
    'the key that it found, until a poll names one': ['old', undefined, 'old'],
  },
  async (rig, backupKey, polled, used) => {
    const settings = settingsOf({ encryptionKey: ['new', 'old'] });
    const { send } = managing(rig, follower(rig, failing), { settings, backupKey });
    await rig.pass(100);
    const uploadKeyId = polled && (await keyIdsOf(rig.records.access, 7, [polled]))[0];
    await send({ type: 'report', uploadKeyId });
    await rig.pass(10);
    expect(await send({ type: 'flush' })).toEqual({});
    const archive = rig.archive('x', used ? [used] : []);
    expect((await readSegment(new Objects(archive), 1)).keyId).toBe(await currentKeyId(archive));
  },
);

cases<[string | undefined]>(
  "the coordinator's polls name %s",
  { 'its key': ['key'], 'no key': [undefined] },
  async (rig, encryptionKey) => {
    const fake = new FakeMember(rig, 2);
    const { manager } = managing(rig, fake, { settings: settingsOf({ encryptionKey }) });
    await rig.pass(3 * calmMs);
    expect(fake.respond.mock.calls[0]![1]).not.toHaveProperty('uploadKeyId');
    expect(fake.respond.mock.lastCall![1]).toHaveProperty(
      'uploadKeyId',
      manager.bucket!.keyIds![0] ?? '',
    );
  },
);

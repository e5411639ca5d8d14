import { expect, vi } from 'vitest';
import type { FakeGroup } from '../../../test/cluster/unit/fake-group.ts';
import { FakeMember } from '../../../test/cluster/unit/fake-member.ts';
import { between, fails } from '../../../test/cluster/unit/patterns.ts';
import { bootMs, cases, down, hang, test } from '../../../test/cluster/unit/rig.ts';
import { encodeJson } from '../../base/json-bytes.ts';
import { LeaderSearch } from './leader-search.ts';

type Change = (fake: FakeMember) => unknown;
const inGroup =
  (fields: Partial<FakeGroup>): Change =>
  ({ group }) =>
    Object.assign(group, fields);
const leaderless = (voters: number[], votersOutgoing: number[] = []) =>
  inGroup({ leader: 0, configuration: { voters, votersOutgoing, learners: [] } });

cases<[Change, boolean]>(
  'the quorum, if %s',
  {
    'all is well': [() => {}, true],
    'there is no coordinator': [({ system }) => Object.assign(system, { leader: 0 }), false],
    'the coordinator is disconnected': [
      ({ system }) => Object.assign(system, { leader: 3 }),
      false,
    ],
    'there are no groups': [(fake) => fake.removeGroup(fake.group), true],
    'the group is not open': [(fake) => fake.replicas.delete(1), true],
    'the group has a leader among unreachable voters': [(fake) => fake.assign([3]), true],
    'the group can elect a leader': [leaderless([1, 2, 3]), true],
    'it reaches only half of its voters': [leaderless([1, 3]), false],
    'it lacks its outgoing voters': [leaderless([1], [3]), false],
    'it reaches its outgoing voters': [leaderless([1], [2]), true],
    'only one of two groups is down': [(fake) => [leaderless([3])(fake), fake.addGroup('h')], true],
  },
  (rig, change, expected) => {
    const fake = new FakeMember(rig, 3);
    fake.down = [3];
    change(fake);
    expect(fake.control.hasQuorum).toBe(expected);
  },
);

cases<[Change, string]>(
  'the state of a member %s',
  {
    'that is healthy': [() => {}, 'isCaughtUp isIntact isComplete'],
    'with a closed group': [(fake) => fake.replicas.delete(1), 'isIntact'],
    'that installs a snapshot': [inGroup({ isInstalling: true }), 'isIntact'],
    'that repairs its log': [inGroup({ isSuspect: true }), ''],
    'that a group has not added': [leaderless([2]), 'isIntact'],
    'with a quarantine': [({ engine }) => engine.quarantines.push({}), 'isCaughtUp isFaulty'],
    'with little space': [
      ({ engine }) => Object.assign(engine.log, { space: 'low' }),
      'isCaughtUp isFaulty isIntact isComplete',
    ],
  },
  async (rig, change, expected) => {
    const fake = new FakeMember(rig);
    const { own } = fake.control;
    change(fake);
    expect(own.isCaughtUp).toBe(false);
    await rig.pass();
    const { isCaughtUp, isFaulty } = own;
    const { isIntact } = fake.control.partnerView(0);
    const { isComplete } = await own.position();
    const flags = Object.entries({ isCaughtUp, isFaulty, isIntact, isComplete });
    expect(flags.flatMap(([name, isSet]) => (isSet ? name : [])).join(' ')).toBe(expected);
  },
);

test('catching up takes a barrier in each group, one attempt at a time', async (rig) => {
  const { control, barrier } = new FakeMember(rig);
  barrier.mockImplementationOnce(down);
  for (const expected of [false, false, true]) {
    expect([control.own.isCaughtUp, control.own.isCaughtUp]).toEqual([expected, expected]);
    await rig.pass();
  }
  expect(barrier.mock.calls).toEqual([0, 0, 0, 1].map((group) => [group, 2_000]));
  rig.expectLog('debug: this member has not caught up yet err=down');
});

test('a position includes the unapplied log, and a standby must have caught up', async (rig) => {
  const fake = new FakeMember(rig, 2);
  const { own } = fake.control;
  fake.group.write();
  fake.group.appliedIndex = 5;
  const groups = [{ name: 'g', index: 5, term: 1, tail: [{ index: 6, term: 1 }] }];
  expect(await own.position()).toEqual({ groups, hasQuorum: true, isComplete: true });
  fake.assign([2]).barrier.mockImplementation(down);
  expect(await own.position()).toEqual({ groups, hasQuorum: false, isComplete: false });
  fake.replicas.delete(1);
  expect((await own.position()).groups).toEqual([{ name: 'g', index: 0, term: 0, tail: [] }]);
});

test('a disconnected partner fails in a third of the time', (rig) => {
  const fake = new FakeMember(rig, 3);
  fake.down = [3];
  fake.group.configuration.votersOutgoing = [2];
  const { hasFailed, voters } = fake.control.partnerView(300);
  const failedAfter = (silentMs: number) => {
    fake.silentMs = silentMs;
    return [2, 3].filter(hasFailed);
  };
  expect([99, 100, 299, 300].map(failedAfter)).toEqual([[], [3], [3], [2, 3]]);
  expect(voters).toEqual([1, 1, 2]);
  expect(fake.control.peers.map(({ name }) => name)).toEqual(['m2', 'm3']);
});

test('writes are frozen once all are applied, and only on the only voter', (rig) => {
  const { control, group, system } = new FakeMember(rig);
  group.write();
  group.appliedIndex--;
  expect([control.freezeWrites(), group.isFrozen, system.isFrozen]).toEqual([false, true, true]);
  group.appliedIndex++;
  expect([control.freezeWrites(), control.votesInEveryGroup]).toEqual([true, true]);
  group.configuration.voters = [2];
  expect(() => control.freezeWrites()).toThrow('another member has become a voter');
  expect(control.votesInEveryGroup).toBe(false);
});

test('a stop ends the calls in flight, and sends no more', async (rig) => {
  const fake = new FakeMember(rig, 2);
  fake.respond.mockImplementation(hang);
  const call = () =>
    fails(fake.control.call(2, { type: 'status' }, 50), 'closing: this member has closed');
  await Promise.all([call(), fake.close(), call()]);
  expect(fake.respond.mock.calls).toEqual([[2, { type: 'status' }, 50]]);
});

test('without a leader, the connected members are asked for their peers at intervals', async (rig) => {
  const { member, engine, system } = new FakeMember(rig, 2);
  const call = vi.spyOn(engine.peers, 'call');
  const search = new LeaderSearch(member);
  const callsAfter = async (delayMs: number, leader = 0) => {
    await rig.pass(delayMs);
    system.leader = leader;
    search.step();
    return call.mock.calls.length;
  };
  expect([await callsAfter(400), await callsAfter(1_600), await callsAfter(400)]).toEqual([
    0, 1, 1,
  ]);
  expect([await callsAfter(1_600, 2), await callsAfter(0)]).toEqual([1, 2]);
  const [to, { deadlineMs }, done] = call.mock.lastCall!;
  expect([to, deadlineMs - bootMs - rig.elapsedMs]).toEqual([2, between(500, 2_000)]);
  done({ ok: true, value: encodeJson({ clusterId: 7, id: 2, members: [] }) });
  done({ ok: false, error: 'down' });
  expect(engine.cluster.mergeMembers.mock.calls).toEqual([[[]]]);
  rig.expectLog('debug: a member did not list its peers member=2 err=down');
});

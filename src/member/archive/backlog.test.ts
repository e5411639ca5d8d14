import { expect } from 'vitest';
import { FakeMember } from '../../../test/cluster/unit/fake-member.ts';
import { cases, type Rig, test } from '../../../test/cluster/unit/rig.ts';
import { Backlog } from './backlog.ts';
import { groupsVersion } from './local-log.ts';

function upToDate(rig: Rig) {
  const fake = new FakeMember(rig);
  const backlog = new Backlog(fake.member);
  backlog.restorable(1, 5);
  expect([backlog.isDue(1, 5), backlog.lagMs]).toEqual([true, 1]);
  backlog.sample();
  backlog.restorable(1, 5);
  backlog.groupsRestorable(groupsVersion(fake.member));
  return { fake, backlog };
}

// The change happens 100 ms after the last sample, and 10 ms before the next.
cases<[(fake: FakeMember) => unknown, lagMs: number, isDue: boolean]>(
  'the backlog after %s',
  {
    'a command': [({ group }) => group.write(), 10, true],
    'a clock tick': [({ group }) => group.write(0), 0, false],
    'a command of a machine without ticks': [
      ({ group }) => Object.assign(group, { machine: {} }).write(0),
      10,
      true,
    ],
    'a hash check': [({ group }) => group.write(0, 'hash-check'), 0, false],
    'agreed hashes': [({ group }) => group.write(1, 'hash-check'), 10, true],
    'new features': [({ group }) => group.write(0, 'features'), 10, true],
    'a change of voters': [({ group }) => group.append('configuration'), 0, false],
    'much housekeeping': [
      ({ group }) => Array.from({ length: 4_096 }, () => group.append('configuration')),
      0,
      true,
    ],
    'an election': [({ group }) => group.append(), 110, true],
    'an evicted entry': [({ group }) => group.appliedIndex++, 110, true],
    'a group is closed': [({ replicas }) => replicas.delete(1), 110, false],
    'a group is deleted': [(fake) => fake.removeGroup(fake.group), 110, true],
    'a group is added': [(fake) => fake.addGroup('h'), 110, false],
  },
  async (rig, change, ...expected) => {
    const { fake, backlog } = upToDate(rig);
    await rig.pass(100);
    change(fake);
    await rig.pass(10);
    backlog.sample();
    backlog.groupsRestorable(0);
    expect([backlog.lagMs, backlog.isDue(1, 5)]).toEqual(expected);
  },
);

test('the lag is that of the oldest pending change, of which 64 are told apart', async (rig) => {
  const { fake, backlog } = upToDate(rig);
  for (let count = 0; count < 70; count++, rig.pausedMs++) {
    fake.group.write();
    backlog.sample();
  }
  const lagAfter = (uploaded: number) => {
    backlog.restorable(1, 5 + uploaded);
    backlog.sample();
    return backlog.lagMs;
  };
  expect([0, 1, 63, 69, 70].map(lagAfter)).toEqual([70, 69, 7, 7, 0]);
});

import { expect, vi } from 'vitest';
import type { FakeGroup } from '../../../test/cluster/unit/fake-group.ts';
import { FakeMember } from '../../../test/cluster/unit/fake-member.ts';
import { fails } from '../../../test/cluster/unit/patterns.ts';
import { cases, type Rig, test } from '../../../test/cluster/unit/rig.ts';
import { appliedEntries, type Continuity, continuity, localGroup } from './local-log.ts';
import { Objects } from './objects.ts';
import { advanced, emptyHead, successor, type Track } from './segment.ts';

const start: Track = {
  name: 'g',
  since: 1,
  clusterId: 7,
  groupId: 1,
  index: 5,
  term: 1,
  commandIndex: 5,
  commandSum: 0,
  changedMs: 0,
};

/** A follower that has applied commands at 6 and 7, and a hash check at 8. */
function applied(rig: Rig) {
  const fake = new FakeMember(rig);
  const { member, group, state } = fake;
  for (const kind of ['command', 'command', 'hash-check'] as const) group.write(1, kind);
  group.leader = 2;
  return {
    fake,
    group,
    host: { member, objects: new Objects(rig.archive()) },
    local: localGroup(member, state.groups[0]!)!,
  };
}

type Local = Partial<Pick<FakeGroup, 'leader' | 'term' | 'appliedIndex'>> & {
  base?: number;
  restored?: string;
};
const foreign = { clusterId: 8, groupId: 9 };

cases<[Partial<Track>, Local, Continuity]>(
  'a track %s',
  {
    'of the same log': [{}, {}, 'continues'],
    'of a replaced group': [{ groupId: 2 }, {}, 'broken'],
    'of another term': [{ term: 2 }, {}, 'broken'],
    'with another command': [{ commandSum: 1 }, {}, 'broken'],
    'without a later command': [{ commandIndex: 6 }, {}, 'broken'],
    'that began after the commands': [{ commandSum: 0 }, {}, 'continues'],
    'that ends at the snapshot': [{}, { base: 8 }, 'continues'],
    'that ends before the snapshot': [{ index: 7 }, { base: 8 }, 'broken'],
    'ahead of a follower': [{ index: 9 }, {}, 'behind'],
    'ahead in an earlier term': [{ index: 9, term: 0 }, {}, 'broken'],
    'ahead of the leader': [{ index: 9 }, { leader: 1 }, 'broken'],
    'ahead of a deposed leader': [{ index: 9, term: 2 }, { leader: 1 }, 'behind'],
    'that the leader has yet to apply': [{}, { leader: 1, appliedIndex: 7 }, 'behind'],
    'of the previous cluster': [foreign, {}, 'continues'],
    'of it, yet to be applied': [foreign, { appliedIndex: 7 }, 'undecided'],
    'of it, that may still arrive': [{ ...foreign, index: 9 }, { term: 2 }, 'undecided'],
    'of it, that cannot arrive': [{ ...foreign, index: 9 }, {}, 'broken'],
    'of it, compacted in a new group': [foreign, { base: 7 }, 'broken'],
    'of it, compacted in a restored group': [foreign, { base: 7, restored: 'id' }, 'continues'],
    'of it, begun after the restored state': [
      { ...foreign, commandSum: 0 },
      { restored: 'id' },
      'broken',
    ],
  },
  async (rig, track, { base = 5, restored, ...fields }, expected) => {
    const { group, host, local } = applied(rig);
    Object.assign(group, fields).log.base.index = base;
    Object.assign(local.record, { restored });
    expect(await continuity(host, local, { ...advanced(start, group.entries), ...track })).toBe(
      expected,
    );
  },
);

test('entries come in batches, and the disk is polled at growing intervals', async (rig) => {
  const { group, host, local, fake } = applied(rig);
  const read = vi.spyOn(group.log, 'entries');
  for (let count = 0; count < 8; count++) read.mockReturnValueOnce(undefined);
  const nextTurn = vi.spyOn(host.objects, 'nextTurn');
  const batches = [];
  for await (const entries of appliedEntries(host, local, 5, 8))
    batches.push(entries.map(({ index }) => index));
  expect([batches, rig.elapsedMs]).toEqual([[[6, 7], [8]], 127 + 100]);
  expect([fake.wake.mock.calls.length, nextTurn.mock.calls.length, read.mock.lastCall]).toEqual([
    8,
    1,
    [8, 9, 2 ** 18, true],
  ]);
});

test('entries that are not stored cannot be read', async (rig) => {
  const { host, local, fake } = applied(rig);
  await fails(
    appliedEntries(host, local, 4, 8).next(),
    'changes-compacted: the log of group g no longer has entry 5',
  );
  await fails(appliedEntries(host, local, 5, 9).next(), 'changes-compacted');
  fake.replicas.delete(1);
  await fails(appliedEntries(host, local, 5, 8).next(), 'changes-compacted');
});

cases<[object]>(
  'a group has no state %s',
  {
    'during an installation': [{ isInstalling: true }],
    'before its snapshot is loaded': [{ appliedIndex: 4 }],
    'without a log': [{ log: undefined }],
  },
  (rig, fields) => {
    const { group, host, local } = applied(rig);
    Object.assign(group, fields);
    expect(localGroup(host.member, local.record)).toBeUndefined();
  },
);

test("a segment's successor adds its cost, and remembers 32 former clusters", () => {
  const head = {
    ...emptyHead,
    clusterId: 7,
    groupsVersion: 3,
    totalCost: 1,
    tracks: [start],
    formerClusters: Array(32).fill(1),
  };
  expect(successor(head, 7, 100)).toEqual({
    ...head,
    sequence: 1,
    totalCost: 1 + 32_768 + 33 + 100,
  });
  expect(successor(head, 8)).toMatchObject({
    groupsVersion: 0,
    formerClusters: [...Array(31).fill(1), 7],
  });
});

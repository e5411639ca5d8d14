import { expect } from 'vitest';
import { backUp, corrupt } from '../../../test/cluster/unit/backups.ts';
import { FakeMember } from '../../../test/cluster/unit/fake-member.ts';
import { viewOf } from '../../../test/cluster/unit/parts.ts';
import { fails } from '../../../test/cluster/unit/patterns.ts';
import { cases, down, type Rig, recordOf, test } from '../../../test/cluster/unit/rig.ts';
import { Objects } from '../../member/archive/objects.ts';
import { createSegment, emptyHead } from '../../member/archive/segment.ts';
import type { Report } from '../messages.ts';
import type { Watched } from '../roles/member-watch.ts';
import type { RoleView } from '../roles/role-plan.ts';
import { checkKeys, keyIdsOf, sharedKeys } from './backup-keys.ts';

const check = (rig: Rig, keys: string[], record = recordOf()) =>
  checkKeys(rig.records.access, record, { keys, stop: undefined });
const afterRestore = recordOf({ archive: 'next', recovery: { archive: 'x', restores: 0 } });

test("finds the key of the backup, or of a restore's source", async (rig) => {
  expect(await check(rig, ['a'])).toBeUndefined();
  await backUp(rig);
  expect(await check(rig, ['a'])).toEqual({ key: '', isOverdue: false });
  await backUp(rig, 'x', ['b']);
  expect(await check(rig, ['a', 'b'], afterRestore)).toEqual({ key: 'b', isOverdue: false });
  await fails(
    check(rig, ['a']),
    'wrong-secret: `cluster.encryptionKey` lacks the key that the backup in B… keyId=… setting=cluster.encryptionKey cause=',
  );
  corrupt(rig, 'archive/');
  expect(await check(rig, ['a'])).toBeUndefined();
  rig.on('get', down);
  await fails(check(rig, ['a']), 'bucket-failed');
});

test('only the current backup can owe a snapshot', async (rig) => {
  await backUp(rig);
  await createSegment(new Objects(rig.archive()), {
    ...emptyHead,
    sequence: 4,
    totalCost: 2 ** 26,
  });
  expect(await check(rig, [])).toHaveProperty('isOverdue', true);
  expect(await check(rig, [], afterRestore)).toHaveProperty('isOverdue', false);
});

test('key ids differ by key and by cluster', async ({ records: { access } }) => {
  expect(
    new Set([...(await keyIdsOf(access, 1, ['a', 'b'])), ...(await keyIdsOf(access, 2, ['a']))])
      .size,
  ).toBe(3);
});

/** Each letter is a key, whose id is that letter in upper case. */
interface Deploy {
  readonly own?: string;
  readonly found?: string;
  readonly other?: Report['keyIds'];
  readonly watched?: Partial<Watched>;
  readonly clients?: RoleView['candidateKeyIds'];
}

cases<[Deploy, string | undefined]>(
  'the upload keys if %s',
  {
    'there are none': [{ own: '', other: null }, ''],
    'all have the new one': [{ other: ['B', 'A'] }, 'ab'],
    'a member lacks it': [{ other: ['B'] }, 'ba'],
    'a client lacks it': [{ clients: [['B']] }, 'ba'],
    'a dead member lacks it': [{ other: ['B'], watched: { state: 'silent' } }, 'ab'],
    'an unmanaged member lacks it': [{ other: ['B'], watched: { isUnmanaged: true } }, 'ab'],
    'a member has not reported': [{ watched: { report: undefined } }, undefined],
    'a member is deriving them': [{ other: null }, undefined],
    'the clients are unknown': [{ clients: undefined }, undefined],
    'unknown clients leave no choice': [{ own: 'a', clients: undefined }, 'a'],
    'unknown clients may lack the first key': [
      { own: 'a', found: '', clients: undefined },
      undefined,
    ],
    'one that reports none uses the old one': [{ found: 'b' }, 'ba'],
    'a member does not encrypt yet': [{ other: [], found: '' }, ''],
    'a member has dropped its keys': [{ other: [], found: 'a' }, 'ab'],
  },
  (rig, deploy, expected) => {
    const { own = 'ab', found, other, watched, clients } = { clients: [], ...deploy };
    const [keys, ids] = [[...own], [...own.toUpperCase()]];
    const fake = new FakeMember(rig, 2);
    Object.assign(fake.reports, { 1: { keyIds: ids }, 2: { keyIds: other } });
    const { members } = viewOf(fake);
    Object.assign(members[1]!, watched);
    expect(
      sharedKeys({ keys, ids, found }, { self: 1, members, candidateKeyIds: clients })?.join(''),
    ).toBe(expected);
  },
);

test('a member that seals does not wait for its own report', (rig) => {
  const fake = new FakeMember(rig);
  Object.assign(fake.reports, { 1: { keyIds: null } });
  expect(sharedKeys({ keys: ['a'], ids: ['A'], found: 'a' }, viewOf(fake))).toEqual(['a']);
});

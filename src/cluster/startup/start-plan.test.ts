import { expect, test } from 'vitest';
import type { Identity } from '../../engine/log/identity.ts';
import { type ClusterRecord, firstRecord } from '../record/record.ts';
import { type DirectoryState, directoryState, nextStart, type StartView } from './start-plan.ts';

const identity = { clusterId: 7 } as Identity;
const own = firstRecord('s', 7, 'a');
const sealed: ClusterRecord = { ...own, state: 'sealed' };
const records = {
  missing: undefined,
  own,
  'own, recovering': {
    ...own,
    lease: { durationMs: 1, sessionTtlMs: 1, renewals: 1, isRevoked: true },
  },
  'own, recreated': { ...own, storeId: 'other' },
  sealed,
  'sealed anew': { ...sealed, archive: 'b' },
  'sealed later': { ...sealed, epoch: 2 },
  won: { ...own, epoch: 2 },
  successor: { ...own, epoch: 2, clusterId: 8 },
  rival: { ...own, clusterId: 8 },
  foreign: firstRecord('other', 8, 'b'),
} satisfies Record<string, ClusterRecord | undefined>;

const claimant = (claimsAfter: number, hasDiverged = false): DirectoryState => ({
  kind: 'claimant',
  identity,
  claim: { storeId: 's', clusterId: 7, claimsAfter, archive: claimsAfter ? 'a' : undefined },
  hasDiverged,
});
const directories = {
  client: { kind: 'none' },
  empty: { kind: 'empty' },
  member: { kind: 'member', identity, storeId: 's' },
  founder: claimant(0),
  claimant: claimant(1),
  diverged: claimant(1, true),
} satisfies Record<string, DirectoryState>;

function decision(view: Pick<StartView, 'directory' | 'record'> & Partial<StartView>): string {
  const action = nextStart({ isClaimLive: false, knownMs: 0, ...view });
  if (action.type === 'wait') return `wait on ${action.on}`;
  return action.type === 'fail' ? `fail as ${action.because}` : action.type;
}

test.each<[keyof typeof directories, keyof typeof records, string]>([
  ['client', 'missing', 'bootstrap'],
  ['client', 'own', 'apply'],
  ['client', 'sealed', 'wait on replica'],
  ['empty', 'missing', 'bootstrap'],
  ['empty', 'own', 'apply'],
  ['empty', 'sealed', 'restore'],
  ['member', 'missing', 'resume'],
  ['member', 'own', 'resume'],
  ['member', 'own, recreated', 'resume'],
  ['member', 'sealed', 'restore'],
  ['member', 'successor', 'apply'],
  ['member', 'foreign', 'fail as foreign'],
  ['founder', 'missing', 'claim'],
  ['founder', 'own', 'resume'],
  ['founder', 'foreign', 'discard'],
  ['claimant', 'missing', 'bootstrap'],
  ['claimant', 'own', 'claim'],
  ['claimant', 'own, recovering', 'resume'],
  ['claimant', 'sealed', 'claim'],
  ['claimant', 'sealed anew', 'restore'],
  ['claimant', 'sealed later', 'restore'],
  ['claimant', 'won', 'resume'],
  ['claimant', 'successor', 'apply'],
  ['claimant', 'rival', 'apply'],
  ['claimant', 'foreign', 'fail as foreign'],
  ['diverged', 'sealed', 'claim'],
  ['diverged', 'won', 'resume'],
  ['diverged', 'successor', 'fail as diverged'],
])('directory: %s, record: %s, action: %s', (directory, record, expected) => {
  expect(decision({ directory: directories[directory], record: records[record] })).toBe(expected);
});

test.each([
  ['empty', 'wait on claim', 'restore'],
  ['claimant', 'wait on claim', 'claim'],
  ['diverged', 'claim', 'claim'],
] as const)(
  "directory: %s, another's claim: %s while its holder is live, then %s",
  (kind, ...expected) => {
    const record = { ...sealed, claim: { id: 1, name: '', address: '', clusterId: 8 } };
    const directory = directories[kind];
    expect(
      [true, false].map((isClaimLive) => decision({ directory, record, isClaimLive })),
    ).toEqual(expected);
    expect(decision({ directory, record: sealed, isClaimLive: true })).toBe(expected[1]);
  },
);

test('a restored store starts only once the replaced lease has run out', () => {
  const view = { directory: directories.empty, record: { ...sealed, startHoldMs: 500 } };
  expect([499, 500].map((knownMs) => decision({ ...view, knownMs }))).toEqual([
    'wait on lease',
    'restore',
  ]);
});

test("a directory's files decide its state", () => {
  const stateOf = (marker: object) => directoryState({ identity, marker, hasData: true });
  expect(directoryState(undefined)).toEqual(directories.client);
  expect(directoryState({ identity: undefined, marker: {}, hasData: true })).toEqual(
    directories.empty,
  );
  expect(stateOf({ storeId: 's' })).toEqual(directories.member);
  expect(stateOf({ storeId: 's', claimsAfter: 0 })).toEqual(directories.founder);
  expect(stateOf({ storeId: 's', claimsAfter: 1, archive: 'a', hasDiverged: true })).toEqual(
    directories.diverged,
  );
});

import { describe, expect, test } from 'vitest';
import { type ClusterRecord, firstRecord } from '../record/record.ts';
import type { Watched } from './member-watch.ts';
import {
  changing,
  isEnding,
  isNamed,
  mayCreateLease,
  nextRoleAction,
  type RoleView,
  targetVoters,
  unreadiness,
} from './role-plan.ts';

function member(id: number, fields: Partial<Watched> = {}, report: object = {}): Watched {
  const own = {
    id,
    zone: '',
    host: '',
    state: 'ready',
    isVoter: true,
    silentMs: 0,
    name: `m${id}`,
    requestedMs: 5,
  };
  return { ...own, report: { revision: 1, leaving: 'no', ...report }, ...fields } as Watched;
}

function viewOf(members: Watched[], record: Partial<ClusterRecord>, more: object = {}): RoleView {
  const voters = members.flatMap(({ id, isVoter }) => (isVoter ? [id] : []));
  return {
    ...{ self: 1, members, roles: { revision: 1, voters, store: 's' }, isSettled: true },
    ...{ record: { ...firstRecord('s', 1, 'a'), revision: 1, ...record }, storeId: 's' },
    ...{ bucket: 'working', holdsSessions: false, isFirstRound: false },
    ...{ candidates: 'none', limits: { voters: 3, standbys: 2, forgetAfterMs: 60_000 }, ...more },
  };
}

const standby = member(2, { isVoter: false });

test.each([
  ['some', 'yes', false],
  ['unknown', 'yes', false],
  ['none', 'yes', true],
  ['some', 'urgent', true],
])(
  'beside a sole voter and %s candidates, a member that leaves (%s) is removed: %s',
  (candidates, leaving, isRemoved) => {
    const members = [member(1), member(2, { isVoter: false, state: 'leaving' }, { leaving })];
    const action = nextRoleAction(viewOf(members, { sole: 1 }, { candidates }));
    expect(action?.type).toBe(isRemoved ? 'remove' : undefined);
  },
);

test('a second voter joins without a write, but only a named and settled one', () => {
  const members = [member(1), standby];
  expect(nextRoleAction(viewOf(members, { sole: 1 }))).toEqual({
    type: 'assign',
    voters: [1, 2],
    isLeased: false,
  });
  expect(nextRoleAction(viewOf(members, {}))).toEqual({ type: 'name', voters: [1] });
  expect(nextRoleAction(viewOf(members, { sole: 1 }, { isSettled: false }))).toBeUndefined();
  expect(nextRoleAction(viewOf(members, { sole: 1 }, { bucket: 'failing' }))).toBeUndefined();
});

test.each(['silent', 'faulty', 'retiring'] as const)(
  'a %s voter that the groups have not adopted as their only one is replaced',
  (state) => {
    const members = [member(1, { isVoter: false }), standby, member(3, { state })];
    expect(nextRoleAction(viewOf(members, {}, { isSettled: false }))).toMatchObject({
      voters: [1, 2],
      release: { keeps: [] },
    });
  },
);

test('a named sole voter that retires keeps its name until the groups have adopted it', () => {
  const members = [member(1, { state: 'retiring' }), standby];
  expect(nextRoleAction(viewOf(members, { sole: 1 }, { isSettled: false }))).toBeUndefined();
});

test('a sole voter is dropped from the record before there are three', () => {
  const members = [member(1), standby, member(3, { isVoter: false })];
  expect(nextRoleAction(viewOf(members, { sole: 1 }))).toMatchObject({ release: { keeps: [] } });
});

test('one of two voters is replaced by way of the other alone', () => {
  const members = [member(1), member(2, { state: 'retiring' }), member(3, { isVoter: false })];
  expect(nextRoleAction(viewOf(members, { pair: [1, 2] }))).toMatchObject({
    voters: [1],
    release: { keeps: [1] },
  });
});

test('two voters move to another record only through the one that names them', () => {
  const view = viewOf([member(1), member(2)], { storeId: 'other' }, { storeId: 'other' });
  expect(nextRoleAction(view)).toHaveProperty('release');
});

test('the lease leaves the record before members stop needing it, and enters after all do', () => {
  const roles = { revision: 1, voters: [1], store: 's', isLeased: true };
  expect(nextRoleAction(viewOf([member(1)], { sole: 1 }, { roles }))).toMatchObject({
    isLeased: false,
    release: { endsLease: true, keeps: [1] },
  });
  const behind = member(2, { isVoter: false }, { revision: 0 });
  expect(mayCreateLease(viewOf([member(1), standby], {}, { roles }))).toBe(true);
  expect(mayCreateLease(viewOf([member(1), behind], {}, { roles }))).toBe(false);
});

const three = [member(1), member(2), member(3)];
const pair = [member(1), member(2)];
const extra = (id: number, fields: Partial<Watched> = {}, report: object = {}) =>
  member(id, { isVoter: false, ...fields }, report);
const unreported = { report: undefined };
const unassigned = { roles: { revision: 0 } };
const leased = { roles: { revision: 1, voters: [1, 2, 3], store: 's', isLeased: true } };
const lease = { durationMs: 1, sessionTtlMs: 1, renewals: 1 };
const recovering = three.map(({ id }) => member(id, {}, { recovers: true }));

describe('the next action', () => {
  const takeover = { by: 1, evicted: 2 };
  const assign = (voters: number[] | undefined, isLeased = false) => ({
    type: 'assign',
    voters,
    isLeased,
  });
  const silent = (id: number, silentMs: number) => extra(id, { state: 'silent', silentMs });
  const removalOf = (id: number) => ({ type: 'remove', member: expect.objectContaining({ id }) });

  test.each<[string, RoleView, object | undefined]>([
    ['a steady cluster', viewOf(three, {}), undefined],
    ['a revoked lease', viewOf(pair, { lease: { ...lease, isRevoked: true } }), undefined],
    ['a takeover', viewOf(pair, { takeover }), { ...assign([1]), evicted: 2 }],
    [
      'a takeover under a lease',
      viewOf(pair, { takeover }, leased),
      { ...assign([1], true), evicted: 2 },
    ],
    ['a takeover from this member', viewOf(pair, { takeover }, { self: 2 }), undefined],
    [
      'a takeover whose loser is removed',
      viewOf([member(1)], { takeover }),
      { type: 'finish-takeover', epoch: 1 },
    ],
    [
      'the same, before every group knows',
      viewOf([member(1)], { takeover }, { isSettled: false }),
      undefined,
    ],
    [
      'a member without `cluster`',
      viewOf([...three, extra(4, { isUnmanaged: true })], {}),
      assign(undefined),
    ],
    [
      'the same, once every member votes',
      viewOf([extra(4, { isUnmanaged: true })], {}, unassigned),
      undefined,
    ],
    [
      'no assignment',
      viewOf([...pair, member(3, { state: 'silent', ...unreported })], {}, unassigned),
      assign([1, 2]),
    ],
    [
      'no assignment, and a missing report',
      viewOf([...pair, member(3, unreported)], {}, unassigned),
      undefined,
    ],
    ["a voter's missing report", viewOf([member(1), member(2, unreported)], {}), undefined],
    [
      "a standby's missing report",
      viewOf([...pair, extra(3, { state: 'starting', ...unreported })], {}),
      { type: 'name', voters: [1, 2] },
    ],
    [
      'the same, in the first round',
      viewOf([...pair, extra(3, { state: 'starting', ...unreported })], {}, { isFirstRound: true }),
      undefined,
    ],
    ["another coordinator's release", viewOf(three, { revision: 2 }), assign([1, 2, 3])],
    ['an unnamed pair that is not settled', viewOf(pair, {}, { isSettled: false }), undefined],
    [
      'a pair that was named in an earlier assignment',
      viewOf(pair, { pair: [1, 2], revision: 0 }),
      { type: 'name', voters: [1, 2] },
    ],
    [
      'a pair that is closing',
      viewOf(
        pair.map(({ id }) => member(id, { state: 'retiring' })),
        {},
      ),
      { type: 'name', voters: [1, 2] },
    ],
    [
      'an unnamed pair of which one retires',
      viewOf([member(1), member(2, { state: 'retiring' })], {}),
      { type: 'name', voters: [1, 2] },
    ],
    [
      'an unnamed pair of which one is faulty',
      viewOf([member(1), member(2, { state: 'faulty' })], {}),
      { ...assign([1]), release: { keeps: [1], endsLease: false } },
    ],
    ['a provisional claim', viewOf([member(1), standby], {}, { record: undefined }), undefined],
    [
      'a second voter without a bucket',
      viewOf([member(1), standby], {}, { record: undefined, bucket: 'none' }),
      assign([1, 2]),
    ],
    ['an unnamed sole voter', viewOf([member(1)], {}), { type: 'name', voters: [1] }],
    ['members that all want recovery', viewOf(recovering, {}), assign([1, 2, 3], true)],
    ['the same, while the bucket fails', viewOf(recovering, {}, { bucket: 'failing' }), undefined],
    [
      'the same, under a lease',
      viewOf(recovering, { lease }, { ...leased, bucket: 'failing' }),
      undefined,
    ],
    [
      'the same, with a silent member that does not',
      viewOf([...recovering, silent(4, 0)], {}),
      assign([1, 2, 3], true),
    ],
    [
      'the same, with one that has not reported',
      viewOf([...recovering, extra(4, unreported)], {}),
      undefined,
    ],
    [
      'sessions of a replaced cluster',
      viewOf(three, {}, { holdsSessions: true }),
      assign([1, 2, 3], true),
    ],
    [
      'an unwanted lease, without the record',
      viewOf(three, {}, { ...leased, record: undefined }),
      undefined,
    ],
    [
      'a standby that leaves',
      viewOf([...three, extra(4), extra(5, { state: 'leaving' }, { leaving: 'yes' })], {}),
      removalOf(5),
    ],
    ['silent standbys', viewOf([...three, silent(4, 59_999), silent(5, 60_000)], {}), removalOf(5)],
    [
      'eight silent standbys',
      viewOf([...three, ...Array.from({ length: 8 }, (_, at) => silent(4 + at, 0))], {}),
      undefined,
    ],
    [
      'nine silent standbys',
      viewOf([...three, ...Array.from({ length: 9 }, (_, at) => silent(4 + at, 0))], {}),
      removalOf(4),
    ],
    [
      'a silent standby that delays the lease',
      viewOf([...recovering, silent(4, 0)], {}, leased),
      removalOf(4),
    ],
    [
      'a silent standby under a lease',
      viewOf([...recovering, silent(4, 0)], { lease }, leased),
      undefined,
    ],
    [
      'surplus standbys',
      viewOf([...three, ...[4, 5, 6, 7].map((id) => extra(id, {}, { mustStay: id === 6 }))], {}),
      removalOf(4),
    ],
  ])('after %s', (_, view, expected) => {
    expect(nextRoleAction(view)).toEqual(expected);
  });
});

describe('a cluster ends', () => {
  const leaving = (how: string) => member(1, { state: 'leaving' }, { leaving: how });

  test.each<[string, Watched[], string, boolean]>([
    ['with its last member', [leaving('yes')], 'none', true],
    ['not while a member is ready', [leaving('urgent'), standby], 'none', false],
    [
      'not while a member catches up',
      [leaving('yes'), extra(2, { state: 'starting' })],
      'none',
      false,
    ],
    ['not while a client could join', [leaving('yes')], 'some', false],
    ['not before the clients are known', [leaving('yes')], 'unknown', false],
    [
      'when one member cannot wait',
      [leaving('urgent'), extra(2, { state: 'leaving' }, { leaving: 'yes' })],
      'some',
      true,
    ],
    ['not if nobody leaves', [member(1, { state: 'faulty' })], 'none', false],
  ])('%s', (_, members, candidates, expected) => {
    expect(isEnding(viewOf(members, {}, { candidates }))).toBe(expected);
  });
});

describe('readiness', () => {
  const third = (fields: Partial<Watched>) => [...pair, member(3, fields)];

  test.each<[RoleView, string | undefined]>([
    [viewOf(three, {}), undefined],
    [viewOf(three, {}, unassigned), 'the voters have not been assigned yet'],
    [viewOf(third({ isUnmanaged: true }), {}, unassigned), undefined],
    [viewOf(third({ state: 'leaving' }), {}), 'the voter m3 is leaving'],
    [viewOf(third({ requestedMs: 4 }), {}), 'the voter m3 is not responding'],
    [viewOf([...three, extra(4, { requestedMs: 4, state: 'starting' })], {}), undefined],
    [
      viewOf(third({ state: 'silent' }), {}, { candidates: 'some' }),
      'the voter m3 is not responding',
    ],
    [
      viewOf(third({ state: 'faulty' }), {}, { candidates: 'some' }),
      'the voter m3 is not responding',
    ],
    [viewOf(third({ state: 'silent' }), {}), changing],
    [viewOf(third({ state: 'silent' }), {}, { bucket: 'none' }), undefined],
    [viewOf(three, {}, { isSettled: false }), 'the voters are being changed'],
    [viewOf(third({ isVoter: false, state: 'starting' }), {}), 'a future voter is catching up'],
    [viewOf(pair, { sole: 1 }), 'the two voters are not recorded in the bucket yet'],
    [viewOf(pair, {}, { bucket: 'none' }), undefined],
    [viewOf(recovering, {}), 'automatic recovery is being switched on'],
    [viewOf(three, { lease }, leased), 'automatic recovery is being switched off'],
    [viewOf(three, {}, { ...leased, record: undefined }), undefined],
    [viewOf(recovering, {}, leased), 'the lease is not recorded in the bucket yet'],
    [viewOf(recovering, { lease }, leased), undefined],
  ])('%#: $1', (view, expected) => {
    expect(unreadiness(view, 5)).toBe(expected);
  });
});

test('a sole voter hands over by way of a pair with its successor', () => {
  const members = [member(1, { isVoter: false }), member(2, { state: 'leaving' })];
  expect(nextRoleAction(viewOf(members, { sole: 2 }))).toEqual({
    type: 'assign',
    voters: [1, 2],
    isLeased: false,
  });
});

test('if all leave, the coordinator becomes the last voter only with a bucket', () => {
  const members = [1, 2].map((id) => member(id, { state: 'leaving' }));
  expect(targetVoters(viewOf(members, {}))).toEqual([1]);
  expect(targetVoters(viewOf(members, {}, { bucket: 'none' }))).toEqual([1, 2]);
  expect(targetVoters(viewOf(members, {}, { candidates: 'some', roles: { revision: 0 } }))).toEqual(
    [1, 2],
  );
});

test('two newcomers outvote an established voter only without a bucket', () => {
  const members = [member(1), ...[2, 3].map((id) => member(id, { isVoter: false, isNew: true }))];
  expect(targetVoters(viewOf(members, {}))).toEqual([1, 2]);
  expect(targetVoters(viewOf(members, {}, { bucket: 'none' }))).toEqual([1, 2, 3]);
});

test('a faulty voter keeps its vote while there is no record', () => {
  const members = [member(1), member(2), member(3, { state: 'faulty' })];
  expect(targetVoters(viewOf(members, {}, { record: undefined }))).toEqual([1, 2, 3]);
});

test('a single voter is named only by its own id', () => {
  expect([1, 2].map((sole) => isNamed(viewOf([member(1)], { sole })))).toEqual([true, false]);
});

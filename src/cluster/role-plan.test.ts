import { expect, test } from 'vitest';
import type { Watched } from './member-watch.ts';
import { type ClusterRecord, firstRecord } from './record.ts';
import { mayCreateLease, nextRoleAction, type RoleView } from './role-plan.ts';

function member(id: number, fields: Partial<Watched> = {}, report: object = {}): Watched {
  const own = { id, zone: '', host: '', state: 'ready', isVoter: true, silentMs: 0 };
  return { ...own, report: { revision: 1, leaving: 'no', ...report }, ...fields } as Watched;
}

function viewOf(members: Watched[], record: Partial<ClusterRecord>, more: object = {}): RoleView {
  const voters = members.flatMap(({ id, isVoter }) => (isVoter ? [id] : []));
  return {
    ...{ self: 1, members, roles: { revision: 1, voters, store: 's' }, isSettled: true },
    ...{ record: { ...firstRecord('s', 1, 'a'), revision: 1, ...record }, storeId: 's' },
    ...{ bucket: 'working', holdsSessions: false, isUpgraded: true, isFirstRound: false },
    ...{ candidates: 'none', limits: { voters: 3, standbys: 2, forgetAfterMs: 60_000 }, ...more },
  };
}

const standby = member(2, { isVoter: false });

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

test('nobody is named alone while a member runs release 0.4', () => {
  const members = [member(1), member(2, { state: 'leaving' })];
  const old = { isUpgraded: false };
  expect(nextRoleAction(viewOf(members, { pair: [1, 2] }, old))).toMatchObject({
    release: { keeps: [] },
  });
  expect(nextRoleAction(viewOf([member(1)], {}, old))).toBeUndefined();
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

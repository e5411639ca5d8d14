import { expect, test } from 'vitest';
import { recordOf } from '../../../test/cluster/unit/rig.ts';
import { type ClusterRecord, firstRecord } from './record.ts';
import * as changes from './record-changes.ts';

const terms = { durationMs: 30_000, sessionTtlMs: 10_000 };
const lease = { ...terms, renewals: 4 };
const running: ClusterRecord = { ...firstRecord('s', 7, 'a'), revision: 2, pair: [1, 2], lease };
const at = { clusterId: 7, revision: 2 };
const release = { keeps: [1], endsLease: false };
const takeover = { by: 1, evicted: 2 };
const replacement = { recovery: { archive: 'a', restores: 0 }, archive: 'b', nowMs: 1 };

const ownChanges: Record<string, (found: ClusterRecord) => ClusterRecord | undefined> = {
  name: (found) => changes.named(found, at, [1, 2]),
  release: (found) => changes.released(found, at, release),
  takeover: (found) => changes.takenOver(found, 7, takeover),
  seal: (found) => changes.sealed(found, running, { groups: [] }),
  renewal: (found) => changes.renewed(found, { ...at, mayCreate: true }, () => terms),
};

test.each(Object.entries(ownChanges))(
  'a %s succeeds only while the cluster owns the record',
  (_, change) => {
    expect(change(running)).toBeDefined();
    expect(change({ ...running, clusterId: 8 })).toBeUndefined();
    expect(change({ ...running, state: 'sealed' })).toBeUndefined();
    expect(change(changes.revoked(running, running)!)).toBeUndefined();
  },
);

test('a release defeats delayed writes for its assignment, and a rival release', () => {
  const released = changes.released(running, at, { keeps: [1], endsLease: true })!;
  expect(released).toMatchObject({ sole: 1, pair: undefined, lease: undefined });
  for (const name of ['name', 'release', 'renewal'])
    expect(ownChanges[name]!(released)).toBeUndefined();
  expect(changes.takenOver(released, 7, { by: 2, evicted: 1 })).toBeUndefined();
  expect(changes.isReleased(released, at, release)).toBe(true);
  expect(changes.isReleased(released, at, { keeps: [2], endsLease: false })).toBe(false);
  expect(changes.isReleased(running, at, { keeps: [1, 2], endsLease: false })).toBe(false);
});

test('a takeover blocks the other voter and every change of the voters, until it is finished', () => {
  const taken = changes.takenOver(running, 7, takeover)!;
  const later = { clusterId: 7, revision: 9 };
  expect(changes.takenOver(taken, 7, { by: 2, evicted: 1 })).toBeUndefined();
  expect(changes.released(taken, later, release)).toBeUndefined();
  expect(changes.isReleased(taken, at, release)).toBe(false);
  expect(changes.named(taken, later, [1, 2])).toBeUndefined();
  expect(changes.takeoverFinished(taken, later, running.epoch)).toBeUndefined();
  const finished = changes.takeoverFinished(taken, later, taken.epoch)!;
  expect(changes.named(finished, { clusterId: 7, revision: 8 }, [1, 2])).toBeUndefined();
});

test('a lease is created only when allowed, and revoked only if it was not renewed', () => {
  const bare = { ...running, lease: undefined };
  expect(changes.renewed(bare, { ...at, mayCreate: false }, () => terms)).toBeUndefined();
  expect(changes.revoked(ownChanges.renewal!(running), running)).toBeUndefined();
  expect(changes.revoked({ ...running, revision: 3 }, running)).toBeUndefined();
});

test('a restore waits out a lease that was not revoked, and an automatic one needs the revocation', () => {
  const automatic = { ...replacement, loss: { atMs: 1, keptUntilMs: 0 } };
  expect(changes.restored(running, running, automatic)).toBeUndefined();
  expect(changes.restored(running, running, replacement)).toMatchObject({
    startHoldMs: 30_000,
    sessionHoldMs: 10_000,
  });
  expect(changes.restored(changes.revoked(running, running), running, automatic)).toMatchObject({
    startHoldMs: undefined,
    sessionHoldMs: 10_000,
    recoveries: 1,
  });
});

const sealed = changes.sealed(running, running, { groups: [] })!;
const claim = { storeId: 's', clusterId: 8, claimsAfter: 1, archive: 'a' };
const rival = { ...claim, clusterId: 9 };
const holder = { id: 1, name: 'n', address: 'n:1' };

test('each change leads to the state that the diagram shows', () => {
  const claimed = changes.claimed(sealed, claim, holder, undefined);
  const taken = changes.takenOver(running, 7, takeover);
  const records = [undefined, sealed, claimed, running, taken, changes.revoked(running, running)];
  expect(records.map(changes.recordState).join()).toBe(
    'missing,sealed,claimed,running,taking-over,recovering',
  );
});

test('a seal names no member, and needs the epoch and backup that were uploaded', () => {
  expect(sealed).toEqual({
    ...firstRecord('s', 7, 'a'),
    revision: 2,
    state: 'sealed',
    sealed: { groups: [] },
  });
  for (const other of [{ epoch: 2 }, { archive: 'b' }])
    expect(changes.sealed({ ...running, ...other }, running, undefined)).toBeUndefined();
});

test('a claim is replaced only on purpose, and withdrawn only by its holder', () => {
  const claimed = changes.claimed(sealed, claim, holder, undefined)!;
  expect(claimed).toEqual({ ...sealed, claim: { ...holder, clusterId: 8 } });
  expect(changes.claimed(claimed, claim, holder, undefined)).toEqual(claimed);
  expect(changes.claimed(claimed, rival, holder, undefined)).toBeUndefined();
  expect(changes.claimed(claimed, rival, holder, 8)!.claim!.clusterId).toBe(9);
  expect(changes.claimed(running, { ...claim, clusterId: 7 }, holder, undefined)).toBeUndefined();
  expect(changes.claimed(sealed, { ...claim, archive: 'b' }, holder, undefined)).toBeUndefined();
  expect(changes.withdrawn(claimed, claim)).toEqual(sealed);
  expect(changes.withdrawn(claimed, rival)).toEqual(claimed);
  expect(changes.withdrawn(running, claim)).toBeUndefined();
  expect(changes.withdrawn(undefined, { ...claim, claimsAfter: 0 })).toBeUndefined();
});

test('the first claim creates a sealed record without a backup', () => {
  const first = { ...claim, claimsAfter: 0, archive: undefined };
  const claimed = changes.claimed(undefined, first, holder, undefined);
  expect(claimed).toMatchObject({
    epoch: 0,
    state: 'sealed',
    archive: 's',
    recovery: { restores: 0 },
  });
  const started = { ...firstRecord('s', 8, 'b'), members: [holder] };
  for (const found of [claimed, undefined])
    expect(changes.confirmed(found, first, { holder, archive: 'b' })).toMatchObject(started);
});

test('one confirmation starts the epoch, with a new revision unless the cluster is the same', () => {
  const confirm = (found: ClusterRecord | undefined, by = claim) =>
    changes.confirmed(found, by, { holder, archive: 'a' });
  const started = confirm({ ...sealed, startHoldMs: 1 });
  expect(started).toEqual({ ...firstRecord('s', 8, 'a'), epoch: 2, members: [holder] });
  expect([confirm(started), confirm(started, rival)]).toEqual([undefined, undefined]);
  expect(confirm(sealed, { ...claim, clusterId: 7 })!.revision).toBe(2);
});

test('a takeover names its winner only if every member knows that, and happens once', () => {
  const taken = { ...running, epoch: 2, revision: 3, pair: undefined, takeover };
  expect(changes.takenOver(running, 7, takeover)).toEqual({ ...taken, sole: 1 });
  expect(changes.takenOver({ ...taken, sole: 1 }, 7, takeover)).toBeUndefined();
  expect(changes.takenOver(running, 7, { by: 1, evicted: 3 })).toBeUndefined();
  expect(changes.takeoverFinished(running, at, 1)).toBeUndefined();
  expect(changes.takeoverFinished(taken, at, 2)).toEqual({ ...taken, takeover: undefined });
});

test('a release keeps the lease unless it ends it, and the hold on sessions only shrinks', () => {
  const released = changes.released(running, at, release);
  expect(released!.lease).toEqual(lease);
  expect(changes.isReleased(released, at, { ...release, endsLease: true })).toBe(false);
  const held = { ...running, sessionHoldMs: 9 };
  expect(changes.holdShortened(held, 7, 8)).toEqual({ ...running, sessionHoldMs: 8 });
  expect(changes.holdShortened(held, 7, 0)).toEqual(running);
  expect(changes.holdShortened(held, 7, 9)).toBeUndefined();
  expect(changes.holdShortened(held, 8, 0)).toBeUndefined();
  expect(changes.holdShortened(running, 7, 0)).toBeUndefined();
});

test('a restore applies only to the record that it was planned from', () => {
  for (const found of [undefined, sealed, { ...running, epoch: 2 }, { ...running, storeId: 'x' }])
    expect(changes.restored(found, running, replacement)).toBeUndefined();
});

test('a restore remembers what it replaces, and an earlier state may predate the upgrade', () => {
  const loss = { atMs: 1, keptUntilMs: 0 };
  const older = { id: 'older', restores: 0, replacedMs: 0 };
  const history = {
    restores: 2,
    recoveries: 1,
    loss,
    isUpgraded: true,
    formerArchives: [older],
    clockOffsetMs: 5,
  };
  const found = { ...sealed, ...history, replacedClusters: [11, 12, 13, 14, 15, 16, 17, 18] };
  const from = (recovery: object) =>
    changes.restored(found, found, { ...replacement, recovery: { restores: 0, ...recovery } })!;
  expect(from({})).toEqual({
    ...firstRecord('s', 0, 'b'),
    ...{ ...history, restores: 3, epoch: 2, state: 'sealed', recovery: { restores: 0 } },
    formerArchives: [older, { id: 'a', restores: 2, replacedMs: 1 }],
    replacedClusters: [12, 13, 14, 15, 16, 17, 18, 7],
  });
  const ids = ({ formerArchives }: ClusterRecord) => formerArchives.map(({ id }) => id).join();
  expect([ids(from({ archive: 'older' })), ids(from({ archive: 'copy' }))]).toEqual([
    'older,a',
    'older,a,copy',
  ]);
  expect(from({ atMs: 1 })).toMatchObject({ isUpgraded: undefined, clockOffsetMs: undefined });
  expect(['a', 'copy'].map((archive) => from({ archive }).clockOffsetMs)).toEqual([5, undefined]);
  const offsets = [{ atMs: 1 }, { keepTime: true }].map((each) => from({ ...each, restores: 2 }));
  expect(offsets.map(({ clockOffsetMs }) => clockOffsetMs)).toEqual([5, undefined]);
  const again = changes.restored(from({}), from({}), replacement)!;
  expect(again.replacedClusters).toEqual(from({}).replacedClusters);
});

test('a release is incomplete while a dropped voter or an ending lease is recorded', () => {
  const lease = { durationMs: 1, sessionTtlMs: 1, renewals: 1 };
  const permits = (fields: Partial<ClusterRecord>) =>
    changes.isReleased(
      recordOf({ revision: 2, ...fields }),
      { clusterId: 7, revision: 1 },
      { keeps: [1], endsLease: true },
    );
  expect([{}, { sole: 1 }, { pair: [1, 2] }, { lease }].map(permits)).toEqual([
    true,
    true,
    false,
    false,
  ]);
});

test('a seal forgets every member id', () => {
  const own = recordOf({
    members: [{ id: 1, name: '', address: '' }],
    sole: 1,
    takeover: { by: 1, evicted: 2 },
  });
  expect(changes.sealed(own, own, undefined)).toEqual(recordOf({ state: 'sealed' }));
});

test("a claim is lost in another store's record", () => {
  expect(
    changes.claimState(recordOf(), { storeId: 't', clusterId: 7, claimsAfter: 1, archive: 'x' }),
  ).toBe('lost');
});

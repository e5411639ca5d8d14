import { expect, test } from 'vitest';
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
  takeover: (found) => changes.takenOver(found, 7, takeover, true),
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
  expect(changes.takenOver(released, 7, { by: 2, evicted: 1 }, true)).toBeUndefined();
  expect(changes.isReleased(released, at, release)).toBe(true);
  expect(changes.isReleased(released, at, { keeps: [2], endsLease: false })).toBe(false);
  expect(changes.isReleased(running, at, { keeps: [1, 2], endsLease: false })).toBe(false);
});

test('a takeover blocks the other voter and every change of the voters, until it is finished', () => {
  const taken = changes.takenOver(running, 7, takeover, true)!;
  const later = { clusterId: 7, revision: 9 };
  expect(changes.takenOver(taken, 7, { by: 2, evicted: 1 }, true)).toBeUndefined();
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

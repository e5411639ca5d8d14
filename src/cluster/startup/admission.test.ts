import { expect } from 'vitest';
import { backUp } from '../../../test/cluster/unit/backups.ts';
import { endpointOf } from '../../../test/cluster/unit/fake-member.ts';
import { finderInit, tls } from '../../../test/cluster/unit/parts.ts';
import { fails, like, rejecting, textOf } from '../../../test/cluster/unit/patterns.ts';
import { Remote } from '../../../test/cluster/unit/remote.ts';
import {
  cases,
  down,
  type Rig,
  recordOf,
  settingsOf,
  test,
} from '../../../test/cluster/unit/rig.ts';
import { type ErrorCode, QuorateError } from '../../base/errors.ts';
import { Objects } from '../../member/archive/objects.ts';
import { createSegment, emptyHead } from '../../member/archive/segment.ts';
import type { ClusterOptions } from '../options.ts';
import type { Access } from '../replica/cluster-connection.ts';
import { Finder, type FinderInit } from '../replica/finder.ts';
import { Admission } from './admission.ts';
import { checkVisitor } from './visitor-check.ts';

const client = { settings: settingsOf({ role: 'client' }) };

function admitting(rig: Rig, more: Partial<FinderInit> = {}) {
  const remote = new Remote(rig);
  const init = finderInit(rig, {
    options: { dataDir: '', cluster: {}, peers: [1, 2].map(endpointOf) },
    ...more,
  });
  const finder = new Finder(init);
  return { remote, finder, admission: new Admission(init, finder) };
}

test('the keys are checked once, and not by a client', async (rig) => {
  const { admission } = admitting(rig);
  await admission.checkKeys(undefined);
  await admitting(rig, client).admission.checkKeys(recordOf());
  expect([rig.requests, admission.takeOverdue()]).toEqual([[], false]);
  await backUp(rig);
  await createSegment(new Objects(rig.archive()), {
    ...emptyHead,
    sequence: 4,
    totalCost: 2 ** 26,
  });
  await admission.checkKeys(recordOf());
  expect([admission.backupKey, admission.takeOverdue()]).toEqual(['', true]);
  await admission.checkKeys(recordOf());
  expect(admission.takeOverdue()).toBe(false);
});

test('another member proves the bucket once, and again after a move', async (rig) => {
  const { admission, remote } = admitting(rig);
  expect(admission.hasMoved).toBe(false);
  admission.noteMove(true);
  await admission.checkMember(recordOf(), 'm1');
  expect([admission.isProven, admission.hasMoved, admission.takeOverdue()]).toEqual([
    false,
    true,
    false,
  ]);
  remote.respond = () => ({ isSeen: true });
  await admission.check(recordOf());
  await admission.check(recordOf());
  expect([admission.isProven, admission.hasMoved]).toEqual([true, false]);
  admission.noteMove(true);
  await admission.checkMember(recordOf(), 'm1', [endpointOf(3)]);
  expect(remote.sent.map(({ target }) => target)).toEqual(['7@m2:1', '7@m1:1,m2:1', '7@m3:1']);
  expect(remote.findLive.mock.calls.flat()).toEqual([250, 250, 2_500]);
});

test('a member starts unchecked only during an outage', async (rig) => {
  const { admission } = admitting(rig);
  rig.on('put', down);
  await admission.checkMember(recordOf(), 'm1');
  rig.expectLog('warn: starting without having checked the bucket… err=');
  rig.on('put', rejecting('bucket-rejected'));
  await fails(admission.checkMember(recordOf(), 'm1'), 'bucket-rejected');
  rig.stop.fire('stopped');
  await fails(admission.checkMember(recordOf(), 'm1'), 'bucket-failed');
});

test('a replica without a bucket cannot join a store that has one', async (rig) => {
  const plain = { clusterId: 7, endpoints: [] };
  const backedUp = {
    ...plain,
    status: { roles: [], clients: 0, failuresTolerated: 0, backupAgeMs: 0 },
  };
  const { admission } = admitting(rig, { records: undefined });
  expect(admission.isProven).toBe(true);
  admission.checkNoBucket(plain);
  await fails(() => admission.checkNoBucket(backedUp), 'invalid-config');
  await fails(admission.checkRollback(7), 'invalid-config');
  admitting(rig).admission.checkNoBucket(backedUp);
  admitting(rig, { records: undefined, ...client }).admission.checkNoBucket(backedUp);
});

const dropped = { cause: new QuorateError('connection-lost', '') };

cases<[ErrorCode, { access?: Access; cause?: object; isLive?: boolean }, string]>(
  'a request fails with %s',
  {
    'a wrong secret': ['wrong-secret', {}, 'wrong-secret'],
    'another version': ['version-mismatch', {}, 'version-mismatch'],
    'a timeout': ['timeout', { access: { tls } }, 'passes'],
    'a dropped connection': ['timeout', { cause: dropped }, 'passes'],
    'a dropped TLS connection': ['timeout', { access: { tls }, cause: dropped }, 'tls-failed'],
    'a failed handshake': ['tls-failed', {}, 'tls-failed: …m1:1, which requires TLS'],
    'a failed handshake beside a live member': ['tls-failed', { isLive: true }, 'passes'],
  },
  async (rig, code, { access = {}, cause, isLive = false }, outcome) => {
    const { admission, finder, remote } = admitting(rig, { access });
    remote.isLive = isLive;
    remote.respond = () => Promise.reject(new QuorateError('tls-failed', 'cluster 7 requires TLS'));
    await finder.apply(7);
    expect(
      await admission
        .checkAccess(new QuorateError(code, '', { cause }))
        .then(() => 'passes', textOf),
    ).toEqual(like(outcome));
  },
);

test("a process that uses another one's member must have its bucket and key", async (rig) => {
  const { bucket } = rig.records.access.opened;
  const visit = (cluster: ClusterOptions, storeId?: string) =>
    checkVisitor(
      rig.ports,
      { dataDir: 'data', cluster },
      storeId ? { clusterId: 7, storeId } : undefined,
    );
  await visit({ dns: 'web' }, 's');
  await visit({ bucket });
  await fails(
    visit({ bucket }, 's'),
    'wrong-cluster: `cluster.bucket` is BUCKET, but…in data… setting=cluster.bucket',
  );
  rig.store();
  await backUp(rig, 'x', ['k']);
  await visit({ bucket, encryptionKey: 'k' }, 's');
  await fails(visit({ bucket }, 's'), 'wrong-secret');
  rig.on('', down);
  await visit({ bucket }, 's');
  rig.expectLog('warn: starting without having checked the bucket… err=');
});

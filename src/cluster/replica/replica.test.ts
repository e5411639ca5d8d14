import { expect, vi } from 'vitest';
import { backUp } from '../../../test/cluster/unit/backups.ts';
import { endpointOf, entryOf } from '../../../test/cluster/unit/fake-member.ts';
import { finderInit } from '../../../test/cluster/unit/parts.ts';
import { fails, like, rejecting } from '../../../test/cluster/unit/patterns.ts';
import { Remote } from '../../../test/cluster/unit/remote.ts';
import {
  cases,
  down,
  hang,
  type Rig,
  recordOf,
  settingsOf,
  test,
} from '../../../test/cluster/unit/rig.ts';
import { QuorateError } from '../../base/errors.ts';
import type { RolesRequest, Verdict } from '../messages.ts';
import type { ClusterRecord } from '../record/record.ts';
import { applyEveryMs } from '../roles/applicants.ts';
import { foundEmptyCluster } from '../startup/claim.ts';
import { type Marker, ReplicaDirectory, requestBootstrap } from './directory.ts';
import { KnownHistory } from './history.ts';
import { Lifecycle } from './lifecycle.ts';
import { ClusterReplica, type ReplicaInit } from './replica.ts';

const tuning = { log: { segmentBytes: 2 ** 16, firstSegmentBytes: 2 ** 16, reserveBytes: 0 } };
const members = [entryOf(2)];
const verdict = { clusterId: 7, endpoints: [endpointOf(2)], isSeen: true };
const options = { dataDir: 'data', secret: 'shared', cluster: {} };
const client = { directory: undefined, settings: settingsOf({ role: 'client' }) };
const byDns = { records: undefined, settings: settingsOf({ dns: 'web' }) };
const stopped = { state: 'sealed', recovery: { restores: 0 } } as const;

interface Start {
  readonly init?: Partial<ReplicaInit>;
  readonly record?: Partial<ClusterRecord>;
  /** Puts a member into the directory. */
  readonly marker?: Marker;
  /** Whether the record names that member's cluster. */
  readonly isOwn?: boolean;
  /** Whether the application has used cluster 7. */
  readonly hasServed?: boolean;
  readonly respond?: Remote['respond'];
  readonly fault?: () => unknown;
}

async function starting(
  rig: Rig,
  { init, record, marker, isOwn, hasServed, respond, fault }: Start,
) {
  const remote = new Remote(rig);
  if (respond) remote.respond = respond;
  else remote.isLive = false;
  vi.spyOn(rig.ports.streams, 'resolve').mockImplementation((_, answer) => answer(['m2']));
  vi.spyOn(rig.logger, 'debug').mockReturnValue();
  const directory = await ReplicaDirectory.open(rig.ports);
  if (marker) await foundEmptyCluster(rig.ports, 'm1').then(() => directory.mark(marker));
  const { identity } = await directory.read();
  if (record) rig.store({ ...record, ...(isOwn && { clusterId: identity!.clusterId }) });
  rig.onRequest = fault;
  const history = new KnownHistory(hasServed ? recordOf() : undefined);
  const life = new Lifecycle();
  const all = { ...finderInit(rig), life, options, tuning, directory, history, ...init };
  const replica = new ClusterReplica(all);
  /** Lets the replica look for its cluster for this long. */
  const search = (durationMs: number) => {
    rig.clock.after(durationMs, () => rig.stop.fire('stopped'));
    return fails(replica.nextMember(), 'stopped');
  };
  return { replica, life, remote, directory, history, search, onConnection: all.onConnection };
}

const lease = { durationMs: 9_000, sessionTtlMs: 1, renewals: 1 };
const onVolumes = 'no cluster responds at web…Start the replicas that stopped last';
const noQuorum = 'a cluster exists, but has no quorum (tried m2';

cases<[Start, string]>(
  'says that it waits %s',
  {
    'for a cluster that is down': [
      { record: { members, lease } },
      'the cluster of epoch 1 was not sealed…(tried m2:1: no). If a majority',
    ],
    'for its recovery': [
      { record: { lease }, init: { settings: settingsOf({ recover: 'auto' }) } },
      '…not been renewed for 9000 ms',
    ],
    'for the bucket': [{ fault: down }, 'a request to the bucket B failed'],
    'for access to it, once it has served': [
      { fault: rejecting('bucket-rejected'), hasServed: true },
      'no',
    ],
    "for the record, to judge another cluster's member": [
      { fault: down, hasServed: true, marker: {} },
      'a request to the bucket',
    ],
    'for a valid secret, once it has served': [
      { record: { members }, respond: rejecting('wrong-secret'), hasServed: true },
      'the cluster of epoch 1',
    ],
    'for the proof of its bucket': [
      { record: { members }, respond: ({ type }) => (type === 'look' ? down() : verdict) },
      'no member has checked the bucket',
    ],
    'for the coordinator': [
      { record: { members }, respond: () => ({ ...verdict, pending: 'soon' }) },
      'this replica is not ready: soon',
    ],
    'for the first backup, as a client': [
      { init: client, record: { members }, respond: () => ({ ...verdict, lacksBackup: true }) },
      'this replica is not ready',
    ],
    'for a claimant': [
      { record: { ...stopped, claim: { ...entryOf(2), clusterId: 8 } }, respond: down },
      'another replica is starting',
    ],
    'for the old lease': [
      { record: { ...stopped, startHoldMs: 9_000 } },
      'the store was restored; waiting 9000 ms',
    ],
    'for a restart, as a client': [{ init: client, record: stopped }, 'the cluster has stopped'],
    'for a first start, as a client': [
      { init: { ...client, options: { ...options, join: ['m2:1'] } } },
      'the bucket B has no cluster',
    ],
    'for a lost record': [
      { hasServed: true, init: { options: { ...options, join: ['m2:1'] } } },
      'the bucket B has no cluster',
    ],
    'for an unrecorded cluster': [{ init: { settings: byDns.settings }, respond: down }, noQuorum],
    'for a quorum in DNS': [{ init: byDns, respond: down }, noQuorum],
    'for a bootstrap request': [{ init: byDns }, '…quorate bootstrap --data data'],
    'for the volumes, once it has served': [{ init: byDns, hasServed: true }, onVolumes],
    'for the volumes, after it has left': [
      { init: byDns, marker: { isObsolete: true } },
      onVolumes,
    ],
    'for the volumes, as a client': [{ init: { ...byDns, directory: undefined } }, onVolumes],
  },
  async (rig, start, reason) => {
    const { search } = await starting(rig, start);
    await search(2_200 + applyEveryMs);
    rig.expectLog(`warn: ${reason}`);
  },
);

const noBucket = 'invalid-config: `cluster.bucket` is not set';

cases<[Start, string]>(
  'fails with %s',
  {
    'a bucket that denies access': [
      { fault: rejecting('bucket-rejected'), marker: {} },
      'bucket-rejected',
    ],
    'a wrong secret': [{ record: { members }, respond: rejecting('wrong-secret') }, 'wrong-secret'],
    "another store's member": [
      { record: {}, marker: { storeId: 't' } },
      'wrong-cluster: the data directory belongs',
    ],
    'a diverged member': [
      { record: { epoch: 2 }, marker: { storeId: 's', claimsAfter: 1, hasDiverged: true } },
      'wrong-cluster: data was opened without… setting=dataDir',
    ],
    'a used directory and an empty bucket': [
      { marker: { storeId: 's', isObsolete: true } },
      'wrong-cluster: the data directory was part of a store',
    ],
    'a claim and no bucket': [{ init: byDns, marker: { claimsAfter: 1 } }, noBucket],
    'a member that has lost its bucket': [{ init: byDns, marker: { storeId: 's' } }, noBucket],
    'no bucket in a cluster that has one': [
      { init: byDns, respond: () => ({ ...verdict, status: { backupAgeMs: 0 } }) },
      noBucket,
    ],
    'a member of another cluster than it has used': [
      { init: byDns, marker: {}, hasServed: true },
      'cluster-restored: the store was',
    ],
  },
  async (rig, start, error) => {
    await fails((await starting(rig, start)).replica.nextMember(), error);
  },
);

cases<[Start, Partial<Verdict>, isReady: boolean, requests: number]>(
  'applies %s',
  {
    'at intervals as a client': [{ record: { members } }, {}, true, 2],
    'more often until it is ready': [{ record: { members } }, { pending: 'soon' }, false, 12],
    'without waiting for the voters in the role `client`': [
      { record: { members }, init: client },
      { pending: 'soon' },
      true,
      2,
    ],
    'without a bucket': [{ init: byDns }, {}, true, 2],
    'without a record': [{ init: { settings: byDns.settings } }, {}, true, 2],
  },
  async (rig, start, response, isReady, requests) => {
    const { search, onConnection, replica, life, history, remote } = await starting(rig, {
      ...start,
      respond: () => ({ ...verdict, ...response }),
    });
    await search(1.19 * applyEveryMs);
    expect(onConnection).toHaveBeenCalledTimes(requests);
    expect(life.phase.isOpen).toBe(isReady);
    life.send('client-ready');
    expect(history.current).toMatchObject({ clusterId: 7, storeId: start.record && 's' });
    await replica.close();
    await rig.pass();
    expect([remote.open.size, rig.timers.size, rig.lines]).toEqual([0, 0, []]);
  },
);

test('a client that becomes ready during a recovery can go on after it', async (rig) => {
  const start = { record: { members }, respond: () => ({ ...verdict, pending: 'soon' }) };
  const { search, life, history } = await starting(rig, start);
  await search(100);
  rig.store({ clusterId: 8, epoch: 3, restores: 1, recoveries: 1 });
  const recovered = await rig.records.read();
  life.send('client-ready');
  expect(history.current).toMatchObject({ clusterId: 7 });
  expect(history.advance(recovered!)).toBe(true);
});

test('a client that cannot join rests, and ends after a restore', async (rig) => {
  const respond = (request: RolesRequest) => ({
    ...verdict,
    ...('joins' in request && request.joins !== 'never' && { admittedAs: 'new' }),
  });
  const { replica, directory, onConnection } = await starting(rig, {
    record: { members },
    hasServed: true,
    respond,
  });
  vi.spyOn(directory, 'discard').mockImplementation(rejecting('disk-failed'));
  rig.clock.after(1_000, () => rig.store({ clusterId: 8, restores: 1 }));
  await fails(replica.nextMember(), 'cluster-restored');
  expect(onConnection).toHaveBeenNthCalledWith(1, expect.anything());
  rig.expectLog(
    'error: this replica could not become a member, and stays a client err=no',
    'warn: this replica is a client until it can copy the store: no',
  );
});

test('an attempt to join ends when the cluster is gone', async (rig) => {
  const respond = (request: RolesRequest) =>
    'joinsAs' in request ? down() : { ...verdict, admittedAs: 'new' };
  const { search, directory } = await starting(rig, { record: { members }, respond });
  await search(2_000 + 4 * applyEveryMs);
  rig.expectLine('warn: the cluster did not let this replica join in time');
  expect((await directory.read()).marker).toEqual({ storeId: 's' });
});

const claimant = { storeId: 's', claimsAfter: 1, archive: 'x' };

cases<[Start, Marker, line?: string]>(
  'opens %s',
  {
    'its member': [{ marker: { storeId: 's' }, record: {}, isOwn: true }, { storeId: 's' }],
    'its member during an outage': [
      { marker: { storeId: 's' }, fault: down },
      { storeId: 's' },
      "warn: starting without the cluster's record… err=",
    ],
    'its member after a rollback of the bucket': [
      { marker: { storeId: 's' }, init: byDns, respond: () => ({ lacksBucket: true }) },
      {},
    ],
    'a member whose claim was confirmed': [
      { marker: claimant, record: { epoch: 2 }, isOwn: true },
      { storeId: 's' },
    ],
    'a member whose seal failed': [
      { marker: { ...claimant, sealedTerm: 9 }, record: {}, isOwn: true },
      { ...claimant, hasDiverged: false },
    ],
    'the store that won the race for the bucket': [
      {
        marker: { storeId: 't', claimsAfter: 0 },
        record: { ...stopped, claim: { ...entryOf(2), clusterId: 8 } },
      },
      { ...claimant, lacksBackup: true },
    ],
    'a new store': [{}, { storeId: expect.any(String), claimsAfter: 0, lacksBackup: true }],
    'the cluster in `peers`': [
      {
        init: {
          ...byDns,
          options: { ...options, name: 'n', peers: [{ name: 'n', address: 'n:1' }] },
        },
      },
      {},
    ],
  },
  async (rig, start, marker, line) => {
    const { replica, directory } = await starting(rig, start);
    const managed = await replica.nextMember();
    const { bucket } = managed.manager;
    expect((await directory.read()).marker).toEqual(marker);
    expect([bucket?.keeper.storeId, bucket?.isConfirmed ?? true]).toEqual([
      marker.storeId,
      marker.claimsAfter === undefined,
    ]);
    await replica.checkResumed(managed);
    expect(await directory.readBucket()).toBe(bucket && 'B');
    managed.member.stop(new QuorateError('removed-member', 'removed'));
    await managed.member.closed;
    expect((await directory.read()).marker.isObsolete).toBe(
      marker.claimsAfter === undefined || undefined,
    );
    await replica.close();
    expect(rig.lines).not.toContainEqual(like('warn: closing'));
    if (line) rig.expectLine(line);
  },
);

test('a bootstrap request counts in the second attempt that sees it, and only once', async (rig) => {
  const { replica, directory, remote } = await starting(rig, { init: byDns });
  await requestBootstrap(rig.ports);
  await replica.nextMember();
  expect([remote.sent.length, await directory.isBootstrapRequested()]).toEqual([2, false]);
  rig.expectLine('info: started a new cluster, as requested');
});

cases<[(rig: Rig, write: () => Promise<unknown>) => Promise<undefined>, swaps: number]>(
  'a claim is announced although %s',
  {
    'its response is lost': [(_, write) => write().then(down), 1],
    'its first write fails': [rejecting('bucket-failed'), 2],
    'a replica that then died was first': [
      async (rig) => void rig.store({ ...stopped, claim: { ...entryOf(2), clusterId: 8 } }),
      2,
    ],
  },
  async (rig, fault, swaps) => {
    const { replica } = await starting(rig, { marker: claimant, record: stopped });
    const { swap } = rig.records.ownRoute;
    const spy = vi
      .spyOn(rig.records.ownRoute, 'swap')
      .mockImplementationOnce((...args) => fault(rig, () => swap(...args)).then(Boolean));
    const { member } = await replica.nextMember();
    expect([rig.record!.claim!.address, spy.mock.calls.length]).toEqual([member.advertise, swaps]);
  },
);

const stalls = (request?: string) => request?.includes('probe') && hang();

cases<[Start, warnings: number]>(
  'an interrupted start of %s',
  {
    'a member, before the record is read': [{ marker: {}, fault: hang }, 1],
    'a new store, before the record is read': [{ marker: { claimsAfter: 0 }, fault: hang }, 1],
    'a member without a record': [{ marker: {}, fault: stalls }, 1],
    'a new store without a record': [{ marker: { claimsAfter: 0 }, fault: stalls }, 0],
    'a member of the running cluster': [{ marker: {}, record: {}, isOwn: true, fault: stalls }, 1],
    'a replaced member': [{ marker: {}, record: {}, fault: stalls }, 0],
  },
  async (rig, start, warnings) => {
    const { search, replica } = await starting(rig, start);
    await search(100);
    await replica.close();
    rig.expectLog(
      ...Array(warnings).fill(
        'warn: closing without having left the cluster: it was still starting',
      ),
    );
  },
);

cases<[Start, recoveries: number | undefined]>(
  'an expired lease %s',
  {
    'is recovered': [{}, 1],
    'is left to a cluster that responds': [{ respond: () => verdict }, undefined],
  },
  async (rig, start, recoveries) => {
    await backUp(rig);
    const { search, directory } = await starting(rig, {
      ...start,
      record: { members, lease: { ...lease, durationMs: 100 } },
      init: { settings: settingsOf({ recover: 'auto' }) },
    });
    await search(1.8 * applyEveryMs);
    expect([rig.record!.recoveries, rig.lines.length]).toEqual([recoveries, recoveries ?? 0]);
    directory.onSetAside('aside');
    rig.expectLine('warn: moved the replaced member… path=aside');
  },
);

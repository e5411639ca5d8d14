import { expect } from 'vitest';
import { backUp, lose } from '../../../test/cluster/unit/backups.ts';
import { entryOf } from '../../../test/cluster/unit/fake-member.ts';
import { positionOf, Remote } from '../../../test/cluster/unit/remote.ts';
import { cases, down, type Rig, recordOf, startMs, test } from '../../../test/cluster/unit/rig.ts';
import { olderReleaseError } from '../../base/minimum-level.ts';
import { Objects } from '../../member/archive/objects.ts';
import { readSegment } from '../../member/archive/segment.ts';
import type { ClusterRecord } from '../record/record.ts';
import { type RecordState, recordState } from '../record/record-changes.ts';
import { ReplicaDirectory } from '../replica/directory.ts';
import { AutoRecovery, type RecoveryInit } from './auto-recovery.ts';

const lease = { durationMs: 3_000, sessionTtlMs: 2_000, renewals: 1 };
const members = [2, 3].map(entryOf);

async function watching(
  rig: Rig,
  more: Partial<RecoveryInit> = {},
  fields: Partial<ClusterRecord> = {},
): Promise<Remote> {
  const { ports, records, logger, stop } = rig;
  await backUp(rig);
  await ReplicaDirectory.open(ports);
  await records.update(() => recordOf({ lease, members, ...fields }));
  rig.requests.length = 0;
  void new AutoRecovery({
    ports,
    records,
    logger,
    stop,
    keys: [],
    access: {},
    recovers: true,
    hasQuorum: () => false,
    checkDisk: async () => {},
    ...more,
  }).run();
  return new Remote(rig);
}

async function stateAfter(rig: Rig, delayMs: number): Promise<RecordState> {
  await rig.pass(delayMs);
  return recordState(rig.record);
}

/** Checks that the store is recovered no earlier than this, and within two more reads. */
async function expectRecoveryAfter(rig: Rig, delayMs: number): Promise<void> {
  expect(await stateAfter(rig, delayMs - 1)).toBe('running');
  expect(await stateAfter(rig, 1_200)).toBe('sealed');
}

test('fences and restores a cluster whose lease it has watched expire', async (rig) => {
  const remote = await watching(rig);
  await expectRecoveryAfter(rig, 3_000);
  expect(rig.record).toMatchObject({
    recoveries: 1,
    loss: { atMs: expect.closeTo(startMs + 3_400, -3), keptUntilMs: startMs },
  });
  expect((await readSegment(new Objects(rig.archive()), 4)).formerClusters).toContain(7);
  expect(remote.sent[0]!.limits.timeoutMs).toBe(500);
  await rig.pass(1_000);
  rig.expectLog('error: the cluster of epoch 1 lost its quorum…Writes after… source=backup');
});

test('never replaces a cluster while a member of a release before 0.9 responds', async (rig) => {
  const remote = await watching(rig);
  remote.respond = () => {
    throw olderReleaseError('member 2');
  };
  expect(await stateAfter(rig, 5_000)).toBe('running');
  expect(rig.record?.lease?.isRevoked).toBeUndefined();
  rig.expectLog('warn: …cannot recover the store yet: member 2 runs a Quorate release before 0.9');
});

const lasting = (durationMs: number) => ({ lease: { ...lease, durationMs } });

cases<[Partial<RecoveryInit>, Partial<ClusterRecord>, forMs: number, reads: number]>(
  'the reads %s',
  {
    'with a quorum': [{ hasQuorum: () => true }, {}, 4_000, 0],
    'without the option': [{ recovers: false }, {}, 4_000, 0],
    'without a lease': [{}, { lease: undefined }, 4_000, 0],
    'of a lease of 600 ms': [{}, lasting(600), 500, 6],
    'of a lease of 6 s': [{}, lasting(6_000), 3_000, 7],
    'of a lease of 20 s': [{}, lasting(20_000), 3_000, 4],
    'of a lease of 60 s': [{}, lasting(60_000), 3_000, 3],
  },
  async (rig, init, fields, forMs, reads) => {
    await watching(rig, init, fields);
    await rig.pass(forMs);
    expect(rig.requests.length).toBeLessThanOrEqual(1.5 * reads);
    expect(rig.requests.length).toBeGreaterThanOrEqual(reads / 2);
    rig.expectLog();
  },
);

test('failed reads only pause the watch', async (rig) => {
  await watching(rig);
  rig.on('', () => [5, 6].includes(rig.requests.length) && down());
  await expectRecoveryAfter(rig, 4_000);
  rig.expectLog(
    "warn: could not read the cluster's lease… err=",
    'debug: could not read',
    'error: ',
  );
});

test('a slow read restarts the watch, with a warning', async (rig) => {
  await watching(rig);
  rig.on('', () => rig.requests.length === 2 && rig.pass(3_000));
  await expectRecoveryAfter(rig, 6_500);
  rig.expectLog("warn: the cluster's lease went unread for 3… ms", 'error: ');
});

cases<[(rig: Rig, target: string) => boolean, hasOwnQuorum?: boolean]>(
  'nothing is revoked if at the last moment %s',
  {
    'a member has a quorum': [(_, target) => target === '7@m2:1'],
    'the lease is renewed': [(rig) => !rig.store({ lease: { ...lease, renewals: 2 } })],
    'this replica finds its quorum': [() => false, true],
  },
  async (rig, event, hasOwnQuorum = false) => {
    let isAsked = false;
    const remote = await watching(rig, { hasQuorum: () => hasOwnQuorum && isAsked });
    remote.respond = (_, target) => {
      isAsked = true;
      return positionOf(9, { hasQuorum: event(rig, target) });
    };
    expect([await stateAfter(rig, 4_000), isAsked, rig.lines]).toEqual(['running', true, []]);
  },
);

test('without a backup, it waits for a survivor', async (rig) => {
  const remote = await watching(rig);
  lose(rig, 'archive/');
  expect(await stateAfter(rig, 3_600)).toBe('running');
  rig.expectLog('warn: cannot recover the store yet: the bucket has no backup. If a majority');
  remote.respond = () => positionOf(9);
  expect(await stateAfter(rig, 3_500)).toBe('sealed');
  rig.expectLog('error: … source=replica from=m2');
});

test('any replica finishes a recovery, and repeats its own at once', async (rig) => {
  const remote = await watching(rig, { recovers: false }, { lease: { ...lease, isRevoked: true } });
  remote.respond = () => positionOf(9, { hasQuorum: true });
  remote.backup.mockImplementationOnce(down);
  while (remote.backup.mock.calls.length === 0) await rig.pass(10);
  expect([recordState(rig.record), await stateAfter(rig, 1_000)]).toEqual(['recovering', 'sealed']);
});

cases<[request: string, delayMs: number]>(
  '%s',
  {
    'a failed revocation resets the total': ['swap cluster.json', 3_000],
    'a failed read just before the revocation does not': ['get cluster.json', 1],
  },
  async (rig, request, delayMs) => {
    const remote = await watching(rig);
    rig.on(request, () => remote.sent.length > 0 && down());
    while (rig.lines.length === 0) await rig.pass(10);
    rig.heal();
    await expectRecoveryAfter(rig, delayMs);
  },
);

cases<[string, RecordState]>(
  'a replica that stops during the %s ends quietly',
  {
    verification: ['get archive/x/parts', 'running'],
    fence: ['swap archive', 'recovering'],
    plan: ['get archive/x/snapshots', 'recovering'],
  },
  async (rig, request, state) => {
    await watching(rig);
    rig.on(request, () => recordState(rig.records.latest) === state && rig.stop.fire(undefined));
    expect([await stateAfter(rig, 4_000), rig.lines, rig.timers.size]).toEqual([state, [], 0]);
  },
);

test('it downloads the snapshot once', async (rig) => {
  await watching(rig);
  await expectRecoveryAfter(rig, 3_000);
  expect(rig.requests.filter((request) => /^get .*parts/.test(request))).toHaveLength(1);
});

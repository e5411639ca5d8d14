import { expect, vi } from 'vitest';
import { lose } from '../../../test/cluster/unit/backups.ts';
import { FakeMember } from '../../../test/cluster/unit/fake-member.ts';
import { keeperOf, viewOf } from '../../../test/cluster/unit/parts.ts';
import { soonAfter } from '../../../test/cluster/unit/patterns.ts';
import { cases, down, hang, type Rig, test } from '../../../test/cluster/unit/rig.ts';
import { type ClusterRecord, recordKey } from '../record/record.ts';
import { LeaseHolder } from './lease-holder.ts';

function holding(rig: Rig, fields: Partial<ClusterRecord> = {}) {
  const fake = new FakeMember(rig).assign([1], { isLeased: true });
  const [wake, longestSessionMs] = [vi.fn(), vi.fn(async () => 0)];
  const holder = new LeaseHolder({
    member: fake.control,
    keeper: keeperOf(rig, fake),
    leaseMs: 6_000,
    sessionTtlMs: 2_000,
    longestSessionMs,
    wake,
  });
  rig.store(fields);
  /** Resolves to the number of renewals. */
  const stepAfter = async (delayMs: number) => {
    await rig.pass(delayMs);
    holder.step(viewOf(fake, { record: rig.record }));
    await rig.pass();
    return rig.record?.lease?.renewals;
  };
  return { fake, holder, wake, longestSessionMs, stepAfter };
}

test('renews six times per lease, and grants nine tenths of it', async (rig) => {
  const { holder, stepAfter, wake, longestSessionMs, fake } = holding(rig);
  expect(holder.grant(0)).toBeUndefined();
  expect(await stepAfter(0)).toBe(1);
  fake.reports[1] = { revision: 0 };
  expect([await stepAfter(999), await stepAfter(2)]).toEqual([1, 2]);
  await rig.pass(5_399);
  expect(holder.grant(2_000)).toEqual({ forMs: 1, sessionTtlMs: 2_000 });
  await rig.pass(1);
  expect([
    holder.grant(0),
    wake.mock.calls.length,
    longestSessionMs.mock.calls.length,
    rig.lines,
  ]).toEqual([undefined, 2, 1, []]);
});

cases<[(fake: FakeMember, rig: Rig) => unknown, barriers: number]>(
  'there is no lease %s',
  {
    'unless the roles demand one': [(fake) => fake.assign([1]), 0],
    'without a record': [(_, rig) => lose(rig, recordKey), 0],
    'before every member knows': [(fake) => Object.assign(fake.reports, { 1: { revision: 0 } }), 0],
    'without a confirmed quorum': [(fake) => fake.barrier.mockImplementation(down), 1],
    "in another cluster's record": [(_, rig) => rig.store({ clusterId: 8 }), 1],
  },
  async (rig, change, barriers) => {
    const { fake, holder, stepAfter, wake } = holding(rig);
    change(fake, rig);
    expect([await stepAfter(0), await stepAfter(50), holder.grant(0)]).toEqual([
      undefined,
      undefined,
      undefined,
    ]);
    expect([fake.barrier.mock.calls.length, wake.mock.calls.length]).toEqual([barriers, barriers]);
  },
);

test('warns if it cannot renew for a sixth of the lease', async (rig) => {
  const { fake, stepAfter } = holding(rig);
  fake.system.leader = 0;
  await rig.until(() => stepAfter(0).then(() => rig.lines.length));
  expect(rig.elapsedMs).toEqual(soonAfter(1_000, 500));
  rig.expectLog("warn: cannot renew the cluster's lease…: the cluster has no quorum");
});

test('a longer session is recorded at once, and until it must have ended', async (rig) => {
  const { holder, stepAfter, wake } = holding(rig);
  await stepAfter(0);
  expect([holder.grant(3_000)!.sessionTtlMs, wake.mock.calls.length, await stepAfter(0)]).toEqual([
    2_000, 2, 2,
  ]);
  const ttlsAfter = async (delayMs: number) => {
    await stepAfter(delayMs);
    return [holder.grant(0)!.sessionTtlMs, rig.record!.lease!.sessionTtlMs];
  };
  for (const delayMs of [6_000, 2_000]) expect(await ttlsAfter(delayMs)).toEqual([3_000, 3_000]);
  for (const delayMs of [2_000, 7_000]) expect(await ttlsAfter(delayMs)).toEqual([2_000, 3_000]);
  expect(await ttlsAfter(2_000)).toEqual([2_000, 2_000]);
});

test("no session is granted until the replaced cluster's have expired", async (rig) => {
  const { holder, stepAfter } = holding(rig, { sessionHoldMs: 1_500 });
  await stepAfter(0);
  await stepAfter(1_100);
  expect([rig.record!.sessionHoldMs, holder.grant(0)!.sessionTtlMs]).toEqual([400, 0]);
  expect([
    await stepAfter(399),
    await stepAfter(1),
    await stepAfter(1),
    holder.grant(0)!.sessionTtlMs,
  ]).toEqual([2, 3, 3, 2_000]);
  rig.expectLog('warn: locks and jobs resume in 1500 ms');
});

test('the timeout of an attempt doubles after each failure', async (rig) => {
  const { stepAfter } = holding(rig);
  const times: number[] = [];
  rig.on('', () => times.push(rig.elapsedMs) && hang());
  while (times.length < 3) await stepAfter(50);
  expect([times[1]! - times[0]!, times[2]! - times[1]!]).toEqual([
    soonAfter(1_000, 500),
    soonAfter(2_000, 500),
  ]);
});

test('five slow renewals in a row double the lease', async (rig) => {
  const { holder, fake } = holding(rig);
  for (const tookMs of [2_001, 2_000, ...Array(6).fill(2_001)]) {
    expect(rig.record!.lease?.durationMs).not.toBe(12_000);
    rig.on('get', () => rig.pass(tookMs));
    await holder.renewWith(viewOf(fake), () => undefined);
  }
  expect(holder.grant(0)!.forMs).toBe(10_800 - 2_001);
  rig.expectLog(
    'warn: `cluster.leaseMs` is 6000, but a renewal takes 2001 ms, so the lease now lasts 12000 ms',
  );
});

test('a direct renewal creates no lease before every member knows', async (rig) => {
  const { holder, fake } = holding(rig);
  fake.reports[1] = { revision: 0 };
  expect(
    await holder.renewWith(viewOf(fake, { record: undefined }), () => undefined),
  ).not.toHaveProperty('lease');
});

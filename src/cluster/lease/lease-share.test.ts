import { expect, vi } from 'vitest';
import { FakeMember } from '../../../test/cluster/unit/fake-member.ts';
import { like } from '../../../test/cluster/unit/patterns.ts';
import { down, type Rig, test } from '../../../test/cluster/unit/rig.ts';
import type { Grant } from './lease.ts';
import { LeaseShare } from './lease-share.ts';

function sharing(rig: Rig, grant?: Grant) {
  const fake = new FakeMember(rig).assign([1], { isLeased: true });
  const request = vi.fn(async (_sessionTtlMs: number) => grant);
  return {
    fake,
    request,
    share: new LeaseShare({ member: fake.control, clock: rig.clock, sessionTtlMs: 100, request }),
  };
}

test('a share counts from before its request', async (rig) => {
  const { share, request } = sharing(rig);
  request
    .mockImplementationOnce(() => rig.pass(50).then(() => ({ forMs: 200, sessionTtlMs: 0 })))
    .mockImplementationOnce(down);
  expect(share.obstacle()).toMatch(/^the store is paused/);
  await rig.until(() => request.mock.lastCall);
  await rig.pass(198);
  expect([share.obstacle(), share.obstacle(1)]).toEqual([
    undefined,
    like('the store has recovered'),
  ]);
  await rig.pass(2);
  expect(share.obstacle()).toMatch(/^the store is paused/);
  rig.expectLog('debug: the coordinator did not share its lease err=down');
});

test('a longer session is requested at once, and until it must have ended', async (rig) => {
  const { share, request } = sharing(rig, { forMs: 2_400, sessionTtlMs: 100 });
  await rig.until(() => request.mock.lastCall);
  expect([share.obstacle(220), share.obstacle(100)]).toEqual([
    like('…does not cover sessions of 220 ms'),
    undefined,
  ]);
  const requested = (ttlMs: number, limitMs: number) =>
    rig.until(() => request.mock.lastCall![0] === ttlMs, limitMs);
  await requested(220, 50);
  expect(await rig.timed(requested(100, 1_000))).toBeGreaterThan(200);
  share.obstacle(150);
  await requested(150, 50);
});

test('nothing is requested or refused without the lease', async (rig) => {
  const { share, request, fake } = sharing(rig);
  delete fake.state.roles;
  await rig.pass(100);
  await fake.close();
  await rig.pass();
  expect([share.obstacle(1), request.mock.calls, rig.timers.size]).toEqual([undefined, [], 0]);
});

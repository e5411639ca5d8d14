/** A follower that needs a snapshot works in slices while the group is busy, and still catches up. */
import { expect, it, vi } from 'vitest';
import { DeferredAppends } from '../../../src/engine/deferred-appends.ts';
import { MemberLog } from '../../../src/engine/log/member-log.ts';
import { receivedBy, replicaOf } from '../support/simulation/follower-world.ts';
import { logOf, medianGapMs, returning } from '../support/simulation/returning-follower.ts';

it('pauses between the slices of every phase in a busy group', async () => {
  const t = await returning();
  const reports = vi.spyOn(DeferredAppends.prototype, 'replaying');
  const served = t.serve();
  const status = vi.spyOn(MemberLog.prototype, 'status');
  await t.until(() => status.mock.calls.length > 0 && t.received.length > 0);
  // No member has cached the 75 MB that this follower missed.
  expect(Math.max(...status.mock.results.map(({ value }) => value.cacheBytes))).toBeLessThan(9e6);
  await t.until(() => t.restored.length > 0);
  const [heartbeats, before] = [receivedBy(t.late, 'heartbeat'), t.traffic.requests];
  await t.until(() => !replicaOf(t.late).isInstalling);
  expect(heartbeats.length).toBeLessThan((t.traffic.requests - before) / 2);
  expect(logOf(t.other).firstIndex()).toBeLessThanOrEqual(logOf(t.late).lastIndex() + 1);
  expect(medianGapMs(t.received)).toBeGreaterThan(4);
  expect(medianGapMs(t.restored.slice(-50))).toBeGreaterThan(4);
  const appliedAt = new Map<number, number>();
  const apply = vi.spyOn(replicaOf(t.late).machine, 'apply');
  await t.until(() => {
    const atMs = Math.floor(t.w.world.nowMs);
    if (replicaOf(t.late).installPace?.isSlow)
      appliedAt.set(atMs, (appliedAt.get(atMs) ?? 0) + apply.mock.calls.length);
    apply.mockClear();
    return t.isCaughtUp();
  });
  expect([...appliedAt.values()].filter((count) => count > 0).length).toBeGreaterThan(10);
  expect(Math.max(...appliedAt.values())).toBeLessThan(50);
  await t.until(() => replicaOf(t.late).installPace === undefined);
  expect(new Set(reports.mock.calls.flat())).toEqual(new Set([t.late.member.id]));
  reports.mockClear();
  await t.w.pass(200);
  expect(reports).not.toHaveBeenCalled();
  t.traffic.isOn = false;
  await t.w.run(served);
  expect(await t.w.run(t.late.store.health())).toMatchObject({ ok: true });
  expect(t.w.errors).toEqual([]);
});

/** A follower that needs a snapshot works in slices while the group is busy, and still catches up. */
import { expect, it, vi } from 'vitest';
import { MemberLog } from '../../../src/engine/log/member-log.ts';
import { replicaOf } from '../support/simulation/follower-world.ts';
import { logOf, medianGapMs, returning } from '../support/simulation/returning-follower.ts';

it('pauses between the slices of every phase in a busy group', async () => {
  const t = await returning();
  const served = t.serve();
  const status = vi.spyOn(MemberLog.prototype, 'status');
  await t.until(() => status.mock.calls.length > 0 && t.received.length > 0);
  // No member has cached the 75 MB that this follower missed.
  expect(Math.max(...status.mock.results.map(({ value }) => value.cacheBytes))).toBeLessThan(9e6);
  await t.until(() => t.restored.length > 0);
  await t.until(() => !replicaOf(t.late).isInstalling);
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
  t.traffic.isOn = false;
  await t.w.run(served);
  expect(await t.w.run(t.late.store.health())).toMatchObject({ ok: true });
  expect(t.w.errors).toEqual([]);
});

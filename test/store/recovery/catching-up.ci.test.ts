/** A follower that needs a snapshot catches up while the group is busy. */
import { expect, it, vi } from 'vitest';
import { MemberLog } from '../../../src/engine/log/member-log.ts';
import { replicaOf } from '../support/simulation/follower-world.ts';
import { logOf, medianGapMs, returning } from '../support/simulation/returning-follower.ts';

it('spaces the chunks that a busy leader reads, caches little, and needs one snapshot', async () => {
  const t = await returning();
  const served = t.serve();
  const status = vi.spyOn(MemberLog.prototype, 'status');
  await t.until(() => status.mock.calls.length > 0 && t.received.length > 0);
  // No member has cached the 75 MB that this follower missed.
  expect(Math.max(...status.mock.results.map(({ value }) => value.cacheBytes))).toBeLessThan(9e6);
  await t.until(() => t.restored.length > 0);
  await t.until(() => !replicaOf(t.late).isInstalling);
  expect(logOf(t.other).firstIndex()).toBeLessThanOrEqual(logOf(t.late).lastIndex() + 1);
  expect(medianGapMs(t.written)).toBeGreaterThanOrEqual(4);
  const frames = t.received.length;
  await t.until(t.isCaughtUp);
  expect(t.received).toHaveLength(frames);
  t.traffic.isOn = false;
  await t.w.run(served);
  expect(await t.w.run(t.late.store.health())).toMatchObject({ ok: true });
  expect(t.w.errors).toEqual([]);
});

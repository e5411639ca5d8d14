/** Pauses never keep a follower from catching up. Each case copies a 75 MB store. */
import { expect, it } from 'vitest';
import { numbers } from '../support/rig.ts';
import { replicaOf } from '../support/simulation/follower-world.ts';
import { logOf, medianGapMs, returning } from '../support/simulation/returning-follower.ts';

it('makes, transfers and installs a snapshot without pauses in a quiet group', async () => {
  const t = await returning();
  await t.until(t.isCaughtUp);
  expect(medianGapMs(t.written)).toBeLessThan(3);
  expect(medianGapMs(t.received)).toBeLessThan(3);
  expect(medianGapMs(t.restored)).toBeLessThan(3);
});

it('stops pausing once the quorum needs this follower', async () => {
  const t = await returning();
  void t.serve();
  await t.until(() => t.written.length > 10 && medianGapMs(t.written.slice(-10)) >= 4);
  t.nodeOf(t.other).pause();
  await t.w.run(t.leader.store.put('key', 'new'));
  expect(medianGapMs(t.written.slice(-20))).toBeLessThan(3);
});

it('needs no second snapshot if the leader fails during the install', async () => {
  const t = await returning();
  const served = t.serve();
  await t.until(() => t.restored.length > 200);
  t.traffic.isOn = false;
  await t.w.run(served);
  const frames = t.received.length;
  t.nodeOf(t.leader).pause();
  await t.w.run(t.other.store.put('key', 'new'));
  expect(t.received).toHaveLength(frames);
});

it('a new leader retains the log for as long as the install takes, and no longer', async () => {
  const t = await returning();
  const served = t.serve();
  await t.until(() => t.restored.length > 100);
  const frames = t.received.length;
  t.setSyncMs(t.late, 900);
  t.nodeOf(t.leader).pause();
  await t.w.pass(3_000);
  t.nodeOf(t.leader).resume();
  await t.w.pass(15_000);
  expect([replicaOf(t.other).role, replicaOf(t.late).isInstalling]).toEqual(['leader', true]);
  t.setSyncMs(t.late, 2);
  await t.until(t.isCaughtUp);
  expect(t.received).toHaveLength(frames);
  const logs = [t.leader, t.other, t.late].map(logOf);
  await t.until(() => logs.every((log) => log.lastIndex() - log.firstIndex() < 2_000));
  t.traffic.isOn = false;
  await t.w.run(served);
});

it('does not pause for a second snapshot after the first one came too late', async () => {
  const t = await returning({ keptBytes: 2 ** 23 });
  await t.until(() => t.restored.length > 0);
  t.setSyncMs(t.late, 20);
  for (const _ of numbers(30)) await t.w.run(t.leader.store.put('large', 'x'.repeat(2 ** 19)));
  t.setSyncMs(t.late, 2);
  const chunks = t.received.length;
  void t.serve();
  await t.until(t.isCaughtUp);
  expect(t.received.length).toBeGreaterThan(2 * chunks);
  expect(medianGapMs(t.written.slice(-100))).toBeLessThan(3);
});

it('catches up after it hangs during the transfer and loses its leader during the replay', async () => {
  const t = await returning();
  const served = t.serve();
  await t.until(() => t.received.length > 100);
  t.nodeOf(t.late).pause();
  await t.w.pass(6_000);
  t.nodeOf(t.late).resume();
  await t.until(() => t.restored.length > 0 && !replicaOf(t.late).isInstalling);
  t.traffic.isOn = false;
  await t.w.run(served);
  t.nodeOf(t.leader).pause();
  await t.w.run(t.late.store.put('key', 'new'));
  expect(await t.w.run(t.late.store.health())).toMatchObject({ ok: true });
});

/** A follower that needs a snapshot works in slices while the group is busy, and still catches up. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { SnapshotReceiver } from '../../../src/engine/snapshots/snapshot-receiver.ts';
import { StateRestore } from '../../../src/storage/state-stream.ts';
import { numbers } from '../support/rig.ts';
import { followerWorld, receivedBy, replicaOf } from '../support/simulation/follower-world.ts';

/** Cuts a follower off until the log has been compacted, and reconnects it. */
async function returning(settings = {}) {
  const world = await followerWorld('abc', 1, {
    keptEntries: 500,
    spreadLeadersMs: Infinity,
    ...settings,
  });
  const { w, leader, followers, nodeOf, setSyncMs } = world;
  const [late, other] = [followers[0]!, followers[1]!];
  nodeOf(late).pause();
  await w.pass(15_000);
  const value = 'x'.repeat(32_000);
  await w.run(
    (async () => {
      for (const at of numbers(2_400)) await leader.store.put(`k${at}`, value);
    })(),
  );
  // The install then lasts long enough for the follower to notice that the group is busy.
  setSyncMs(late, 2);
  onTestFinished(() => void vi.restoreAllMocks());
  const timesOf = <Name extends string>(
    object: Record<Name, (...args: never[]) => unknown>,
    name: Name,
  ) => {
    const times: number[] = [];
    const real = object[name];
    object[name] = function (this: unknown, ...args) {
      times.push(w.world.nowMs);
      return real.apply(this, args);
    };
    onTestFinished(() => {
      object[name] = real;
    });
    return times;
  };
  const received = timesOf(SnapshotReceiver.prototype, 'take');
  const restored = timesOf(StateRestore.prototype, 'borrowedChunk');
  const until = (isDone: () => boolean) => w.world.settleUntil(isDone, { limitMs: 30_000 });
  const traffic = { isOn: true, requests: 0 };
  const serve = async (): Promise<void> => {
    for (; traffic.isOn; traffic.requests++)
      await Promise.all([
        other.store.put('hot', `${traffic.requests}`),
        leader.store.get('hot'),
        w.sleep(2),
      ]);
  };
  const isCaughtUp = () => replicaOf(leader).appliedIndex - replicaOf(late).appliedIndex < 50;
  nodeOf(late).resume();
  return { ...world, late, other, received, restored, until, traffic, serve, isCaughtUp };
}

function medianGapMs(times: readonly number[]): number {
  const gaps = times.slice(1).map((time, at) => time - times[at]!);
  return gaps.sort((a, b) => a - b)[gaps.length >> 1]!;
}

it('transfers and installs a snapshot without pauses in a quiet group', async () => {
  const t = await returning();
  await t.until(t.isCaughtUp);
  expect(medianGapMs(t.received)).toBeLessThan(3);
  expect(medianGapMs(t.restored)).toBeLessThan(3);
});

it('pauses between the slices of every phase in a busy group', async () => {
  const t = await returning();
  const served = t.serve();
  await t.until(() => t.restored.length > 0);
  const [heartbeats, before] = [receivedBy(t.late, 'heartbeat'), t.traffic.requests];
  await t.until(() => !replicaOf(t.late).isInstalling);
  expect(heartbeats.length).toBeLessThan((t.traffic.requests - before) / 2);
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

it.each(['received', 'restored'] as const)(
  'stops pausing between %s chunks once the quorum needs this follower',
  async (phase) => {
    const t = await returning();
    void t.serve();
    await t.until(() => t[phase].length > 10 && medianGapMs(t[phase].slice(-10)) > 4);
    t.nodeOf(t.other).pause();
    await t.w.run(t.leader.store.put('key', 'new'));
    expect(medianGapMs(t[phase].slice(-20))).toBeLessThan(3);
  },
);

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
  expect(medianGapMs(t.received.slice(chunks))).toBeLessThan(3);
  expect(medianGapMs(t.restored.slice(-100))).toBeLessThan(3);
});

it('catches up after it hangs during the transfer and loses its leader during the replay', async () => {
  const t = await returning();
  const served = t.serve();
  await t.until(() => t.received.length > 100);
  t.nodeOf(t.late).pause();
  await t.w.pass(6_000);
  t.nodeOf(t.late).resume();
  await t.until(() => replicaOf(t.late).installPace?.isPaused === true);
  t.traffic.isOn = false;
  await t.w.run(served);
  t.nodeOf(t.leader).pause();
  await t.w.run(t.late.store.put('key', 'new'));
  expect(await t.w.run(t.late.store.health())).toMatchObject({ ok: true });
});

/** A simulated follower that needs a snapshot, with the times of its chunks. */
import { onTestFinished, vi } from 'vitest';
import { SnapshotReceiver } from '../../../../src/engine/snapshots/snapshot-receiver.ts';
import { SnapshotWriter } from '../../../../src/engine/snapshots/snapshot-writer.ts';
import { StateRestore } from '../../../../src/storage/state-stream.ts';
import { numbers } from '../rig.ts';
import { followerWorld, replicaOf } from './follower-world.ts';
import type { Instance } from './membership-world.ts';

export const logOf = (instance: Instance) => replicaOf(instance).raft.core.log;

/** Cuts a follower off until the log has been compacted, and reconnects it. */
export async function returning(settings = {}) {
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
  // The install then lasts long enough for faults to happen during it.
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
  const written = timesOf(SnapshotWriter.prototype, 'write');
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
  return { ...world, late, other, written, received, restored, until, traffic, serve, isCaughtUp };
}

export function medianGapMs(times: readonly number[]): number {
  const gaps = times.slice(1).map((time, at) => time - times[at]!);
  return gaps.sort((a, b) => a - b)[gaps.length >> 1]!;
}

import { expect } from 'vitest';
import { fakeDirectory, finderInit } from '../../../test/cluster/unit/parts.ts';
import { fails } from '../../../test/cluster/unit/patterns.ts';
import { cases, down, type Rig, recordOf, startMs, test } from '../../../test/cluster/unit/rig.ts';
import type { ReplicaDirectory } from '../replica/directory.ts';
import { Finder } from '../replica/finder.ts';
import { type History, KnownHistory } from '../replica/history.ts';
import { applyEveryMs } from '../roles/applicants.ts';
import { RecordFollower } from './record-follower.ts';
import { readEveryMs } from './record-keeper.ts';

function following(rig: Rig, seen?: History, directory?: ReplicaDirectory) {
  const init = { ...finderInit(rig), directory, history: new KnownHistory(seen) };
  const finder = new Finder(init);
  const follower = new RecordFollower(init, finder);
  return { finder, follower, read: () => follower.read(rig.records) };
}

test('only a replica with a directory probes the bucket', async (rig) => {
  const { follower, read } = following(rig);
  expect([follower.hasRead, await read(), follower.hasRead, rig.memory.writes]).toEqual([
    false,
    undefined,
    true,
    0,
  ]);
  await following(rig, undefined, fakeDirectory()).read();
  expect(rig.memory.writes).toBe(2);
});

cases<[isConnected: boolean, everyMs: number]>(
  'a replica that has served reads in the background %s',
  { 'while it is connected': [true, readEveryMs], 'during an outage': [false, applyEveryMs] },
  async (rig, isConnected, everyMs) => {
    const { finder, read } = following(rig, rig.store());
    const record = await read();
    rig.on('', down);
    await fails(read(), 'bucket-failed');
    await fails(following(rig).read(), 'bucket-failed');
    finder.isConnected = isConnected;
    await rig.pass(everyMs - 1);
    expect([await read(), rig.requests.length]).toEqual([record, 3]);
    await rig.pass(1);
    expect([await read(), rig.requests.length]).toEqual([record, 4]);
    await rig.pass();
    rig.expectLog("debug: could not read the cluster's record err=");
  },
);

test("a recovery is logged once, and an operator's restore ends the replica", async (rig) => {
  const { read } = following(rig, recordOf());
  const recovered = {
    clusterId: 8,
    restores: 1,
    recoveries: 1,
    loss: { atMs: 0, keptUntilMs: startMs },
  };
  rig.store(recovered);
  await read();
  await read();
  await following(rig, { clusterId: 8 }).read();
  rig.expectLog('error: the store was recovered automatically, and writes after 2026');
  rig.store({ ...recovered, clusterId: 9, restores: 2 });
  await fails(read(), 'cluster-restored: the store in B was restored');
});

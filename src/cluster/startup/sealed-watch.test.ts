import { expect } from 'vitest';
import { entryOf } from '../../../test/cluster/unit/fake-member.ts';
import { finderInit } from '../../../test/cluster/unit/parts.ts';
import { Remote } from '../../../test/cluster/unit/remote.ts';
import { recordOf, test } from '../../../test/cluster/unit/rig.ts';
import type { ClusterRecord } from '../record/record.ts';
import { SealedWatch } from './sealed-watch.ts';
import { directoryState } from './start-plan.ts';

const claimedBy = (clusterId: number, epoch = 1) =>
  recordOf({ state: 'sealed', epoch, claim: { ...entryOf(2), clusterId } });

test('each claimant that responds gets ten seconds', async (rig) => {
  const remote = new Remote(rig);
  const watch = new SealedWatch(finderInit(rig));
  const lookAfter = async (delayMs: number, record: ClusterRecord) => {
    await rig.pass(delayMs);
    return Object.values(await watch.look(record, { kind: 'empty' }));
  };
  expect(await lookAfter(0, claimedBy(8))).toEqual([true, 0]);
  expect(await lookAfter(9_999, claimedBy(8))).toEqual([true, 9_999]);
  expect(await lookAfter(1, claimedBy(8))).toEqual([false, 10_000]);
  expect(await lookAfter(0, claimedBy(9, 2))).toEqual([true, 0]);
  expect(await lookAfter(1, recordOf({ epoch: 2 }))).toEqual([false, 0]);
  expect(remote.open.size).toBe(0);
});

test('neither the claimant nor a client asks', async (rig) => {
  const { findLive } = new Remote(rig);
  const identity = { clusterId: 8, memberId: 1, incarnation: 1, name: 'm1' };
  for (const local of [undefined, { identity, marker: { claimsAfter: 1 }, hasData: true }])
    expect(
      await new SealedWatch(finderInit(rig)).look(claimedBy(8), directoryState(local)),
    ).toEqual({ isClaimLive: false, knownMs: 0 });
  expect(findLive).not.toHaveBeenCalled();
});

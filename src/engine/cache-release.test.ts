import { expect, test } from 'vitest';
import { cachedLagEntriesMax, releasableIndex } from './cache-release.ts';
import type { Context } from './context.ts';
import type { Replica } from './group/replica.ts';

const appliedIndex = 50_000;
const near = appliedIndex - cachedLagEntriesMax;

test.each([
  ['keeps entries for a follower that lags a little', near, true, 1, near],
  ['keeps none for one that is far behind', near - 1, true, 1, appliedIndex],
  ['keeps none for one that is disconnected', near, false, 1, appliedIndex],
  ['keeps none for one that needs a snapshot', near, true, near + 2, appliedIndex],
  ['keeps what it has not applied', appliedIndex + 5, true, 1, appliedIndex],
])("a leader's cache %s", (_, match, isUp, firstIndex, expected) => {
  const membership = { progress: [{ member: 2, match }] };
  const core = { log: { firstIndex: () => firstIndex }, membership };
  const replica = { role: 'leader', appliedIndex, raft: { core } } as unknown as Replica;
  const context = { peers: { isUp: () => isUp } } as unknown as Context;
  expect(releasableIndex(replica, context)).toBe(expected);
});

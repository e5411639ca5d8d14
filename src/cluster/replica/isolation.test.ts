import { expect, test } from 'vitest';
import type { ClusterRecord } from '../record/record.ts';
import { Isolation } from './isolation.ts';

test('only repeated, recent renewals of the same lease show that the cluster runs', () => {
  let nowMs = 0;
  const isolation = new Isolation({ monotonicMs: () => nowMs });
  const after = (ms: number, renewals: number, { epoch = 1, isRevoked = false } = {}) => {
    nowMs += ms;
    return isolation.explain({
      epoch,
      lease: { durationMs: 30_000, renewals, isRevoked },
    } as ClusterRecord);
  };
  // The first record was read before the members died, and they renewed the lease once more.
  expect([after(0, 0), after(1_000, 1), after(1_000, 1)]).toEqual(Array(3).fill(undefined));
  expect(after(4_000, 2)).toContain('being renewed, but this replica reaches no member');
  expect(after(14_999, 2)).toBeDefined();
  expect([
    after(1, 2),
    after(60_000, 9),
    after(1, 10, { isRevoked: true }),
    after(1, 11, { epoch: 2 }),
  ]).toEqual(Array(4).fill(undefined));
});

import { expect, it } from 'vitest';
import { emptyConfiguration } from '../../raft/configuration.ts';
import type { Status } from '../../raft/status.ts';
import { nextStep } from './reconcile.ts';

it.each([
  [900, 100, true],
  [1_100, 100, false],
  [10, 2 ** 18, true],
  [900, 2 ** 18, false],
])(
  'whether a learner that lags by %i entries of %i bytes is promoted to voter: %s',
  (lag, bytes, isPromoted) => {
    const status = {
      id: 1,
      lastIndex: 2_000,
      commit: 2_000,
      transferTarget: 0,
      configuration: { ...emptyConfiguration, voters: [1], learners: [2] },
      progress: [{ member: 2, active: true, state: 'replicate', match: 2_000 - lag }],
    } as unknown as Status;
    const wanted = { members: new Set([1, 2]), learners: new Set<number>() };
    const step = nextStep(status, wanted, { isUp: () => true }, () => bytes);
    expect(step !== undefined).toBe(isPromoted);
  },
);

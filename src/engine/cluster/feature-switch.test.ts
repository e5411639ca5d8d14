import { expect, test, vi } from 'vitest';
import { QuorateError } from '../../base/errors.ts';
import { latestRelease } from '../../base/features.ts';
import type { Context } from '../context.ts';
import type { Cluster } from './cluster.ts';
import { FeatureSwitch } from './feature-switch.ts';

test('features are proposed until the log accepts them, and then no more', () => {
  const appendFor = vi
    .fn()
    .mockReturnValueOnce(new QuorateError('transferring', 'to a member that is dead'))
    .mockReturnValue({ term: 1, index: 2 });
  const state = { features: new Set() };
  const system = { role: 'leader', state, raft: { core: { term: 1 } }, appendFor };
  const context: object = { self: 1, system, peers: { allKnow: () => true } };
  const cluster: object = { participants: [1] };
  const features = new FeatureSwitch(context as Context, cluster as Cluster, false);
  for (let left = 3; left > 0; left--) features.activate(latestRelease);
  expect(appendFor).toHaveBeenCalledTimes(2);
});

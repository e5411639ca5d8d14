import { expect, test, vi } from 'vitest';
import { featuresBefore } from '../../../test/compat/features.ts';
import { ByteReader } from '../../base/binary.ts';
import { QuorateError } from '../../base/errors.ts';
import { latestRelease, type Release } from '../../base/features.ts';
import { olderReleaseError } from '../../base/minimum-level.ts';
import type { Context } from '../context.ts';
import { unwrap } from '../group/envelope.ts';
import { readFeatures } from '../group/feature-names.ts';
import { SYSTEM_GROUP } from '../ids.ts';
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
  const features = new FeatureSwitch(context as Context, cluster as Cluster, {
    beganEmpty: false,
    hasMinimumLevel: false,
  });
  for (let left = 3; left > 0; left--) features.activate(latestRelease);
  expect(appendFor).toHaveBeenCalledTimes(2);
});

test('a new cluster proposes its features before its first group, without waiting for a tick', () => {
  const [appendFor, state] = [vi.fn(), { features: new Set() }];
  const system = {
    id: SYSTEM_GROUP,
    role: 'leader',
    state,
    raft: { core: { term: 1 } },
    appendFor,
  };
  const context: object = { self: 1, system, peers: { allKnow: () => true } };
  const cluster: object = { participants: [1] };
  const origin = { beganEmpty: true, hasMinimumLevel: false };
  new FeatureSwitch(context as Context, cluster as Cluster, origin).precede(system as never);
  expect(appendFor).toHaveBeenCalledOnce();
});

/** A self-managing member with data from before `level`. Its only peer is absent, or runs the previous release. */
function withOldData(
  level: Release,
  { role = 'leader', isMixed = false, hasMinimumLevel = false } = {},
) {
  const appendFor = vi.fn().mockReturnValue({ term: 1, index: 2 });
  const state = { features: featuresBefore(level) };
  const system = { role, leader: 0, appliedTerm: 1, state, raft: { core: { term: 1 } }, appendFor };
  const [stop, peers] = [vi.fn(), { allKnow: () => false, anyLacks: () => isMixed }];
  const context: object = { self: 1, isManaged: true, system, peers, stop };
  const cluster: object = { participants: [1, 2] };
  const origin = { beganEmpty: false, hasMinimumLevel };
  const features = new FeatureSwitch(context as Context, cluster as Cluster, origin);
  features.tick();
  const proposed = appendFor.mock.calls.map(([[{ data }]]) =>
    [...readFeatures(new ByteReader(unwrap(data).body))].at(-1),
  );
  return { features, system, stop, proposed };
}

test('data below the minimum level is lifted past it, without the absent member', () => {
  expect(withOldData('release-0.2').proposed).toEqual(['release-0.9']);
  expect(withOldData('release-0.8').proposed).toEqual(['release-0.9']);
  expect(withOldData('release-0.9').proposed).toEqual([]);
  expect(withOldData('release-0.2', { hasMinimumLevel: true }).proposed).toEqual(['release-0.8']);
});

test('a leader stops instead of ending the window of the previous release', () => {
  const { proposed, stop } = withOldData('release-0.8', { isMixed: true });
  expect(proposed).toEqual([]);
  expect(stop).toHaveBeenCalledWith(expect.objectContaining({ code: 'version-mismatch' }));
  expect(withOldData('release-0.9', { isMixed: true }).stop).not.toHaveBeenCalled();
});

test('an older member stops this one only at its start, and only at a level that the older one runs', () => {
  const stops = (level: Release, leader: number): boolean => {
    const { features, system, stop } = withOldData(level, { role: 'follower' });
    system.leader = leader;
    features.tick();
    features.metOlderMember(olderReleaseError('member 2'));
    return stop.mock.calls.length > 0;
  };
  expect([stops('release-0.9', 0), stops('release-0.9', 3), stops('release-0.10', 0)]).toEqual([
    true,
    false,
    false,
  ]);
});

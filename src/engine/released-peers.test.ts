/** Released members reject calls that they do not know, so a catch-up must not make them. */

import { expect, it, vi } from 'vitest';
import { contextOf } from '../../test/engine/context.ts';
import { DiskModel } from '../../test/engine/disk-model.ts';
import { knownFeatures } from '../base/features.ts';
import { callKinds } from './call-kinds.ts';
import type { Replica } from './group/replica.ts';
import { SYSTEM_GROUP } from './ids.ts';
import { CatchingUp } from './snapshots/catching-up.ts';
import { SharedRetention } from './snapshots/shared-retention.ts';

/** The kinds of the calls that a store's member makes while a catch-up is in progress. */
function callsOf(features: readonly string[]): number[] {
  const context = contextOf(new DiskModel());
  const other = context.self + 1;
  const replica = {
    id: SYSTEM_GROUP,
    role: 'leader',
    leader: other,
    appliedIndex: 10,
    machine: { kept: {} },
    state: { features: new Set(features) },
    configuration: { voters: [context.self, other] },
    raft: { core: { log: { committed: 50_000 } } },
  } as unknown as Replica;
  context.replicas.set(SYSTEM_GROUP, replica);
  vi.spyOn(context.peers, 'isUp').mockReturnValue(true);
  const call = vi.spyOn(context, 'call').mockImplementation(() => {});
  const retention = new SharedRetention(context, new CatchingUp(context), () => 5);
  for (let tick = 0; tick < 5; tick++) retention.tick();
  return call.mock.calls.map(([, kind]) => kind);
}

it('a leader asks the others to retain their log only once every member supports it', () => {
  expect(callsOf([])).toEqual([]);
  expect(callsOf(knownFeatures)).toEqual([callKinds.retainLog]);
});

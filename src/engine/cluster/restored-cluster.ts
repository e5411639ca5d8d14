/**
 * Bootstraps a cluster from restored state. Every initial member has the same state in its
 * machine's store, and the group is created with the cluster, so all agree on the log position
 * without communicating.
 *
 * That position is one entry after the {@link origin}, where other groups start. The log starts
 * after it, as after a snapshot, so members that join later receive the restored state rather than
 * the empty one.
 *
 * The cluster id also depends on the restored state, so members with different or no state are
 * rejected.
 */

import { stringifyJson } from '../../base/json.ts';
import { emptyConfiguration } from '../../raft/configuration.ts';
import type { MemberId, Position } from '../../raft/entry.ts';
import type { KeptMark } from '../group/machine.ts';
import { origin } from '../group/origin.ts';
import { encodeKeptState, GroupState } from '../group/state.ts';
import { bootstrapState, clusterIdFrom, type Founder } from './initial-state.ts';
import type { SystemState } from './system-machine.ts';

/** The first position of a group that was restored. */
export const restoredOrigin: Position = { term: origin.term, index: origin.index + 1 };

/** The starting state for the initial members of a restored cluster. */
export interface RestoredCluster {
  readonly state: SystemState;
  /** The log position and engine state to record in the machine's store. */
  readonly mark: KeptMark;
}

/** @param restored a checksum that identifies the restored state */
export function restoredCluster(init: {
  readonly founders: readonly Founder[];
  readonly token: string;
  readonly groupName: string;
  readonly restored: string;
}): RestoredCluster {
  const { founders, token, groupName, restored } = init;
  const founding = bootstrapState(
    founders,
    clusterIdFrom(stringifyJson([token, restored]), founders),
  );
  const voters: MemberId[] = founding.members.map(({ id }) => id);
  const id = founding.nextGroupId;
  return {
    state: { ...founding, groups: [{ id, name: groupName, voters }], nextGroupId: id + 1 },
    mark: {
      position: restoredOrigin,
      state: encodeKeptState(id, { ...emptyConfiguration, voters }, new GroupState()),
    },
  };
}

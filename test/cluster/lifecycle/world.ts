/**
 * An abstract world for the lifecycle's pure functions. Raft is reduced to its quorums, and data to
 * who certainly has every acknowledged write. Each replica has a real phase, which decides its steps.
 */

import { type ClusterRecord, firstRecord } from '../../../src/cluster/record/record.ts';
import type * as changes from '../../../src/cluster/record/record-changes.ts';
import type { Claim, Takeover } from '../../../src/cluster/record/record-changes.ts';
import {
  firstPhase,
  hasMember,
  isLeaving,
  type nextPhase,
  type Phase,
} from '../../../src/cluster/replica/phase.ts';
import type { Watched } from '../../../src/cluster/roles/member-watch.ts';
import type {
  nextRoleAction,
  RoleAction,
  RoleView,
  unreadiness,
} from '../../../src/cluster/roles/role-plan.ts';
import type { Roles } from '../../../src/engine/cluster/roles.ts';

/** The functions under test. A test replaces one to plant a bug. */
export type Rules = typeof changes & {
  readonly nextRoleAction: typeof nextRoleAction;
  readonly unreadiness: typeof unreadiness;
  readonly nextPhase: typeof nextPhase;
};

/** A change of the record that a replica has decided on. */
export type Request =
  | { type: 'claim'; claim: Claim; by: number; replaces: number | undefined }
  | { type: 'confirm' | 'withdraw'; claim: Claim; by: number }
  | { type: 'roles'; action: RoleAction; clusterId: number; revision: number }
  | { type: 'takeover'; takeover: Takeover; clusterId: number }
  | { type: 'seal'; own: ClusterRecord };

/** The states of a process. One that is `down` has kept its directory. */
export const lives = ['absent', 'running', 'down', 'gone'] as const;

export interface Replica {
  /** Its member id too. */
  readonly id: number;
  life: (typeof lives)[number];
  phase: Phase;
  /** The cluster of the member in its directory. */
  clusterId?: number | undefined;
  claim?: Claim | undefined;
  hasSentConfirm?: boolean | undefined;
  hasCrashed?: boolean | undefined;
  /** The others have noticed that it is down or gone. */
  isSilent?: boolean | undefined;
  standsInFor?: number | undefined;
  /** The latest record that it has seen. */
  known?: ClusterRecord | undefined;
  pending?: { request: Request; isDone?: boolean } | undefined;
}

export interface Cluster {
  readonly id: number;
  members: number[];
  roles: Roles & { voters: readonly number[] };
  voters: readonly number[];
  /** The previous voters, during a joint change. */
  outgoing?: readonly number[] | undefined;
  isSettled: boolean;
  leader: number;
  isFrozen?: boolean | undefined;
  /** The members that certainly have every acknowledged write. */
  complete: readonly number[];
  hadThree?: boolean | undefined;
}

export interface State {
  record: ClusterRecord | undefined;
  isBackupComplete: boolean;
  cluster: Cluster | undefined;
  replicas: Replica[];
  /** Requests whose sender has given up, and which may still take effect. */
  delayed: Request[];
  mayClose: boolean;
  faultsLeft: number;
  /** Whether suspecting a live member is one of the faults. */
  readonly hasPartitions: boolean;
  lostDirectories: number;
  /** A loss has happened after which the store is allowed to wait for an operator. */
  mayWait: boolean;
}

export const storeId = 'store';

/** @param running how many replicas run; `new` for an empty bucket */
export function initialState(running: number | 'new', starts: number, faults: number): State {
  const ids = [1, 2, 3].slice(0, running === 'new' ? 0 : running);
  const names = ids.length === 2 ? { pair: ids } : ids.length === 1 ? { sole: 1 } : {};
  const stopped = ids.length === 0 && ({ state: 'sealed', sealed: { groups: [] } } as const);
  const record = { ...firstRecord(storeId, 1, 'a'), revision: 1, ...names, ...stopped };
  const phase = { ...firstPhase, stage: 'serving', isOpen: true } as const;
  const member = { life: 'running', clusterId: 1, phase } as const;
  const replicas: Replica[] = ids.map((id) => ({ id, ...member, known: record }));
  while (replicas.length < ids.length + starts)
    replicas.push({ id: replicas.length + 1, life: 'absent', phase: firstPhase });
  return {
    record: running === 'new' ? undefined : record,
    isBackupComplete: ids.length === 0,
    cluster: ids.length === 0 ? undefined : { ...clusterOf(1, ids), hadThree: ids.length === 3 },
    replicas,
    delayed: [],
    mayClose: true,
    faultsLeft: faults,
    hasPartitions: faults < 2 || replicas.length < 3,
    lostDirectories: 0,
    mayWait: false,
  };
}

export function clusterOf(id: number, ids: readonly number[]): Cluster {
  const roles = { revision: 1, voters: ids, store: storeId };
  const complete = inEveryQuorum(ids);
  return { id, members: [...ids], roles, voters: ids, isSettled: true, leader: ids[0]!, complete };
}

export function inEveryQuorum(voters: readonly number[]): readonly number[] {
  return voters.length <= 2 ? voters : [];
}

export function replicaOf({ replicas }: State, id: number): Replica {
  return replicas[id - 1]!;
}

export function closingOf({ phase }: Replica): 'retiring' | 'leaving' | undefined {
  return isLeaving(phase) ? 'leaving' : phase.isRetiring ? 'retiring' : undefined;
}

export function isUp(state: State, id: number): boolean {
  const { phase, claim, clusterId } = replicaOf(state, id);
  return hasMember(phase) && claim === undefined && clusterId === state.cluster?.id;
}

/** Whether this member could commit as the leader. */
export function hasQuorum(state: State, id: number, sets = voterSets(state.cluster!)): boolean {
  const responds = (other: number) =>
    replicaOf(state, id).standsInFor === other ||
    (isUp(state, other) && replicaOf(state, other).standsInFor !== id);
  return isUp(state, id) && sets.every((set) => 2 * set.filter(responds).length > set.length);
}

export function voterSets({ voters, outgoing }: Cluster): (readonly number[])[] {
  return outgoing === undefined ? [voters] : [voters, outgoing];
}

/** What the coordinator on this replica would see. */
export function viewOf(world: State, self: Replica): RoleView {
  const { hasClaim } = self.phase;
  // A member that died while sealing claims the next epoch for its old cluster, standbys included.
  const isNew = hasClaim && self.clusterId !== world.cluster?.id;
  const { roles, members, isSettled, id } = isNew
    ? clusterOf(self.clusterId!, [self.id])
    : world.cluster!;
  const watched = members.map((each): Watched => {
    const replica = replicaOf(world, each);
    const closing = closingOf(replica);
    const isSilent = hasClaim ? each !== self.id && !isUp(world, each) : replica.isSilent;
    const isVoter = roles.voters.includes(each);
    const leaving = closing === 'leaving' ? 'yes' : 'no';
    const report = { revision: roles.revision, leaving, mustStay: false } as Watched['report'];
    const state = isSilent ? 'silent' : (closing ?? 'ready');
    // Only the fields that the decisions read, because this runs for every state.
    return {
      id: each,
      zone: '',
      host: '',
      isVoter,
      report,
      state,
      requestedMs: 0,
      silentMs: 0,
    } as Watched;
  });
  const isOwn = !hasClaim && self.known?.clusterId === id && self.known.state === 'running';
  return {
    self: self.id,
    roles,
    isSettled,
    members: watched,
    bucket: 'working',
    storeId,
    holdsSessions: false,
    isFirstRound: false,
    candidates: 'none',
    record: isOwn ? self.known : undefined,
    limits: { voters: 3, standbys: 2, forgetAfterMs: 60_000 },
  };
}

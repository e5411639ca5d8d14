/** Every step that the abstract world can take next. Each performs one effect of one replica. */
import { type ClusterRecord, isRunning } from '../../../src/cluster/record/record.ts';
import { failedPartner } from '../../../src/cluster/record/takeover.ts';
import {
  firstPhase,
  hasMember,
  isLeaving,
  type PhaseEvent,
  type Stage,
} from '../../../src/cluster/replica/phase.ts';
import { type Assign, isEnding } from '../../../src/cluster/roles/role-plan.ts';
import { type DirectoryState, nextStart } from '../../../src/cluster/startup/start-plan.ts';
import type { Identity } from '../../../src/engine/log/identity.ts';
import {
  closingOf,
  clusterOf,
  hasQuorum,
  inEveryQuorum,
  isUp,
  type Replica,
  type Request,
  type Rules,
  replicaOf,
  type State,
  storeId,
  viewOf,
  voterSets,
} from './world.ts';

export interface Step {
  readonly name: string;
  readonly isFault?: boolean;
  /** The store must come back without this step, as without a fault. */
  readonly isOptional?: boolean;
  /** Changes a copy of the state. `self` is the replica's copy. Throws if safety is violated. */
  take(state: State, self: Replica): void;
}

export function* stepsOf(rules: Rules, state: State, replica: Replica): Generator<Step> {
  if (replica.pending !== undefined) yield* requestSteps(rules, state, replica);
  else if (hasMember(replica.phase)) yield* claimSteps(rules, state, replica);
  else if (replica.life !== 'gone') yield* startSteps(rules, state, replica);
  if (isUp(state, replica.id)) yield* memberSteps(rules, state, replica);
  yield* platformSteps(rules, state, replica);
  for (const [at, request] of replica.id === 1 ? state.delayed.entries() : []) {
    const take = (next: State) => write(rules, next, next.delayed.splice(at, 1)[0]!);
    yield { name: `a delayed ${request.type} arrives`, take };
  }
}

const set = (name: string, fields: Partial<Replica>): Step => ({
  name,
  take: (_, self) => void Object.assign(self, fields),
});

/** The stages that wait for nothing in this world, with the events that end them. */
const immediate: Partial<Record<Stage, PhaseEvent>> = {
  'catching-up': 'caught-up',
  preparing: 'prepared',
  'backing-up': 'backed-up',
};

function send(rules: Rules, self: Replica, event: PhaseEvent): void {
  self.phase = rules.nextPhase(self.phase, event);
  const next = immediate[self.phase.stage];
  if (next !== undefined) send(rules, self, next);
}

function* platformSteps(rules: Rules, state: State, replica: Replica): Generator<Step> {
  const { life, phase, isSilent, id } = replica;
  const isAway = life !== 'running' || replica.clusterId !== state.cluster?.id;
  if (isAway && !isSilent && state.cluster?.members.includes(id))
    yield set('is found silent', { isSilent: true });
  if (life !== 'running') return;
  if (state.mayClose && hasMember(phase)) {
    const take = (next: State, self: Replica) => {
      next.mayClose = false;
      send(rules, self, phase.hasClaim ? 'leave' : 'retire');
    };
    yield { name: 'gets SIGTERM', isOptional: true, take };
  }
  if (closingOf(replica) === 'retiring')
    yield { name: 'has drained', take: (_, self) => send(rules, self, 'leave') };
  if (state.faultsLeft === 0) return;
  yield {
    name: 'crashes',
    isFault: true,
    take: (_, self) => {
      end(self, 'down');
      self.hasCrashed = true;
    },
  };
  const take = (next: State, self: Replica) => {
    next.mayWait ||= mayWaitWithout(next, self);
    next.lostDirectories++;
    end(self, 'gone');
  };
  yield { name: 'crashes and loses its directory', isFault: true, take };
}

/** The promise to users: a lost directory needs an operator only in these situations. */
function mayWaitWithout(state: State, lost: Replica): boolean {
  const { cluster, record, replicas, lostDirectories } = state;
  if (!cluster?.members.includes(lost.id) || record?.state !== 'running')
    return lost.hasSentConfirm === true;
  const requests = [...state.delayed, ...replicas.flatMap(({ pending }) => pending?.request ?? [])];
  // One that has crashed may be losing its vote, even if it is back.
  const stays = (each: Replica) => each.phase.isOpen && !closingOf(each) && !each.hasCrashed;
  if (lostDirectories > 0 || !replicas.some((each) => each !== lost && stays(each))) return true;
  // The record names nobody while the voters change to or from three.
  const isNamed = record.pair !== undefined || record.sole !== undefined;
  const isGrowing = requests.some((each) => assigned(each)?.length === 3);
  const isThree = cluster.isSettled && cluster.voters.length === 3;
  return cluster.hadThree === true && (isGrowing || !isNamed) && !isThree;
}

function assigned(request: Request): readonly number[] | undefined {
  return request.type === 'roles' && request.action.type === 'assign'
    ? request.action.voters
    : undefined;
}

function end(self: Replica, life: 'down' | 'gone'): void {
  const { clusterId, claim, hasSentConfirm } = life === 'down' ? self : ({} as Replica);
  const forgotten = { phase: firstPhase, standsInFor: undefined, pending: undefined };
  Object.assign(self, forgotten, { life, clusterId, claim, hasSentConfirm });
  self.known = undefined;
}

export function startAction(state: State, { clusterId, claim }: Partial<Replica>) {
  const identity = { clusterId } as Identity;
  const directory: DirectoryState =
    clusterId === undefined
      ? { kind: 'empty' }
      : claim === undefined
        ? { kind: 'member', identity, storeId }
        : { kind: 'claimant', identity, claim, hasDiverged: false };
  // Waiting for a live claim only delays these steps, so the search leaves it out.
  return nextStart({ directory, record: state.record, isClaimLive: false, knownMs: 0 });
}

function* startSteps(rules: Rules, state: State, replica: Replica): Generator<Step> {
  const { record, cluster } = state;
  const { id: by } = replica;
  const action = startAction(state, replica);
  const member = { life: 'running', claim: undefined, isSilent: undefined, known: record } as const;
  const fresh = { hasSentConfirm: undefined };
  const open = (_: State, self: Replica) =>
    send(rules, Object.assign(self, member), 'member-opened');
  if (action.type === 'fail') throw new Error(`r${by} cannot start: ${action.because}`);
  if (action.type === 'resume')
    yield cluster!.members.includes(by)
      ? { name: 'resumes', take: open }
      : set('learns of its removal', { life: 'gone' });
  if (action.type === 'discard') yield set('discards', { clusterId: undefined, claim: undefined });
  if (action.type === 'bootstrap' || action.type === 'restore') {
    if (!state.isBackupComplete) throw new Error(`r${by} restores an incomplete backup`);
    const clusterId = 10 * (1 + (record?.epoch ?? 0)) + by;
    const claim = { storeId, clusterId, claimsAfter: record?.epoch ?? 0, archive: record?.archive };
    yield set(action.type, { life: 'running', clusterId, claim, ...fresh });
  }
  if (action.type === 'claim') {
    const replaces = record?.claim?.clusterId;
    const request = { type: 'claim', claim: action.claim, by, replaces } as const;
    yield set('opens its member', { life: 'running', pending: { request } });
  }
  if (action.type !== 'apply' || cluster!.isFrozen || !hasQuorum(state, cluster!.leader)) return;
  const take = (next: State, self: Replica) => {
    open(next, Object.assign(self, fresh, { clusterId: cluster!.id }));
    if (next.cluster!.members.push(by) === 3) next.cluster!.hadThree = true;
  };
  if (!cluster!.members.includes(by)) yield { name: 'joins', take };
}

function* claimSteps(rules: Rules, state: State, replica: Replica): Generator<Step> {
  const { id: by, claim, phase, hasSentConfirm } = replica;
  const pending = (type: 'confirm' | 'withdraw') => ({ request: { type, claim: claim!, by } });
  if (phase.stage === 'withdrawing') {
    if (hasSentConfirm) yield set('withdraws', { pending: pending('withdraw') });
    else yield { name: 'exits', take: (_, self) => end(self, 'gone') };
  }
  if (phase.stage !== 'settling' || claim === undefined) return;
  const take = (_: State, self: Replica) => {
    send(rules, self, 'settled');
    if (self.phase.stage === 'confirming')
      Object.assign(self, { pending: pending('confirm'), hasSentConfirm: true });
  };
  if (rules.unreadiness(viewOf(state, replica), 0) === undefined) yield { name: 'confirms', take };
}

function* requestSteps(rules: Rules, state: State, { pending }: Replica): Generator<Step> {
  const { request, isDone } = pending!;
  const name = request.type === 'roles' ? request.action.type : request.type;
  if (isDone) {
    yield { name: `continues its ${name}`, take: (next, self) => conclude(rules, next, self) };
    return;
  }
  const take = (next: State, self: Replica) => {
    write(rules, next, request);
    self.known = next.record;
    const isLast = request.type === 'takeover' || (request.type === 'roles' && name !== 'assign');
    self.pending = isLast ? undefined : { request, isDone: true };
  };
  yield { name: `writes its ${name}`, take };
  if (state.faultsLeft === 0) return;
  // A request that never arrives is a delayed one, and one that arrives at once went unanswered.
  const delay = (next: State, self: Replica) => {
    next.delayed.push(request);
    if (request.type !== 'seal') self.pending = undefined;
    if (self.phase.stage === 'confirming') send(rules, self, 'claim-unanswered');
  };
  yield { name: `gets no response to its ${name}`, isFault: true, take: delay };
}

function write(rules: Rules, state: State, request: Request): void {
  const before = state.record;
  const next = changed(rules, before, request);
  // A swap that is still on its way expects the previous version.
  if (next !== undefined) state.delayed = [];
  const record = next ?? before;
  state.record = record;
  if (record?.state !== 'running' || record.epoch === before?.epoch || 'takeover' in request)
    return;
  if (record.clusterId !== state.cluster?.id) {
    if (!state.isBackupComplete) throw new Error('a second cluster replaces one with newer writes');
    state.cluster = clusterOf(record.clusterId, [record.members[0]!.id]);
  }
  state.cluster!.isFrozen = undefined;
  state.isBackupComplete = false;
}

export function changed(rules: Rules, found: ClusterRecord | undefined, request: Request) {
  const holder = { id: 'by' in request ? request.by : 0, name: '', address: '' };
  switch (request.type) {
    case 'claim':
      return rules.claimed(found, request.claim, holder, request.replaces);
    case 'confirm':
      return rules.confirmed(found, request.claim, { holder, archive: found?.archive ?? 'a' });
    case 'withdraw':
      return rules.withdrawn(found, request.claim);
    case 'takeover':
      return rules.takenOver(found, request.clusterId, request.takeover);
    case 'seal':
      return rules.sealed(found, request.own, { groups: [] });
  }
  const { action } = request;
  if (action.type === 'name') return rules.named(found, request, action.voters);
  if (action.type === 'finish-takeover')
    return rules.takeoverFinished(found, request, action.epoch);
  return action.type === 'assign' ? rules.released(found, request, action.release!) : undefined;
}

function conclude(rules: Rules, state: State, self: Replica): void {
  const { request } = self.pending!;
  self.pending = undefined;
  if (request.type === 'seal') return end(self, 'gone');
  if ('claim' in request) {
    const outcome = rules.claimState(self.known, request.claim);
    if (request.type === 'claim') {
      if (outcome !== 'lost') send(rules, self, 'claimant-opened');
    } else if (outcome === 'won')
      send(rules, Object.assign(self, { claim: undefined, isSilent: undefined }), 'claim-won');
    else if (isLeaving(self.phase)) end(self, 'gone');
    else send(rules, self, 'member-stopped');
    return;
  }
  if (request.type !== 'roles' || request.action.type !== 'assign') return;
  const { release } = request.action;
  if (release === undefined || rules.isReleased(self.known, request, release))
    commit(state, self, request.action, request.revision);
}

function commit(state: State, self: Replica, { voters, evicted }: Assign, after: number): void {
  const cluster = state.cluster!;
  if (cluster.roles.revision !== after || !hasQuorum(state, self.id) || cluster.isFrozen) return;
  cluster.roles = { revision: after + 1, voters: voters!, store: storeId };
  cluster.isSettled = false;
  if (evicted !== undefined) remove(state, evicted);
}

function remove(state: State, id: number): void {
  state.cluster!.members = state.cluster!.members.filter((each) => each !== id);
  const removed = replicaOf(state, id);
  // What it has sent to the bucket may still arrive.
  if (removed.pending && !removed.pending.isDone) state.delayed.push(removed.pending.request);
  end(removed, 'gone');
}

function* memberSteps(rules: Rules, state: State, replica: Replica): Generator<Step> {
  const cluster = state.cluster!;
  const { id, known, pending } = replica;
  const { leader, roles } = cluster;
  const hasLeader = hasQuorum(state, leader);
  yield* takeoverSteps(state, replica);
  if (id !== leader) {
    const isHeir = !roles.voters.includes(leader) && roles.voters.includes(id);
    const take = (next: State, self: Replica) => {
      next.cluster!.leader = id;
      if (self.pending?.isDone !== true) self.known = next.record;
    };
    if (cluster.voters.includes(id) && hasQuorum(state, id) && (!hasLeader || isHeir))
      yield { name: 'is elected', take };
    return;
  }
  if (!hasLeader || cluster.isFrozen) return;
  yield* raftSteps(state);
  if (pending !== undefined) return;
  if (known !== state.record && JSON.stringify(known) !== JSON.stringify(state.record))
    yield set('reads the record', { known: state.record });
  const view = viewOf(state, replica);
  const action = rules.nextRoleAction(view);
  if (action?.type === 'remove') {
    yield { name: 'removes a standby', take: (next) => remove(next, action.member.id) };
  } else if (action !== undefined) {
    const request = {
      type: 'roles',
      action,
      clusterId: cluster.id,
      revision: roles.revision,
    } as const;
    const isDone = action.type === 'assign' && action.release === undefined;
    // The coordinator pings the future voters before it demotes a healthy one.
    const next = action.type === 'assign' && action.evicted === undefined ? action.voters! : [];
    const responding = view.members.filter((each) => each.state !== 'silent');
    const demotes = responding.some((each) => each.isVoter && !next.includes(each.id));
    if (demotes && responding.some((each) => next.includes(each.id) && !isUp(state, each.id)))
      return;
    // A late proposal fails on the revision, so one that needs no write might as well commit at once.
    const take = (now: State, self: Replica) => commit(now, self, action as Assign, roles.revision);
    const name = `decides to ${action.type} ${next}`;
    yield isDone ? { name, take } : set(name, { pending: { request } });
  } else if (
    replica.phase.stage === 'leaving' &&
    cluster.isSettled &&
    roles.voters.join() === `${id}` &&
    isEnding(view) &&
    view.record
  ) {
    const own = view.record;
    const take = (next: State, self: Replica) => {
      next.cluster!.isFrozen = true;
      next.isBackupComplete = true;
      self.claim = { storeId, clusterId: cluster.id, claimsAfter: own.epoch, archive: own.archive };
      self.pending = { request: { type: 'seal', own } };
      send(rules, self, 'left-alone');
    };
    yield { name: 'uploads the tail', take };
  }
}

function* takeoverSteps(state: State, { id, pending, standsInFor }: Replica): Generator<Step> {
  const { record, cluster } = state;
  if (!isRunning(record, cluster!.id)) return;
  if (record.takeover?.by === id && standsInFor !== record.takeover.evicted) {
    const { evicted } = record.takeover;
    const take = (next: State, self: Replica) => {
      const { complete } = next.cluster!;
      if (!complete.includes(id)) throw new Error(`r${id} takes over without every write`);
      next.cluster!.complete = complete.filter((each) => each !== evicted);
      Object.assign(self, { standsInFor: evicted, known: record });
    };
    yield { name: 'continues alone', take };
  }
  const view = {
    self: id,
    roles: cluster!.roles,
    voters: voterSets(cluster!).flat(),
    isIntact: true,
  };
  const evicted = failedPartner({ ...view, hasFailed: () => true }, record);
  if (evicted === undefined || pending !== undefined) return;
  const isFault = isUp(state, evicted);
  const request = {
    type: 'takeover',
    takeover: { by: id, evicted },
    clusterId: cluster!.id,
  } as const;
  const take = (next: State, self: Replica) => {
    self.pending = { request };
    // A live member that is evicted is as lost to the cluster as a crashed one.
    if (isFault) next.lostDirectories++;
  };
  if (!isFault || (state.faultsLeft > 0 && state.hasPartitions))
    yield { name: `suspects r${evicted}`, isFault, take };
}

/** How the leader moves to the assigned voters, as engine/cluster/assigned-voters.ts does. */
function* raftSteps(state: State): Generator<Step> {
  const { roles, voters, outgoing, leader, isSettled } = state.cluster!;
  const step = (name: string, fields: object, adopted: readonly number[]): Step => ({
    name,
    take: ({ cluster }) => {
      const complete = cluster!.complete.filter((id) => inEveryQuorum(adopted).includes(id));
      Object.assign(cluster!, { complete }, fields);
    },
  });
  if (outgoing !== undefined) {
    yield step('leaves the joint configuration', { outgoing: undefined }, voters);
    return;
  }
  const keepsLeader = roles.voters.includes(leader);
  const rest = roles.voters.length < 3 ? roles.voters : roles.voters.slice(1);
  const next = keepsLeader ? roles.voters : [leader, ...rest].sort();
  if (next.join() !== voters.join()) {
    const hasHeir = roles.voters.some((id) => voters.includes(id) && isUp(state, id));
    const areAddedUp = next.every((id) => voters.includes(id) || isUp(state, id));
    if ((keepsLeader || !hasHeir) && areAddedUp && hasQuorum(state, leader, [next]))
      yield step(`moves to ${next}`, { voters: next, outgoing: voters }, voters);
  } else if (keepsLeader && !isSettled) {
    const complete = inEveryQuorum(voters).filter(
      (id) => id !== replicaOf(state, leader).standsInFor,
    );
    yield step('proves the assignment', { isSettled: true, complete }, voters);
  }
}

/** A replica reports that it is ready at the first moment that the coordinator allows it. */
export function noteReadiness(rules: Rules, state: State): void {
  const { cluster, replicas } = state;
  const waiting = replicas.filter(
    ({ id, phase }) => phase.stage === 'settling' && !phase.isRetiring && isUp(state, id),
  );
  if (waiting.length === 0 || cluster!.isFrozen || !hasQuorum(state, cluster!.leader)) return;
  const view = viewOf(state, replicaOf(state, cluster!.leader));
  const isActing = replicaOf(state, cluster!.leader).pending !== undefined;
  if (isActing || !view.roles.voters!.every((id) => isUp(state, id))) return;
  if (rules.unreadiness(view, 0) === undefined)
    for (const each of waiting) send(rules, each, 'settled');
}

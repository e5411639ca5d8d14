/** Visits every state of the abstract world, and checks safety and that the store comes back. */
import type { ClusterRecord } from '../../../src/cluster/record/record.ts';
import type { Stage } from '../../../src/cluster/replica/phase.ts';
import { checkRecovery } from './recovery.ts';
import { noteReadiness, startAction, stepsOf } from './steps.ts';
import {
  closingOf,
  hasQuorum,
  isUp,
  lives,
  type Replica,
  type Request,
  type Rules,
  type State,
} from './world.ts';

interface Visit {
  readonly parent: Visit | undefined;
  readonly step: string;
  /** The states that lead here without a fault. */
  readonly sources: Visit[];
  /** Dropped once the visit is expanded, because collecting the garbage would take most of the time. */
  state: State | undefined;
  comesBack: boolean;
}

/** Bounds the memory that a bug can make the search use. */
const statesMax = 2_000_000;

/** Returns the number of states. @throws an error with the shortest path to a violation */
export function search(rules: Rules, initial: State): number {
  const visits = new Map<string, Visit>();
  const reach = (state: State, parent: Visit | undefined, step: string): Visit => {
    const key = keyOf(state);
    const known = visits.get(key);
    if (known !== undefined) return known;
    checkSafety(state);
    checkRecovery(rules, state);
    const comesBack = isBack(state) || awaitsRestore(state);
    const visit = { state, parent, step, sources: [], comesBack };
    visits.set(key, visit);
    if (visits.size > statesMax) throw new Error('there are too many states');
    return visit;
  };
  reach(initial, undefined, 'at first');
  for (const visit of visits.values()) {
    const state = visit.state!;
    visit.state = undefined;
    let name = '';
    try {
      for (const replica of state.replicas) {
        for (const step of stepsOf(rules, state, replica)) {
          name = `r${replica.id} ${step.name}`;
          const next = copyOf(state);
          if (step.isFault) next.faultsLeft--;
          step.take(next, next.replicas[replica.id - 1]!);
          noteReadiness(rules, next);
          const reached = reach(next, visit, name);
          if (!step.isFault && !step.isOptional) reached.sources.push(visit);
        }
      }
    } catch (cause) {
      throw new Error(`${(cause as Error).message}: ${pathTo(visit)}, ${name}`, { cause });
    }
  }
  const back = [...visits.values()].filter(({ comesBack }) => comesBack);
  for (const { sources } of back) {
    for (const source of sources)
      if (!source.comesBack) back.push(Object.assign(source, { comesBack: true }));
  }
  for (const visit of visits.values()) {
    if (!visit.comesBack) throw new Error(`the store waits for an operator: ${pathTo(visit)}`);
  }
  return visits.size;
}

function checkSafety({ record, cluster, isBackupComplete, replicas }: State): void {
  if (replicas.some(({ phase, claim }) => phase.stage === 'serving' && claim !== undefined))
    throw new Error('a member serves before it has won its claim');
  if (record?.state === 'sealed' && !isBackupComplete)
    throw new Error('the record is sealed while a cluster can write');
  if (cluster === undefined || record?.state !== 'running') return;
  for (const id of record.pair ?? (record.sole === undefined ? [] : [record.sole])) {
    if (!cluster.complete.includes(id))
      throw new Error(`the record names r${id}, which may lack writes`);
  }
}

/** Whether a cluster serves with nothing left to finish, or a replacement could start the backup. */
function isBack(state: State): boolean {
  const { record, cluster, replicas, delayed } = state;
  if (delayed.length > 0 || replicas.some((each) => each.pending || closingOf(each))) return false;
  if (record?.state !== 'running')
    return ['restore', 'bootstrap'].includes(startAction(state, {}).type);
  if (replicas.some(({ id, phase }) => isUp(state, id) && phase.stage !== 'serving')) return false;
  const { isSettled, isFrozen, leader } = cluster!;
  return isSettled && !isFrozen && record.takeover === undefined && hasQuorum(state, leader);
}

/** A cluster with a quorum refuses a restore, so no loss excuses it from coming back by itself. */
function awaitsRestore(state: State): boolean {
  return state.mayWait && state.cluster?.voters.some((id) => hasQuorum(state, id)) !== true;
}

/** Steps replace nested objects instead of changing them, except for these. */
function copyOf(state: State): State {
  const { cluster, replicas, delayed } = state;
  return {
    ...state,
    cluster: cluster && { ...cluster, members: [...cluster.members] },
    replicas: replicas.map(copyOfReplica),
    delayed: [...delayed],
  };
}

/** Lists every field, because objects of one shape make the search several times faster. */
function copyOfReplica(r: Replica): Required<Replica> {
  const { id, life, phase, clusterId, claim, hasSentConfirm, hasCrashed } = r;
  const { isSilent, standsInFor, known, pending } = r;
  return {
    id,
    life,
    phase,
    clusterId,
    claim,
    hasSentConfirm,
    hasCrashed,
    isSilent,
    standsInFor,
    known,
    pending,
  };
}

/** Numbers objects by their text. Most are shared by many states, so each is described only once. */
function numbering<Item extends object>(textOf: (item: Item) => string): (item: Item) => number {
  const byText = new Map<string, number>();
  const byItem = new WeakMap<Item, number>();
  return (item) => {
    const known = byItem.get(item);
    if (known !== undefined) return known;
    const text = textOf(item);
    const number = byText.get(text) ?? byText.size;
    byText.set(text, number);
    byItem.set(item, number);
    return number;
  };
}

const stages: Stage[] = [];
const stageId = (stage: Stage): number => 1 + stages.indexOf(stage) || stages.push(stage);
const recordId = numbering<ClusterRecord>(
  (r) =>
    `${r.state}${r.epoch} ${r.clusterId} ${r.pair} ${r.sole} ${r.takeover?.evicted} ${r.claim?.clusterId}`,
);
const requestId = numbering<Request>((each) =>
  JSON.stringify(
    each.type === 'roles' ? each.action : each.type === 'seal' ? each.own.epoch : each,
  ),
);

/**
 * Equal for states that behave alike. Revisions matter only relative to the current one, and a replica
 * plans from its own copy of the record only while it leads or has a request in flight.
 */
function keyOf(state: State): string {
  const { cluster: c, replicas, delayed } = state;
  // Short flat strings are several times faster to hash than concatenated text.
  const codes = [bits(state.isBackupComplete, state.mayClose, state.mayWait), state.faultsLeft];
  const relative = (revision: number) => 2 + Math.max(-2, revision - (c?.roles.revision ?? 0));
  const record = (r: ClusterRecord | undefined) =>
    r === undefined ? codes.push(0) : codes.push(1 + recordId(r), relative(r.revision));
  const request = (each: Request | undefined) =>
    each === undefined
      ? codes.push(0)
      : codes.push(1 + requestId(each), each.type === 'roles' ? relative(each.revision) : 0);
  record(state.record);
  codes.push(state.faultsLeft && state.lostDirectories, delayed.length, c?.id ?? 0);
  for (const each of delayed) request(each);
  if (c !== undefined) {
    codes.push(set(c.members), set(c.roles.voters), set(c.voters), set(c.outgoing));
    codes.push(c.leader, set(c.complete), bits(c.isSettled, c.isFrozen, c.hadThree));
  }
  for (const r of replicas) {
    // These only decide whether a later loss is excused.
    const stays =
      state.faultsLeft > 0 ? bits(r.hasCrashed, r.phase.isOpen && !r.hasCrashed, false) : 0;
    codes.push(lives.indexOf(r.life), stageId(r.phase.stage), stays);
    codes.push(bits(closingOf(r), r.phase.hasClaim, false));
    codes.push(r.clusterId ?? 0, 1 + (r.claim?.claimsAfter ?? -1), r.standsInFor ?? 0);
    codes.push(bits(r.hasSentConfirm, r.isSilent, r.pending?.isDone));
    record(r.id === c?.leader || r.pending?.isDone === true ? r.known : undefined);
    request(r.pending?.request);
  }
  return String.fromCharCode(...codes);
}

function bits(a: unknown, b: unknown, c: unknown): number {
  return (a ? 4 : 0) + (b ? 2 : 0) + (c ? 1 : 0);
}

function set(ids: readonly number[] = []): number {
  return ids.reduce((sum, id) => sum + (1 << id), 0);
}

function pathTo({ parent, step }: Visit): string {
  return parent === undefined ? step : `${pathTo(parent)}, ${step}`;
}

/** Visits every state of the abstract world, and checks safety and that the store comes back. */
import type { ClusterRecord } from '../../../src/cluster/record.ts';
import { noteReadiness, startAction, stepsOf } from './steps.ts';
import { hasQuorum, type Replica, type Request, type Rules, type State } from './world.ts';

interface Visit {
  readonly parent: Visit | undefined;
  readonly step: string;
  /** The states that lead here without a fault. */
  readonly sources: Visit[];
  readonly state: State;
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
    const visit = { state, parent, step, sources: [], comesBack: isBack(state) };
    visits.set(key, visit);
    if (visits.size > statesMax) throw new Error('there are too many states');
    return visit;
  };
  reach(initial, undefined, 'at first');
  for (const visit of visits.values()) {
    const { state } = visit;
    let name = '';
    try {
      for (const replica of state.replicas) {
        for (const step of stepsOf(rules, state, replica)) {
          name = `r${replica.id} ${step.name}`;
          const next = copyOf(state);
          if (step.isFault) next.faultsLeft--;
          step.take(next, next.replicas[replica.id - 1]!);
          noteReadiness(next);
          const reached = reach(next, visit, name);
          if (!step.isFault) reached.sources.push(visit);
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
    if (!visit.comesBack && !visit.state.mayWait)
      throw new Error(`the store waits for an operator: ${pathTo(visit)}`);
  }
  return visits.size;
}

function checkSafety({ record, cluster, isBackupComplete }: State): void {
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
  if (delayed.length > 0 || replicas.some(({ pending, closing }) => pending || closing))
    return false;
  if (record?.state !== 'running')
    return ['restore', 'bootstrap'].includes(startAction(state, {}).type);
  const { isSettled, isFrozen, leader } = cluster!;
  return isSettled && !isFrozen && record.takeover === undefined && hasQuorum(state, leader);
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
  const { id, life, closing, clusterId, claim, hasSentConfirm, isReady, hasCrashed } = r;
  const { isSilent, standsInFor, known, pending } = r;
  return {
    id,
    life,
    closing,
    clusterId,
    claim,
    hasSentConfirm,
    isReady,
    hasCrashed,
    isSilent,
    standsInFor,
    known,
    pending,
  };
}

/**
 * Equal for states that behave alike. Revisions matter only relative to the current one, and a replica
 * plans from its own copy of the record only while it leads or has a request in flight.
 */
function keyOf(state: State): string {
  const { cluster: c, replicas, delayed } = state;
  const relative = (revision: number) => Math.max(-2, revision - (c?.roles.revision ?? 0));
  const record = (r: ClusterRecord | undefined) =>
    r &&
    `${r.state}${r.epoch} ${r.clusterId} ${relative(r.revision)} ${r.pair} ${r.sole} ${r.takeover?.evicted} ${r.claim?.clusterId}`;
  const request = (each: Request | undefined) =>
    each?.type === 'roles'
      ? JSON.stringify(each.action) + relative(each.revision)
      : each?.type === 'seal'
        ? each.own.epoch
        : JSON.stringify(each);
  const bits = (...flags: unknown[]) =>
    flags.reduce<number>((sum, flag) => 2 * sum + (flag ? 1 : 0), 0);
  const set = (ids: readonly number[] = []) => ids.reduce((sum, id) => sum + 2 ** id, 0);
  let key = `${record(state.record)};${bits(state.isBackupComplete, state.mayClose, state.mayWait)}`;
  key += `;${state.faultsLeft};${state.faultsLeft && state.lostDirectories}`;
  for (const each of delayed) key += request(each);
  if (c !== undefined) {
    key += `;${c.id};${set(c.members)};${set(c.roles.voters)};${set(c.voters)};${set(c.outgoing)}`;
    key += `;${c.leader};${set(c.complete)};${bits(c.isSettled, c.isFrozen, c.hadThree)}`;
  }
  for (const r of replicas) {
    const knows = r.id === c?.leader || r.pending?.isDone === true;
    // These only decide whether a later loss is excused.
    const stays = state.faultsLeft > 0 && bits(r.hasCrashed, r.isReady && !r.hasCrashed);
    key += `;${r.life}${r.closing ?? ''}${r.clusterId};${r.claim?.claimsAfter ?? ''};${stays}`;
    key += `;${bits(r.hasSentConfirm, r.isSilent, r.pending?.isDone)};${r.standsInFor ?? ''}`;
    key += `${knows ? record(r.known) : ''}${request(r.pending?.request) ?? ''}`;
  }
  return key;
}

function pathTo({ parent, step }: Visit): string {
  return parent === undefined ? step : `${pathTo(parent)}, ${step}`;
}

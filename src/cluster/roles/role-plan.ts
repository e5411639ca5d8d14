/**
 * The coordinator's next action, and whether a replica is ready. Pure: the coordinator supplies the
 * facts and acts on the result. takeover.ts explains why one or two voters change in small steps.
 */
import type { Roles } from '../../engine/cluster/roles.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { ClusterRecord } from '../record/record.ts';
import { names, type Release, recordState } from '../record/record-changes.ts';
import type { Watched } from './member-watch.ts';
import { chooseVoters, surplusMembers } from './plan.ts';
import { dismissible } from './room.ts';

/** Everything that one decision depends on. */
export interface RoleView {
  readonly self: MemberId;
  /** Its voters are undefined until a coordinator has assigned any. */
  readonly roles: Roles;
  /** Whether every group has provably adopted that assignment. */
  readonly isSettled: boolean;
  readonly members: readonly Watched[];
  /** `failing` if the latest attempt to use the record failed. */
  readonly bucket: 'none' | 'failing' | 'working';
  /** The latest record, if it names this cluster. Undefined while the claim is provisional. */
  readonly record: ClusterRecord | undefined;
  readonly storeId: string | undefined;
  /** Whether sessions of a replaced cluster may still be alive. */
  readonly holdsSessions: boolean;
  /** This coordinator is so new that live members may not have reported yet. */
  readonly isFirstRound: boolean;
  /** Whether a client replica that could be asked to join is known, or may still announce itself. */
  readonly candidates: 'some' | 'none' | 'unknown';
  /** The key ids of each such client, if it reports them. Undefined until all have announced themselves. */
  readonly candidateKeyIds?: readonly (readonly string[] | undefined)[] | undefined;
  readonly limits: {
    readonly voters: number;
    readonly standbys: number;
    readonly forgetAfterMs: number;
  };
}

export interface Assign {
  readonly type: 'assign';
  /** Undefined lets every member vote. */
  readonly voters: readonly MemberId[] | undefined;
  readonly isLeased: boolean;
  /** The member that a takeover has evicted. It is removed in the same step. */
  readonly evicted?: MemberId;
  /** Set if the record must be changed first. */
  readonly release?: Release;
}

export type RoleAction =
  | Assign
  | { readonly type: 'name'; readonly voters: readonly MemberId[] }
  | { readonly type: 'finish-takeover'; readonly epoch: number }
  | { readonly type: 'remove'; readonly member: Watched };

/**
 * With more unresponsive non-voters than this, one is removed without waiting `forgetAfterMs`.
 * Otherwise fast deploys that kill replicas could reach the limit on members.
 */
const silentMembersMax = 8;

export function nextRoleAction(view: RoleView): RoleAction | undefined {
  const { roles, members, record, isSettled } = view;
  const { voters } = roles;
  const isLeased = roles.isLeased === true;
  if (recordState(record) === 'recovering') return undefined;
  if (record?.takeover !== undefined) return takeoverStep(view, record);
  if (members.some(({ isUnmanaged }) => isUnmanaged))
    return voters && assignment(view, undefined, false);
  const isKnown = ({ report, state }: Watched) => report !== undefined || state === 'silent';
  // Do not wait for dead members: until voters are assigned, every new member votes, and dead ones
  // raise the quorum. If one returns without the `cluster` option, the assignment is undone.
  if (voters === undefined)
    return members.every(isKnown) ? assignment(view, targetVoters(view), false) : undefined;
  if (!members.every((each) => isKnown(each) || !(each.isVoter || view.isFirstRound)))
    return undefined;
  // A new revision voids the proposal of whichever coordinator has released this one.
  if (record !== undefined && (record.revision > roles.revision || roles.store !== record.storeId))
    return assignment(view, voters, isLeased);
  const step = voterStep(view, voters, targetVoters(view));
  if (step === 'name') return isSettled ? { type: 'name', voters } : undefined;
  if (!isSame(step, voters)) return assignment(view, step, isLeased);
  if (!isSettled) return undefined;
  if (isLeased !== wantsLease(view) && (!isLeased || record !== undefined))
    return assignment(view, voters, !isLeased);
  if (needsName(view)) return { type: 'name', voters };
  const member = unwanted(view);
  return member && { type: 'remove', member };
}

function takeoverStep(view: RoleView, { takeover, epoch }: ClusterRecord): RoleAction | undefined {
  const { by, evicted } = takeover!;
  // Not only the winner: a slow takeover can arrive after another member has become its partner.
  if (evicted === view.self) return undefined;
  if (view.members.some(({ id }) => id === evicted))
    return { type: 'assign', voters: [by], isLeased: view.roles.isLeased === true, evicted };
  return view.isSettled ? { type: 'finish-takeover', epoch } : undefined;
}

/** The voters that the cluster should end up with. */
export function targetVoters(view: RoleView): readonly MemberId[] {
  const last = view.bucket !== 'none' && isEnding(view) ? [view.self] : undefined;
  const current = view.members.flatMap(({ id, isVoter }) => (isVoter ? [id] : []));
  return chosenVoters(view) ?? last ?? view.roles.voters ?? current;
}

function chosenVoters({ members, limits, bucket, record }: RoleView): MemberId[] | undefined {
  const mayShrink = bucket === 'working' && record !== undefined;
  return chooseVoters(members, { voters: limits.voters, mayShrink, hasBucket: bucket !== 'none' });
}

/** Whether a new member is catching up, or a client replica could be asked to join. */
function expectsMember({ candidates, members }: RoleView): boolean {
  return candidates === 'some' || members.some(({ state }) => state === 'starting');
}

/** Whether all remaining members want to leave, and no successor is worth waiting for. */
export function isEnding(view: RoleView): boolean {
  const leaving = view.members.filter(({ state }) => state === 'leaving');
  if (leaving.length === 0 || chosenVoters(view) !== undefined) return false;
  const isAlone = view.candidates === 'none' && !expectsMember(view);
  return isAlone || leaving.some(({ report }) => report?.leaving === 'urgent');
}

/**
 * The next assignment on the way to `target`, chosen so that the record can go on naming a voter.
 * `name` if the current voters must be recorded first.
 */
function voterStep(
  { bucket, record, isSettled, members }: RoleView,
  current: readonly MemberId[],
  target: readonly MemberId[],
): readonly MemberId[] | 'name' {
  if (bucket === 'none' || current.length > 2 || isSame(current, target)) return target;
  if (record === undefined) return current;
  const staying = current.filter((id) => target.includes(id));
  if (current.length === 1) {
    if (target.length > 2) return target;
    if (bucket === 'failing') return current;
    // The groups may never adopt a voter that is dead or full, and there is no name to keep yet.
    if (!isSettled && staying.length === 0 && !names(record, current[0]!)) return target;
    if (!isSettled || !names(record, current[0]!)) return 'name';
    return staying.length === 1 ? target : ascending([current[0]!, target[0]!]);
  }
  if (staying.length !== 1) return target;
  if (names(record, staying[0]!)) return staying;
  const isFaulty = members.some(({ isVoter, state }) => isVoter && state === 'faulty');
  return !isFaulty && (isSettled || record.sole !== undefined) ? 'name' : target;
}

function assignment(
  { roles, storeId }: RoleView,
  voters: readonly MemberId[] | undefined,
  isLeased: boolean,
): Assign {
  const { voters: current = [], store } = roles;
  const assign = { type: 'assign', voters, isLeased } as const;
  if (store === undefined) return assign;
  const endsLease = roles.isLeased === true && !isLeased;
  const mayBeNamed = current.length <= 2 ? current : [];
  const keeps = inEveryQuorum(current, voters ?? []);
  // Two voters that moved to another record could each take over through one of them.
  const moves = current.length === 2 && store !== (storeId ?? store);
  if (!endsLease && !moves && mayBeNamed.every((id) => keeps.includes(id))) return assign;
  return { ...assign, release: { keeps, endsLease } };
}

/** The members without which neither the old voters, the new ones nor the change can commit. */
function inEveryQuorum(from: readonly MemberId[], to: readonly MemberId[]): readonly MemberId[] {
  const common = from.filter((id) => to.includes(id));
  return from.length + to.length - common.length <= 2 ? common : [];
}

/** Whether the members should serve only under a lease. */
function wantsLease({ roles, members, bucket, holdsSessions }: RoleView): boolean {
  if (bucket === 'none') return false;
  const isLeased = roles.isLeased === true;
  const responding = members.filter(({ state }) => state !== 'silent');
  const isAgreed = responding.every(({ report }) => (report ? report.recovers === true : isLeased));
  return holdsSessions || (isAgreed && (isLeased || bucket === 'working'));
}

/** Whether every member knows that it needs the lease, so that the record may allow a recovery. */
export function mayCreateLease(view: RoleView): boolean {
  const { roles, members } = view;
  return (
    roles.isLeased === true && members.every(({ report }) => report?.revision === roles.revision)
  );
}

/** Whether the record names the one or two voters of the current assignment. */
export function isNamed({ record, roles: { voters = [], revision } }: RoleView): boolean {
  if (record?.revision !== revision) return false;
  return voters.length === 2 ? record.pair !== undefined : record.sole === voters[0];
}

function needsName(view: RoleView): boolean {
  const { voters = [] } = view.roles;
  const isSound = view.members.every(
    ({ isVoter, state }) => !isVoter || state === 'ready' || state === 'retiring',
  );
  if (view.record === undefined || !isSound) return false;
  if (voters.length === 1) return view.record.sole !== voters[0];
  return voters.length === 2 && !isNamed(view);
}

/** Whether no member can use the bucket, so that a replica that can should join, and relay the record. */
export function needsRelay({ members }: Pick<RoleView, 'members'>): boolean {
  return members.every(({ state, report }) => state === 'silent' || report?.isBucketFailing);
}

/**
 * Whether a sole voter is about to get a partner. Until then its crash needs a restore, so the
 * members that leave wait: the platform takes their exit to mean that the others are safe.
 */
function awaitsPartner(view: RoleView): boolean {
  const { roles, limits, members, candidates } = view;
  const isAlone = roles.voters?.length === 1 && limits.voters > 1;
  const stays = members.some(({ isVoter, state }) => isVoter && state === 'ready');
  return isAlone && stays && (expectsMember(view) || candidates === 'unknown');
}

/** The next member to remove: one that is leaving, full, long dead or not needed. */
function unwanted(view: RoleView): Watched | undefined {
  const { members, limits, roles, record } = view;
  const others = members.filter(({ id, isVoter }) => !isVoter && id !== view.self);
  const silent = others.filter(({ state }) => state === 'silent');
  const isOnlyRelay = (id: MemberId) =>
    !needsRelay(view) && needsRelay({ members: members.filter((each) => each.id !== id) });
  const surplus = surplusMembers(members, limits).filter((id) => !isOnlyRelay(id));
  // A member that doesn't know that it needs the lease keeps the cluster from getting one.
  const awaitsLease = roles.isLeased === true && record !== undefined && record.lease === undefined;
  const mayWait = !awaitsLease && silent.length <= silentMembersMax;
  const mayLeave = ({ report }: Watched) =>
    report?.leaving === 'urgent' || (report?.leaving === 'yes' && !awaitsPartner(view));
  return (
    others.find(mayLeave) ??
    dismissible(members).find((each) => others.includes(each) && !isOnlyRelay(each.id)) ??
    silent.find(({ silentMs }) => silentMs >= limits.forgetAfterMs || !mayWait) ??
    others.find(({ id, report }) => surplus.includes(id) && report?.mustStay === false)
  );
}

/**
 * Why the cluster could not survive the loss of a replica yet, going by the reports since `sinceMs`.
 * Undefined if it could.
 */
export function unreadiness(view: RoleView, sinceMs: number): string | undefined {
  const { members, limits, bucket, record, roles } = view;
  const { voters } = roles;
  if (voters === undefined) {
    const isAdopting = members.some(({ isUnmanaged }) => isUnmanaged);
    return isAdopting ? undefined : 'the voters have not been assigned yet';
  }
  for (const { isVoter, name, state, requestedMs } of members) {
    if (!isVoter) continue;
    if (state === 'leaving') return `the voter ${name} is leaving`;
    const isFailed = state === 'silent' || state === 'faulty';
    if (isFailed ? expectsMember(view) : requestedMs < sinceMs)
      return `the voter ${name} is not responding`;
  }
  // The voters wait for the claim, which is confirmed only once its holder is ready.
  const isProvisional = record === undefined && view.storeId !== undefined;
  if (!(isProvisional || isSame(targetVoters(view), voters)) || !view.isSettled) return changing;
  if (voters.length < limits.voters && members.some(({ state }) => state === 'starting'))
    return 'a future voter is catching up';
  if (voters.length === 2 && bucket !== 'none' && !isNamed(view))
    return 'the two voters are not recorded in the bucket yet';
  const isLeased = roles.isLeased === true;
  if (isLeased !== wantsLease(view) && (!isLeased || record !== undefined))
    return `automatic recovery is being switched ${isLeased ? 'off' : 'on'}`;
  if (isLeased && record !== undefined && record.lease === undefined)
    return 'the lease is not recorded in the bucket yet';
  return undefined;
}

export const changing = 'the voters are being changed';

function ascending(ids: readonly MemberId[]): MemberId[] {
  return [...ids].sort((a, b) => a - b);
}

function isSame(a: readonly MemberId[], b: readonly MemberId[]): boolean {
  return a.length === b.length && a.every((id) => b.includes(id));
}

/**
 * Every change of the cluster's record, as a pure function. Each checks its own condition against the
 * record that it finds, because a compare-and-swap may be repeated, or arrive long after its sender
 * has lost its role. takeover.ts and lease.ts have the safety arguments.
 *
 *     missing → sealed ⇄ claimed → running ⇄ taking-over
 *                  ↑                  │ ↓
 *                  └──────────────────┴ recovering
 */
import type { MemberId } from '../../raft/entry.ts';
import {
  type ClusterRecord,
  firstRecord,
  isRunning,
  type LeaseTerms,
  type Loss,
  type RecordedMember,
  type Recovery,
  type Seal,
} from './record.ts';
import { fieldsOf, marksOf } from './upgrade-marks.ts';

type Found = ClusterRecord | undefined;

export type RecordState =
  'missing' | 'sealed' | 'claimed' | 'running' | 'taking-over' | 'recovering';

export function recordState(record: Found): RecordState {
  if (record === undefined) return 'missing';
  if (record.state === 'sealed') return record.claim === undefined ? 'sealed' : 'claimed';
  if (record.lease?.isRevoked === true) return 'recovering';
  return record.takeover === undefined ? 'running' : 'taking-over';
}

/** Whether this cluster may still change the record. */
function isOwn(record: Found, clusterId: number): record is ClusterRecord {
  return isRunning(record, clusterId) && recordState(record) !== 'recovering';
}

/** A directory's claim to the epoch after `claimsAfter`: its first, or one after a seal or restore. */
export interface Claim {
  readonly storeId: string;
  readonly clusterId: number;
  readonly claimsAfter: number;
  /** The backup that the record named in the epoch `claimsAfter`. Undefined for the first epoch. */
  readonly archive: string | undefined;
}

export function claimState(
  record: Found,
  { storeId, clusterId, claimsAfter, archive = storeId }: Claim,
): 'open' | 'won' | 'lost' {
  if (record === undefined) return claimsAfter === 0 ? 'open' : 'lost';
  if (record.storeId !== storeId) return 'lost';
  // Once its lease is revoked, the cluster's delayed seal can no longer take effect.
  if (record.epoch > claimsAfter || recordState(record) === 'recovering')
    return isRunning(record, clusterId) ? 'won' : 'lost';
  // Compare the backup id too: a record that was deleted and created again may repeat an epoch.
  if (record.state === 'sealed') return record.archive === archive ? 'open' : 'lost';
  // A record that is still `running` can be claimed only by its own member, which failed to shut
  // down cleanly.
  return record.clusterId === clusterId ? 'open' : 'lost';
}

/**
 * Announces a provisional claim. A new store begins as a sealed one without a backup.
 * @param replaces the cluster of the claim that the caller has decided to replace, if any
 */
export function claimed(
  found: Found,
  claim: Claim,
  holder: RecordedMember,
  replaces: number | undefined,
): Found {
  const { storeId, clusterId } = claim;
  if (claimState(found, claim) !== 'open' || found?.state === 'running') return undefined;
  if (![undefined, replaces, clusterId].includes(found?.claim?.clusterId)) return undefined;
  const empty = { epoch: 0, state: 'sealed', recovery: { restores: 0 } } as const;
  // A new store's cluster time starts at the wall clock.
  const record = found ?? { ...firstRecord(storeId, 0, storeId), ...empty, clockOffsetMs: 0 };
  return { ...record, claim: { ...holder, clusterId } };
}

/** Starts the claimed epoch. From now on, the backup may lack acknowledged writes. */
export function confirmed(
  found: Found,
  claim: Claim,
  { holder, archive }: { readonly holder: RecordedMember; readonly archive: string },
): Found {
  const { storeId, clusterId } = claim;
  if (claimState(found, claim) !== 'open') return undefined;
  if (found === undefined)
    return { ...firstRecord(storeId, clusterId, archive), members: [holder] };
  return {
    ...found,
    epoch: found.epoch + 1,
    clusterId,
    state: 'running',
    members: [holder],
    archive,
    revision: found.clusterId === clusterId ? found.revision : 0,
    sealed: undefined,
    claim: undefined,
    startHoldMs: undefined,
  };
}

/** Gives a claim up. The write makes a delayed confirmation fail. */
export function withdrawn(found: Found, claim: Claim): Found {
  if (found === undefined || claimState(found, claim) !== 'open') return undefined;
  return found.claim?.clusterId === claim.clusterId ? { ...found, claim: undefined } : found;
}

/** An assignment of voters in a Raft cluster. */
export interface Assigned {
  readonly clusterId: number;
  readonly revision: number;
}

/** Whether the record says that this member has every acknowledged write. */
export function names(record: Found, id: MemberId): boolean {
  return record !== undefined && namedIn(record).includes(id);
}

function namedIn({ pair, sole }: ClusterRecord): readonly MemberId[] {
  return pair ?? (sole === undefined ? [] : [sole]);
}

function naming(ids: readonly MemberId[]): Pick<ClusterRecord, 'pair' | 'sole'> {
  return ids.length === 2 ? { pair: ids, sole: undefined } : { pair: undefined, sole: ids[0] };
}

/** Names the one or two voters of an assignment that every group has adopted. */
export function named(
  found: Found,
  { clusterId, revision }: Assigned,
  voters: readonly MemberId[],
): Found {
  if (!isOwn(found, clusterId) || found.takeover !== undefined) return undefined;
  if (found.revision > revision) return undefined;
  return { ...found, revision, ...naming(voters) };
}

/** What the record must give up before the assignment after `revision` may be proposed. */
export interface Release {
  /** The members that are in every quorum during and after the change, and may stay named. */
  readonly keeps: readonly MemberId[];
  readonly endsLease: boolean;
}

/** Whether the record permits the change, and no delayed write can undo that. */
export function isReleased(
  record: Found,
  { clusterId, revision }: Assigned,
  { keeps, endsLease }: Release,
): boolean {
  if (!isOwn(record, clusterId) || record.takeover !== undefined) return false;
  const namesOther = namedIn(record).some((id) => !keeps.includes(id));
  return record.revision > revision && !namesOther && !(endsLease && record.lease !== undefined);
}

export function released(found: Found, assigned: Assigned, { keeps, endsLease }: Release): Found {
  if (!isOwn(found, assigned.clusterId) || found.takeover !== undefined) return undefined;
  // Another coordinator has released this assignment, and its proposal may still commit.
  if (found.revision > assigned.revision) return undefined;
  return {
    ...found,
    ...naming(namedIn(found).filter((id) => keeps.includes(id))),
    revision: assigned.revision + 1,
    lease: endsLease ? undefined : found.lease,
  };
}

export interface Takeover {
  readonly by: MemberId;
  readonly evicted: MemberId;
}

/** Lets a named voter continue without the other, in a new epoch. */
export function takenOver(found: Found, clusterId: number, takeover: Takeover): Found {
  const { by, evicted } = takeover;
  if (!isOwn(found, clusterId) || found.takeover?.evicted === evicted) return undefined;
  if (!names(found, by) || (found.sole !== by && !names(found, evicted))) return undefined;
  return {
    ...found,
    epoch: found.epoch + 1,
    revision: found.revision + 1,
    pair: undefined,
    sole: by,
    takeover,
  };
}

/** Ends a takeover once every group has adopted an assignment without the evicted member. */
export function takeoverFinished(
  found: Found,
  { clusterId, revision }: Assigned,
  epoch: number,
): Found {
  if (!isOwn(found, clusterId) || found.epoch !== epoch || found.takeover === undefined)
    return undefined;
  // The evicted member may still try to record a pair of an earlier assignment.
  return { ...found, takeover: undefined, revision: Math.max(found.revision, revision) };
}

/** Hands the store to the backup, which has every acknowledged write. */
export function sealed(found: Found, own: ClusterRecord, seal: Seal | undefined): Found {
  if (!isOwn(found, own.clusterId) || found.epoch !== own.epoch) return undefined;
  if (found.archive !== own.archive) return undefined;
  // Clear all member ids, because the next cluster reuses the same numbers.
  const noMembers = { members: [], pair: undefined, sole: undefined, takeover: undefined };
  return { ...found, state: 'sealed', sealed: seal, ...noMembers, lease: undefined };
}

/**
 * Renews the lease, or creates it if every member has applied an assignment that demands it.
 * @param terms gets the current terms, if any
 */
export function renewed(
  found: Found,
  { clusterId, revision, mayCreate }: Assigned & { readonly mayCreate: boolean },
  terms: (record: ClusterRecord) => LeaseTerms,
): Found {
  if (!isOwn(found, clusterId)) return undefined;
  if (found.lease === undefined && (!mayCreate || found.revision > revision)) return undefined;
  return { ...found, lease: { ...terms(found), renewals: (found.lease?.renewals ?? 0) + 1 } };
}

/** Records what is left of the hold on sessions, so that the next coordinator doesn't start it again. */
export function holdShortened(found: Found, clusterId: number, leftMs: number): Found {
  if (!isOwn(found, clusterId) || (found.sessionHoldMs ?? leftMs) <= leftMs) return undefined;
  return { ...found, sessionHoldMs: leftMs > 0 ? leftMs : undefined };
}

/** Whether no renewal, and no change of the epoch or of the lease's mode, lies between two records. */
export function hasSameLease(a: Found, b: ClusterRecord): boolean {
  const isSameEpoch = a?.storeId === b.storeId && a.epoch === b.epoch && a.archive === b.archive;
  return isSameEpoch && a.revision === b.revision && a.lease?.renewals === b.lease?.renewals;
}

/** Ends a cluster whose lease the caller has watched expire. */
export function revoked(found: Found, watched: ClusterRecord): Found {
  if (found?.lease === undefined || !hasSameLease(found, watched)) return undefined;
  const { lease } = found;
  return { ...found, lease: { ...lease, renewals: lease.renewals + 1, isRevoked: true } };
}

/** What a restore puts in the place of the cluster. */
export interface Replacement {
  readonly recovery: Recovery;
  /** The id of the next cluster's backup. */
  readonly archive: string;
  readonly nowMs: number;
  /** Set for an automatic recovery. */
  readonly loss?: Loss | undefined;
}

const replacedClustersMax = 8;

/** Replaces the cluster that `planned` describes by a sealed state, which may lack writes. */
export function restored(found: Found, planned: ClusterRecord, next: Replacement): Found {
  if (found?.storeId !== planned.storeId || found.epoch !== planned.epoch) return undefined;
  if (found.state !== planned.state) return undefined;
  const { recovery, archive, nowMs: replacedMs, loss } = next;
  const { restores, lease, formerArchives, recoveries } = found;
  const hasExpired = recordState(found) === 'recovering';
  if (loss !== undefined && !hasExpired) return undefined;
  const replaced = [...new Set([found.archive, recovery.archive ?? found.archive])]
    .filter((id) => !formerArchives.some((each) => each.id === id))
    .map((id) => ({ id, restores, replacedMs }));
  const clusters = [
    ...(found.replacedClusters ?? []),
    ...(found.clusterId ? [found.clusterId] : []),
  ];
  return {
    storeId: found.storeId,
    epoch: found.epoch + 1,
    clusterId: 0,
    state: 'sealed',
    members: [],
    archive,
    restores: restores + 1,
    recoveries: loss === undefined ? recoveries : (recoveries ?? 0) + 1,
    loss: loss ?? found.loss,
    replacedClusters: clusters.slice(-replacedClustersMax),
    recovery,
    formerArchives: [...formerArchives, ...replaced],
    revision: 0,
    clockOffsetMs: sharesClock(recovery, found) ? found.clockOffsetMs : undefined,
    // An earlier state may predate the upgrade, and be wanted for a rollback.
    isUpgraded: recovery.atMs === undefined ? found.isUpgraded : undefined,
    ...fieldsOf(recovery.atMs === undefined ? marksOf(found) : []),
    startHoldMs: longest(found.startHoldMs, hasExpired ? undefined : lease?.durationMs),
    sessionHoldMs: longest(found.sessionHoldMs, lease?.sessionTtlMs),
  };
}

/** Whether the record's clock offset applies to the state. Any restore since then may have changed it. */
function sharesClock(recovery: Recovery, found: ClusterRecord): boolean {
  const { archive, atMs, restores, keepTime } = recovery;
  // An epoch that has no backup yet continues that of its own restore.
  const isLatest = atMs === undefined && [found.archive, found.recovery?.archive].includes(archive);
  return !keepTime && (isLatest || restores === found.restores);
}

function longest(a: number | undefined, b: number | undefined): number | undefined {
  return Math.max(a ?? 0, b ?? 0) || undefined;
}

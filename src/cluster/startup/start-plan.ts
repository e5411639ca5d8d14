/** What a replica without a running member does next, given its directory and the record. Pure. */
import type { Identity } from '../../engine/log/identity.ts';
import { type ClusterRecord, isRunning } from '../record/record.ts';
import { type Claim, claimState, recordState } from '../record/record-changes.ts';
import type { LocalState } from '../replica/directory.ts';

export type DirectoryState =
  /** The replica has the role `client`. */
  | { readonly kind: 'none' }
  /** It holds no member that may be opened. */
  | { readonly kind: 'empty' }
  /** Raft alone keeps this member safe. */
  | { readonly kind: 'member'; readonly identity: Identity; readonly storeId: string | undefined }
  /** This member must not serve until it has started an epoch in the record. */
  | {
      readonly kind: 'claimant';
      readonly identity: Identity;
      readonly claim: Claim;
      /** It ran without `cluster` after it sealed the backup, so it may have newer writes. */
      readonly hasDiverged: boolean;
    };

export function directoryState(local: LocalState | undefined): DirectoryState {
  if (local === undefined) return { kind: 'none' };
  const { identity, marker } = local;
  if (identity === undefined) return { kind: 'empty' };
  const { storeId, claimsAfter, archive, hasDiverged = false } = marker;
  if (claimsAfter === undefined) return { kind: 'member', identity, storeId };
  const claim = { storeId: storeId!, clusterId: identity.clusterId, claimsAfter, archive };
  return { kind: 'claimant', identity, claim, hasDiverged };
}

/** Whether the directory holds a member that is not running but may still be a voter. */
export function mayHoldVote(
  { identity, marker }: LocalState,
  { hasRead, record }: { readonly hasRead: boolean; readonly record: ClusterRecord | undefined },
): boolean {
  if (identity === undefined) return false;
  // Even a new store may be running: the record confirms a claim before the marker does.
  if (!hasRead) return true;
  return record ? isRunning(record, identity.clusterId) : marker.claimsAfter !== 0;
}

export interface StartView {
  readonly directory: DirectoryState;
  readonly record: ClusterRecord | undefined;
  /** Whether the holder of the record's provisional claim responds, and has had little time yet. */
  readonly isClaimLive: boolean;
  /** How long this replica has known the record's epoch. */
  readonly knownMs: number;
}

export type StartAction =
  /** Open the directory's member. */
  | { readonly type: 'resume'; readonly identity: Identity }
  /** Open it, and announce its claim. */
  | { readonly type: 'claim'; readonly identity: Identity; readonly claim: Claim }
  /** Delete an empty cluster that lost the race for a new bucket. It could claim a later one. */
  | { readonly type: 'discard' }
  /** Replace the directory's contents by the sealed backup. */
  | { readonly type: 'restore'; readonly record: ClusterRecord }
  /** Ask the running cluster whether to join. */
  | { readonly type: 'apply'; readonly record: ClusterRecord }
  /** Look for a cluster that the bucket doesn't know, or else prepare an empty one. */
  | { readonly type: 'bootstrap' }
  | { readonly type: 'wait'; readonly on: 'claim' | 'lease' | 'replica' }
  | { readonly type: 'fail'; readonly because: 'foreign' | 'diverged' };

export function nextStart(view: StartView): StartAction {
  const { directory, record } = view;
  if (directory.kind === 'member') {
    const { identity, storeId } = directory;
    if (record === undefined || isRunning(record, identity.clusterId))
      return { type: 'resume', identity };
    if (record.clusterId !== identity.clusterId && record.storeId !== storeId)
      return { type: 'fail', because: 'foreign' };
  }
  if (directory.kind === 'claimant') {
    const { identity, claim, hasDiverged } = directory;
    const state = claimState(record, claim);
    if (state === 'won') return { type: 'resume', identity };
    // Nobody else has the newer writes of a diverged directory, so it yields to no other claim.
    if (state === 'open' && hasDiverged) return { type: 'claim', identity, claim };
    if (state === 'open') return obstacle(view) ?? { type: 'claim', identity, claim };
    if (hasDiverged) return { type: 'fail', because: 'diverged' };
    if (claim.claimsAfter === 0) return { type: 'discard' };
    if (record !== undefined && record.storeId !== claim.storeId)
      return { type: 'fail', because: 'foreign' };
  }
  if (record === undefined) return { type: 'bootstrap' };
  if (record.state === 'running') return { type: 'apply', record };
  if (directory.kind === 'none') return { type: 'wait', on: 'replica' };
  return obstacle(view) ?? { type: 'restore', record };
}

function obstacle({ record, isClaimLive, knownMs }: StartView): StartAction | undefined {
  if (recordState(record) === 'claimed' && isClaimLive) return { type: 'wait', on: 'claim' };
  return knownMs < (record?.startHoldMs ?? 0) ? { type: 'wait', on: 'lease' } : undefined;
}

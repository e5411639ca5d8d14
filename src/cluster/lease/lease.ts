/**
 * The cluster's lease in the bucket, which makes automatic recovery safe. Pure.
 *
 * Promise: no two clusters of a store serve at the same time, and no two sessions hold one lock.
 * - Every member knows that it needs the lease before the record has one, and needs it until the
 *   record has none (`isLeased` in engine/cluster/roles.ts).
 * - Only a leader that has just confirmed its quorum renews. It counts the lease from before its request,
 *   and a member counts its share from before its own request to the leader. Both end early, by `margin`.
 * - A call is checked against that share before it starts, and again before it responds.
 * - A recovering replica counts from after it read a renewal. It revokes the lease by a compare-and-swap
 *   that fails if there was another, and no renewal succeeds after that.
 * - A session is granted or renewed only under a lease that records at least its TTL, and a new
 *   lease covers the sessions that exist. The next cluster
 *   ends the sessions that it restored, and grants none until that TTL has passed too.
 * - Shorter terms are recorded only once everything that was granted under the longer ones has ended.
 *
 * Clocks: only elapsed time counts, so wall clocks may differ freely. The monotonic clocks must run at
 * rates within 10% of each other, and must not stand still while a machine is suspended. A process that
 * is paused between the check and its response, or while it holds a lock, is fenced only by its token.
 */
import type { ClusterRecord, LeaseTerms } from '../record/record.ts';
import { hasSameLease } from '../record/record-changes.ts';

/** The share of a duration by which clocks may disagree about it. */
export const margin = 0.1;
export const renewalsPerLease = 6;

/** A member's share of the lease. */
export interface Grant {
  /** Counted from before the member's request. */
  readonly forMs: number;
  /** The longest session that it may grant or renew. */
  readonly sessionTtlMs: number;
}

/** The latest renewal of a coordinator. */
export interface Renewal {
  readonly record: ClusterRecord;
  /** The terms of its grants. The recorded ones may be longer. */
  readonly terms: LeaseTerms;
  readonly untilMs: number;
  /** Since when it has been the only one to renew, and with these terms. */
  readonly steadySinceMs: number;
}

/** When the coordinator's terms became the only ones on offer; undefined if that is only now. */
export function steadySince(
  last: Renewal | undefined,
  found: ClusterRecord,
  terms: LeaseTerms,
): number | undefined {
  if (last === undefined || found.lease?.renewals !== last.record.lease?.renewals) return undefined;
  const { durationMs, sessionTtlMs } = last.terms;
  const isSame = durationMs === terms.durationMs && sessionTtlMs === terms.sessionTtlMs;
  return isSame ? last.steadySinceMs : undefined;
}

/** The terms to record, which cover the wanted ones and whatever earlier grants still allow. */
export function recordedTerms(
  wanted: LeaseTerms,
  found: LeaseTerms | undefined,
  steadyMs: number,
): LeaseTerms {
  if (found === undefined || steadyMs >= found.durationMs + found.sessionTtlMs) return wanted;
  return {
    durationMs: Math.max(wanted.durationMs, found.durationMs),
    sessionTtlMs: Math.max(wanted.sessionTtlMs, found.sessionTtlMs),
  };
}

/** A lease that a replica has seen unchanged in every read from `sinceMs` to `seenMs`. */
export interface LeaseWatch {
  readonly record: ClusterRecord;
  readonly sinceMs: number;
  readonly seenMs: number;
}

/** A longer gap between two reads may hide an outage that kept a healthy cluster from renewing. */
function gapMsMax({ durationMs }: LeaseTerms): number {
  return Math.max(3_000, durationMs / 3);
}

/** @param record undefined after a failed read */
export function watched(
  watch: LeaseWatch | undefined,
  record: ClusterRecord | undefined,
  nowMs: number,
): LeaseWatch | undefined {
  if (record?.lease === undefined || record.state !== 'running') return undefined;
  const continues =
    watch !== undefined &&
    hasSameLease(record, watch.record) &&
    nowMs - watch.seenMs <= gapMsMax(record.lease);
  return { record, sinceMs: continues ? watch.sinceMs : nowMs, seenMs: nowMs };
}

export function hasExpired({ record, sinceMs, seenMs }: LeaseWatch): boolean {
  return seenMs - sinceMs >= record.lease!.durationMs;
}

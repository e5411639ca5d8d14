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
 * - It adds up only the intervals between consecutive successful reads of that renewal, also across
 *   restarts, so its total never exceeds the time that has passed.
 * - A session is granted or renewed only under a lease that records at least its TTL, and a new
 *   lease covers the sessions that exist. The next cluster
 *   ends the sessions that it restored, and grants none until that TTL has passed too.
 * - Shorter terms are recorded only once everything that was granted under the longer ones has ended.
 *
 * A live cluster is not recovered needlessly: after a restart or a bucket outage it gets time to renew,
 * and a failed revocation resets the total, because the cluster's writes may be failing too.
 *
 * Clocks: only elapsed time counts, so wall clocks may differ freely. The monotonic clocks must run at
 * rates within 10% of each other. They may stop during a suspension, so the lease expires by whichever
 * clock has advanced more, and so does each share (lease-clock.ts). Every wait uses the monotonic clock
 * alone. A process that is paused between the check and its response, or while it holds a lock, is
 * fenced only by its token.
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
  readonly flushesClaims?: true;
}

/** The latest renewal of a coordinator. */
export interface Renewal {
  readonly record: ClusterRecord;
  /** The terms of its grants. The recorded ones may be longer. */
  readonly terms: LeaseTerms;
  /** On the lease's clock. */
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

/** A lease that a replica has seen unchanged. */
export interface LeaseWatch {
  readonly record: ClusterRecord;
  readonly watchedMs: number;
  /** When the latest successful read ended. */
  readonly seenMs: number;
  /** The reads that have failed since. */
  readonly failures: number;
}

/** This many failed reads in a row are an outage. */
const outageFailures = 3;
/** A renewal that was sent during an outage may take ten seconds to fail. */
const outageGraceMsMin = 12_000;

/** Whether the bucket may have kept a healthy cluster from renewing since the latest read. */
export function hadOutage({ record, seenMs, failures }: LeaseWatch, nowMs: number): boolean {
  const gapMsMax = Math.max(3_000, record.lease!.durationMs / 3);
  return failures >= outageFailures || nowMs - seenMs > gapMsMax;
}

/**
 * The watch after a successful read.
 * @param savedMs how long earlier processes have watched this renewal
 */
export function watched(
  watch: LeaseWatch | undefined,
  record: ClusterRecord | undefined,
  nowMs: number,
  savedMs = 0,
): LeaseWatch | undefined {
  if (record?.lease === undefined || record.state !== 'running') return undefined;
  const { durationMs, isRevoked } = record.lease;
  // The time of two renewals, unless none can succeed.
  const graceMs = isRevoked ? 0 : (2 * durationMs) / renewalsPerLease;
  const total = (watchedMs: number) => ({ record, watchedMs, seenMs: nowMs, failures: 0 });
  if (watch === undefined || !hasSameLease(record, watch.record))
    return total(Math.min(savedMs, durationMs - graceMs));
  if (hadOutage(watch, nowMs)) {
    const keptMsMax = Math.max(0, durationMs - Math.max(graceMs, outageGraceMsMin));
    return total(Math.min(watch.watchedMs, keptMsMax));
  }
  return total(watch.watchedMs + (watch.failures > 0 ? 0 : nowMs - watch.seenMs));
}

export function hasExpired({ record, watchedMs }: LeaseWatch): boolean {
  return watchedMs >= record.lease!.durationMs;
}

/** The coordinator's side of the lease: renews it in the bucket, and hands out shares. See lease.ts. */

import type { MemberControl } from '../member/member-control.ts';
import type { ClusterRecord, LeaseTerms, RecordChange } from '../record/record.ts';
import { holdShortened, renewed } from '../record/record-changes.ts';
import type { RecordKeeper } from '../record/record-keeper.ts';
import { messageOf, Notices } from '../replica/notices.ts';
import { mayCreateLease, type RoleView } from '../roles/role-plan.ts';
import {
  type Grant,
  margin,
  type Renewal,
  recordedTerms,
  renewalsPerLease,
  steadySince,
} from './lease.ts';
import { LeaseClock } from './lease-clock.ts';

export interface HolderInit {
  readonly member: MemberControl;
  readonly keeper: RecordKeeper;
  readonly leaseMs: number;
  /** The session TTL that the lease covers in advance. */
  readonly sessionTtlMs: number;
  /** The longest TTL of the store's current sessions. */
  longestSessionMs(): Promise<number>;
  /** Called after each attempt to renew. */
  wake(): void;
}

const retryMsMax = 250;
const attemptMsMin = 250;
const slowRenewalsMax = 5;

export class LeaseHolder {
  readonly #init: HolderInit;
  readonly #notices: Notices;
  readonly #leaseClock: LeaseClock;
  #renewal: Renewal | undefined;
  /** `leaseMs`, unless the bucket is too slow for that. */
  #durationMs: number;
  #slowRenewals = 0;
  /** The renewals that have failed in a row. */
  #failures = 0;
  /** When the next renewal is due; never while one is in progress. */
  #renewsAtMs = 0;
  /** The longest session TTL that a member has asked for, until nobody repeats that. */
  #longest = { sessionTtlMs: 0, untilMs: 0 };
  /** When the sessions of the replaced cluster have certainly expired. */
  #holdEndsMs = Number.POSITIVE_INFINITY;
  /** When workers stop flushing their claims; undefined until that countdown has begun here. */
  #claimFlushEndsMs: number | undefined;

  constructor(init: HolderInit) {
    this.#init = init;
    const { member, keeper, leaseMs } = init;
    this.#durationMs = leaseMs;
    const { clock } = keeper.records.access.ports;
    this.#leaseClock = new LeaseClock(clock, init.wake);
    this.#notices = new Notices(clock, member.logger, leaseMs / 6);
  }

  /** A member's share of the lease; undefined if this member doesn't hold it. */
  grant(sessionTtlMs: number): Grant | undefined {
    const { wake } = this.#init;
    const nowMs = this.#leaseClock.nowMs();
    this.#cover(sessionTtlMs);
    const renewal = this.#renewal;
    if (renewal === undefined || nowMs >= renewal.untilMs) return undefined;
    if (this.#isOutgrown(renewal)) wake();
    const isHeld = renewal.record.sessionHoldMs !== undefined;
    return {
      forMs: renewal.untilMs - nowMs,
      sessionTtlMs: isHeld ? 0 : renewal.terms.sessionTtlMs,
      ...(renewal.record.claimFlushMs !== undefined && { flushesClaims: true }),
    };
  }

  /** Starts a renewal if one is due. Call it only on the coordinator. */
  step(view: RoleView): void {
    const nowMs = this.#init.member.nowMs();
    if (view.roles.isLeased !== true || view.record === undefined) return;
    if (view.record.lease === undefined && !mayCreateLease(view)) return;
    const renewal = this.#renewal;
    const hasNewTerms = renewal !== undefined && this.#isOutgrown(renewal);
    const leftMs = (renewal?.untilMs ?? 0) - this.#leaseClock.nowMs();
    const isDue =
      renewal === undefined ||
      view.record.lease === undefined ||
      hasNewTerms ||
      nowMs >= this.#holdEndsMs ||
      leftMs < renewal.terms.durationMs * (1 - margin - 1 / renewalsPerLease);
    if (isDue && nowMs >= this.#renewsAtMs) void this.#renewInBackground(view);
  }

  /**
   * Applies `change` to the record and, in the same write, renews the lease if the roles demand one.
   * @throws QuorateError without a quorum, or if the bucket fails
   */
  async renewWith(
    view: RoleView,
    change: RecordChange,
    timeoutMs?: number,
  ): Promise<ClusterRecord | undefined> {
    const { member, keeper } = this.#init;
    if (view.roles.isLeased !== true) return keeper.update(change);
    await member.confirmQuorum();
    if (!member.hasQuorum) throw new Error('the cluster has no quorum');
    // Sessions that were granted without a lease may take locks long before they are renewed.
    const isFirst = view.record?.lease === undefined;
    if (isFirst) this.#cover(await this.#init.longestSessionMs());
    const sentMs = member.nowMs();
    const fromMs = this.#leaseClock.nowMs();
    const terms = this.#terms;
    const { clusterId } = member;
    const assigned = {
      clusterId,
      revision: view.roles.revision,
      mayCreate: isFirst && mayCreateLease(view),
    };
    let steadySinceMs: number | undefined;
    let isRenewed = false;
    const record = await keeper.update((found) => {
      const changed = change(found);
      const next = renewed(changed ?? found, assigned, (current) => {
        steadySinceMs = steadySince(this.#renewal, current, terms);
        return recordedTerms(terms, current.lease, sentMs - (steadySinceMs ?? sentMs));
      });
      isRenewed = next !== undefined;
      return next ? { ...next, claimFlushMs: this.#claimFlushMs(found) } : changed;
    }, timeoutMs);
    if (!isRenewed || record === undefined) return record;
    this.#checkPace(member.nowMs() - sentMs);
    const untilMs = fromMs + terms.durationMs * (1 - margin);
    this.#renewal = { record, terms, untilMs, steadySinceMs: steadySinceMs ?? member.nowMs() };
    this.#noteHold(record.sessionHoldMs);
    if (record.sessionHoldMs === undefined)
      this.#claimFlushEndsMs ??= member.nowMs() + (record.claimFlushMs ?? 0);
    return record;
  }

  /** Counts one lease down from the end of the hold, in the record, so that a successor continues. */
  #claimFlushMs(found: ClusterRecord | undefined): number | undefined {
    if (found?.sessionHoldMs !== undefined) return this.#durationMs;
    const endsMs = this.#claimFlushEndsMs ?? Number.POSITIVE_INFINITY;
    const leftMs = Math.min(found?.claimFlushMs ?? 0, endsMs - this.#init.member.nowMs());
    return leftMs > 0 ? Math.ceil(leftMs) : undefined;
  }

  #noteHold(holdMs: number | undefined): void {
    const { member } = this.#init;
    if (holdMs === undefined) this.#holdEndsMs = Number.POSITIVE_INFINITY;
    else if (this.#holdEndsMs === Number.POSITIVE_INFINITY) {
      this.#holdEndsMs = member.nowMs() + holdMs;
      const text = `locks and jobs resume in ${holdMs} ms, when the sessions of the replaced cluster have expired`;
      member.logger.warn({}, text);
    }
  }

  /** A lease that ends before the next renewal arrives would pause the store, and block its rollback. */
  #checkPace(tookMs: number): void {
    this.#slowRenewals = 3 * tookMs > this.#durationMs ? this.#slowRenewals + 1 : 0;
    if (this.#slowRenewals < slowRenewalsMax) return;
    const { member, leaseMs } = this.#init;
    this.#slowRenewals = 0;
    this.#durationMs *= 2;
    const text = `\`cluster.leaseMs\` is ${leaseMs}, but a renewal takes ${Math.round(tookMs)} ms, so the lease now lasts ${this.#durationMs} ms: raise the option`;
    member.logger.warn({}, text);
  }

  #cover(sessionTtlMs: number): void {
    const nowMs = this.#init.member.nowMs();
    if (sessionTtlMs >= this.#longest.sessionTtlMs || nowMs > this.#longest.untilMs)
      this.#longest = { sessionTtlMs, untilMs: nowMs + this.#init.leaseMs };
  }

  get #terms(): LeaseTerms {
    const { sessionTtlMs } = this.#init;
    return {
      durationMs: this.#durationMs,
      sessionTtlMs: Math.max(sessionTtlMs, this.#longest.sessionTtlMs),
    };
  }

  #isOutgrown({ terms }: Renewal): boolean {
    return this.#terms.sessionTtlMs > terms.sessionTtlMs;
  }

  async #renewInBackground(view: RoleView): Promise<void> {
    const { member, leaseMs, wake } = this.#init;
    const before = this.#renewal;
    const holdMs = Math.ceil(this.#holdEndsMs - member.nowMs());
    // One lost response must not use up the lease, and a slow bucket must get through in the end.
    const timeoutMs =
      Math.max(attemptMsMin, this.#durationMs / renewalsPerLease) * 2 ** this.#failures;
    this.#renewsAtMs = Number.POSITIVE_INFINITY;
    try {
      await this.renewWith(
        view,
        (found) => holdShortened(found, member.clusterId, holdMs),
        timeoutMs,
      );
      this.#failures = 0;
      this.#notices.reset();
    } catch (error) {
      this.#failures++;
      const text = `cannot renew the cluster's lease, without which the store pauses: ${messageOf(error)}`;
      if (!member.stopped.aborted) this.#notices.waiting(text);
    }
    const pauseMs = this.#renewal === before ? Math.min(retryMsMax, leaseMs / 12) : 0;
    this.#renewsAtMs = member.nowMs() + pauseMs;
    wake();
  }
}

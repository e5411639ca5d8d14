/** A member's side of the lease: keeps its share current, and says whether it may serve. See lease.ts. */
import type { Clock } from '../../ports/clock.ts';
import { sleep } from '../../ports/sleep.ts';
import type { MemberControl } from '../member/member-control.ts';
import { Pacer } from '../pacer.ts';
import { type Grant, renewalsPerLease } from './lease.ts';
import { LeaseClock } from './lease-clock.ts';

export interface ShareInit {
  readonly member: MemberControl;
  readonly clock: Clock;
  /** The session TTL that the lease covers in advance. */
  readonly sessionTtlMs: number;
  request(sessionTtlMs: number): Promise<Grant | undefined>;
}

const pauseMsMin = 10;
const retryMs = 40;
const idleMs = 60_000;

export class LeaseShare {
  readonly #init: ShareInit;
  readonly #pacer: Pacer;
  readonly #leaseClock: LeaseClock;
  #share: Omit<Grant, 'forMs'> & { readonly untilMs: number } = { untilMs: 0, sessionTtlMs: 0 };
  /** The longest session that was granted or renewed here, until that session must have ended. */
  #longest = { sessionTtlMs: 0, untilMs: 0 };

  constructor(init: ShareInit) {
    this.#init = init;
    this.#pacer = new Pacer(init.clock, init.member.stopped);
    this.#leaseClock = new LeaseClock(init.clock, () => this.wake());
    void this.#run();
  }

  get flushesClaims(): boolean {
    return this.#init.member.system.roles?.isLeased === true && this.#share.flushesClaims === true;
  }

  /** How much longer this member may serve without another share. */
  get leftMs(): number {
    if (this.#init.member.system.roles?.isLeased !== true) return Number.POSITIVE_INFINITY;
    return this.#share.untilMs - this.#leaseClock.nowMs();
  }

  /** Call it when the roles may have changed. */
  wake(): void {
    this.#pacer.wake();
  }

  /**
   * Why this member must not serve now; undefined if it may.
   * @param sessionTtlMs the TTL of the session that the call grants or renews, if any
   */
  obstacle(sessionTtlMs = 0): string | undefined {
    const { member } = this.#init;
    if (member.system.roles?.isLeased !== true) return undefined;
    if (this.#leaseClock.nowMs() >= this.#share.untilMs)
      return 'the store is paused until the cluster can renew its lease in the bucket';
    if (sessionTtlMs === 0) return undefined;
    const nowMs = member.nowMs();
    if (sessionTtlMs >= this.#longest.sessionTtlMs || nowMs > this.#longest.untilMs)
      this.#longest = { sessionTtlMs, untilMs: nowMs + sessionTtlMs };
    if (sessionTtlMs <= this.#share.sessionTtlMs) return undefined;
    this.wake();
    return this.#share.sessionTtlMs === 0
      ? 'the store has recovered, and grants no lock or claim until the earlier sessions have expired'
      : `the cluster's lease does not cover sessions of ${sessionTtlMs} ms yet`;
  }

  async #run(): Promise<void> {
    const { member, clock } = this.#init;
    for (;;) {
      // Always pause briefly, so that frequent wake-ups cannot flood the coordinator.
      await sleep(clock, pauseMsMin, [member.stopped]);
      if (member.stopped.aborted) return;
      await this.#pacer.wait(member.system.roles?.isLeased ? await this.#refresh() : idleMs);
    }
  }

  /** Resolves to the time until the next request. */
  async #refresh(): Promise<number> {
    const { member, request, sessionTtlMs: own } = this.#init;
    const sentMs = this.#leaseClock.nowMs();
    const longest = member.nowMs() > this.#longest.untilMs ? 0 : this.#longest.sessionTtlMs;
    const grant = await request(Math.max(own, longest)).catch((err: unknown) => {
      member.logger.debug({ err }, 'the coordinator did not share its lease');
      return undefined;
    });
    if (grant === undefined) return retryMs;
    this.#share = { ...grant, untilMs: sentMs + grant.forMs };
    return Math.max(retryMs, grant.forMs / (2 * renewalsPerLease));
  }
}

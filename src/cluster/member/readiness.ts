/** Waits until a member is ready. The coordinator's part is `unreadiness` in role-plan.ts. */
import { AssertionError } from '../../base/assert.ts';
import { QuorateError } from '../../base/errors.ts';
import type { RequestOptions } from '../../member/requests.ts';
import type { Clock } from '../../ports/clock.ts';
import { sleep } from '../../ports/sleep.ts';
import type { CoordinatorRequest, Verdict } from '../messages.ts';
import { busyMs, calmMs } from '../pacer.ts';
import type { Lifecycle } from '../replica/lifecycle.ts';
import { messageOf, Notices } from '../replica/notices.ts';
import { isLeaving, type PhaseEvent, type Stage } from '../replica/phase.ts';
import { mayConfirm } from '../startup/held-claim.ts';
import type { MemberBucket } from './member-bucket.ts';
import type { MemberControl } from './member-control.ts';

export interface ReadinessInit {
  readonly clock: Clock;
  readonly member: MemberControl;
  readonly bucket: MemberBucket | undefined;
  readonly life: Lifecycle;
  readonly failAfterMs: number;
  finish(stage: Stage, event: PhaseEvent): void;
  consult(request: CoordinatorRequest): Promise<Verdict>;
  confirmClaim(): Promise<void>;
  requestId(): string;
}

/** Why the member must wait; undefined if it need not. */
type Obstacle = string | undefined;

export class Readiness {
  readonly #init: ReadinessInit;

  constructor(init: ReadinessInit) {
    this.#init = init;
  }

  /** Resolves once this member has caught up, whatever the state of the others. */
  caughtUp(): Promise<void> {
    return this.#until({}, async () => this.#lag());
  }

  /**
   * Starts a member without a store, once a leader has confirmed that it belongs to the cluster. A claim
   * on a backup is confirmed later: see held-claim.ts.
   */
  async contacted(options: RequestOptions = {}): Promise<void> {
    const { member, bucket, consult, confirmClaim, finish } = this.#init;
    const isHeld = () => bucket?.claimsBackup === true && member.system.groups.length > 0;
    await this.#until(options, async () => {
      await consult({ type: 'status' });
      if (!member.system.members.some(({ id }) => id === member.id)) return 'it has not caught up';
      if (bucket?.claimsBackup && !member.isSystemCurrent) return 'it has not caught up';
      if (!isHeld()) await confirmClaim();
      return undefined;
    });
    member.keepOmitted('new');
    if (!isHeld()) return finish('catching-up', 'contacted');
    member.holdRequests(true);
    // Stopping has no effect on a member that has stopped, which is the usual cause.
    this.#confirmHeld().catch((cause: unknown) =>
      member.stop(new QuorateError('member-failed', messageOf(cause), { cause })),
    );
  }

  async #confirmHeld(): Promise<void> {
    const { member, bucket, confirmClaim, finish } = this.#init;
    const sinceMs = member.nowMs();
    await this.#until({}, async () => {
      const times = { heldMs: member.nowMs() - sinceMs, awaitedMs: bucket!.awaitedMs };
      if (bucket!.claimsBackup && !mayConfirm({ ...member.own.groups, ...times }))
        return 'it has not opened and checked its groups; call ready() after opening them';
      await confirmClaim();
      return undefined;
    });
    finish('catching-up', 'contacted');
    member.holdRequests(false);
  }

  /** Takes a store's member through its remaining stages, until it serves or leaves. */
  serving(): Promise<void> {
    const id = this.#init.requestId();
    const stages: Partial<Record<Stage, [work: () => Promise<Obstacle>, done: PhaseEvent]>> = {
      settling: [() => this.#settle(id), 'settled'],
      confirming: [() => this.#confirm(), 'claim-won'],
      'backing-up': [() => this.#backUp(), 'backed-up'],
    };
    return this.#until({}, async () => {
      for (;;) {
        const { stage } = this.#init.life.phase;
        if (stages[stage] === undefined) return undefined;
        const [work, done] = stages[stage];
        const obstacle = await work();
        if (obstacle !== undefined) return obstacle;
        this.#init.finish(stage, done);
      }
    });
  }

  /** Waits for the same conditions on behalf of the application, without changing the phase. */
  async ready(options: RequestOptions): Promise<void> {
    const { member } = this.#init;
    const id = this.#init.requestId();
    if (!member.stopped.aborted) member.keepOmitted('all');
    await this.#until(options, async () => {
      const { rejection, hasCaughtUp } = member.own;
      if (rejection === undefined) return (await this.#settle(id)) ?? this.#backUp();
      if (hasCaughtUp) return undefined;
      member.stop(rejection);
      return rejection.message;
    });
    if (member.own.rejection !== undefined) throw member.own.rejection;
  }

  #lag(): Obstacle {
    const { member } = this.#init;
    return member.own.isCaughtUp ? undefined : `it has not caught up${member.obstacle}`;
  }

  async #settle(id: string): Promise<Obstacle> {
    const { member, bucket, consult } = this.#init;
    const lag = this.#lag();
    if (lag !== undefined) return lag;
    if (bucket !== undefined && bucket.keeper.storeId === undefined)
      return 'the cluster is not recorded in the bucket yet';
    const { pending, status } = await consult({ type: 'ask', id });
    const own = member.system.members.find((each) => each.id === member.id);
    if (status === undefined && own?.awaitsPromotion !== true && !member.votesInEveryGroup)
      return 'it does not vote yet';
    return (await bucket?.backUpEarly()) ?? pending;
  }

  async #confirm(): Promise<Obstacle> {
    try {
      await this.#init.confirmClaim();
      return undefined;
    } catch (error) {
      this.#init.finish('confirming', 'claim-unanswered');
      throw error;
    }
  }

  async #backUp(): Promise<Obstacle> {
    const { bucket } = this.#init;
    return (await bucket?.firstBackup.complete()) ?? bucket?.obstacle();
  }

  /** Polls until `obstacle` returns no reason to wait. An error from it also means waiting. */
  async #until(
    { signal, timeoutMs = Number.POSITIVE_INFINITY }: RequestOptions,
    obstacle: () => Promise<Obstacle>,
  ): Promise<void> {
    const { clock, member, life, failAfterMs } = this.#init;
    const { stopped } = member;
    const notices = new Notices(clock, member.logger, 2 * failAfterMs);
    const sinceMs = member.nowMs();
    for (;;) {
      const reason = await obstacle().catch((error: unknown) => {
        if (error instanceof AssertionError && !stopped.aborted) throw error;
        return messageOf(error);
      });
      if (stopped.aborted) throw stopped.reason;
      if (reason === undefined) return;
      const text = `this replica is not ready: ${reason}`;
      if (signal?.aborted) throw new QuorateError('aborted', text, { cause: signal.reason });
      const waitedMs = member.nowMs() - sinceMs;
      if (waitedMs >= timeoutMs) throw new QuorateError('timeout', text);
      if (!isLeaving(life.phase)) notices.waiting(text);
      const waitMs = Math.min(calmMs, busyMs + waitedMs / 20, timeoutMs - waitedMs);
      await sleep(clock, waitMs, [stopped, signal]);
    }
  }
}

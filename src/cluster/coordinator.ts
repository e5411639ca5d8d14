/**
 * Runs on the system group's leader, and decides every change of roles: who joins, votes and leaves.
 * It keeps no state that its successor needs. Each change is conditional on the assignment that it
 * was planned from, so a deposed coordinator can do no harm.
 */
import type { CancelSignal } from '../base/cancel-signal.ts';
import { type GroupId, SYSTEM_GROUP } from '../engine/ids.ts';
import type { ManagedStatus } from '../member/cluster/manager.ts';
import type { Member } from '../member/member.ts';
import type { MemberId } from '../raft/entry.ts';
import { type Applicant, Applicants, applyEveryMs } from './applicants.ts';
import { MemberWatch, type Watched } from './member-watch.ts';
import type { Application, CoordinatorRequest, Report, Verdict } from './messages.ts';
import type { ClusterSettings } from './options.ts';
import { readBarrier } from './own-state.ts';
import { chooseVoters, isNeeded, surplusMembers } from './plan.ts';
import type { ClusterRecord, Endpoint } from './record.ts';
import { finishTakeover, type PairHost, recordPair, releasePair } from './takeover.ts';

export interface CoordinatorHost {
  readonly member: Member;
  readonly settings: ClusterSettings;
  /** Undefined without a bucket. */
  readonly bucket: PairHost | undefined;
  readonly stop: CancelSignal;
  /** The latest cluster record from the bucket, if it names this cluster. */
  record(): ClusterRecord | undefined;
  backupAgeMs(): number;
  report(confirm: number | undefined): Report;
  /** Asks for the next {@link Coordinator.step} soon. */
  wake(): void;
}

/** A snapshot of the cluster's state, from which the coordinator makes one decision. */
interface Situation {
  readonly revision: number;
  /** The assigned voters. Undefined until a coordinator has assigned any. */
  readonly voters: readonly MemberId[] | undefined;
  readonly members: readonly Watched[];
  /** The voters that the cluster should have. */
  readonly next: readonly MemberId[];
  /** Whether a new member is catching up, or a client replica could be asked to join. */
  readonly expectsMember: boolean;
  /** Whether all remaining members want to leave, and no successor is worth waiting for. */
  readonly isEnding: boolean;
}

/** A new coordinator usually has a report from every live member within this time. */
const firstRoundMs = 250;
const retryMs = 250;
/** A member that needs longer to catch up is copying data, and is not worth frequent polls. */
const quickJoinMs = 1_000;
/** A removed member learns of its removal when it reconnects, usually within this time. */
const redialMs = 250;
/**
 * With more unresponsive non-voters than this, one is removed without waiting `forgetAfterMs`.
 * Otherwise fast deploys that kill replicas could reach the limit on members.
 */
const silentMembersMax = 8;

export class Coordinator {
  readonly #host: CoordinatorHost;
  readonly #watch: MemberWatch;
  readonly #applicants = new Applicants();
  readonly #sinceMs: number;
  #proof = { revision: -1, groups: new Set<GroupId>() };
  /** The latest assignment of voters, by revision, that every group is known to have adopted. */
  #settled = -1;
  #isActing = false;
  #retryAtMs = 0;
  #removedAtMs = Number.NEGATIVE_INFINITY;
  #lastFailure = '';

  constructor(host: CoordinatorHost) {
    this.#host = host;
    this.#sinceMs = host.member.nowMs();
    this.#watch = new MemberWatch({
      member: host.member,
      failAfterMs: host.settings.failAfterMs,
      ownReport: (confirm) => host.report(confirm),
      confirmed: (revision, groups) => {
        if (revision === this.#proof.revision) for (const id of groups) this.#proof.groups.add(id);
      },
    });
  }

  /** Polls the members and starts the next change. Returns whether the roles are in flux. */
  step(blockedMs: number): boolean {
    const { member } = this.#host;
    if (!member.engine.knows('release-0.4')) return false;
    const { roles, state } = member.engine.system;
    const revision = roles?.revision ?? 0;
    if (this.#proof.revision !== revision) this.#proof = { revision, groups: new Set() };
    if (blockedMs > 0) this.#watch.excuse(blockedMs);
    this.#watch.poll(this.#settled === revision ? undefined : revision);
    this.#applicants.expire(
      member.nowMs(),
      state.members.map(({ name }) => name),
    );
    const situation = this.#situation();
    if (this.#isSettled(situation)) this.#settled = revision;
    if (!this.#isActing && member.nowMs() >= this.#retryAtMs) void this.#act(situation);
    if (situation.voters === undefined) return member.nowMs() - this.#sinceMs < firstRoundMs;
    return (
      this.#isActing ||
      this.#settled !== revision ||
      situation.members.some(
        ({ state, knownMs }) =>
          state === 'leaving' || (state === 'starting' && knownMs < quickJoinMs),
      )
    );
  }

  /** Whether this member is the only voter, and nobody is left to hand over to. */
  get isLast(): boolean {
    const { voters, members, isEnding, revision } = this.#situation();
    const { id: self } = this.#host.member;
    const isAlone = voters?.length === 1 && voters[0] === self && this.#settled === revision;
    const othersLeft = members.every(({ id, state }) => id === self || state !== 'leaving');
    const haveHeard = this.#host.member.nowMs() - this.#removedAtMs >= redialMs;
    return isAlone && isEnding && othersLeft && haveHeard && !this.#isActing;
  }

  answer(request: CoordinatorRequest): Verdict {
    const { member, bucket } = this.#host;
    if (request.type === 'withdraw') this.#applicants.withdraw(request.id);
    const applicant =
      request.type === 'apply' || request.type === 'ask'
        ? this.#applicants.see(request.id, member.nowMs())
        : undefined;
    if (request.type === 'apply') this.#consider(applicant!, request);
    const situation = this.#situation();
    const pending = applicant && this.#pending(situation, applicant.sinceMs);
    // Poll the members now: a new applicant needs up-to-date reports, and a member that sends `ask`
    // may be waiting to leave.
    if (request.type === 'ask' || applicant?.sinceMs === applicant?.seenMs) this.#host.wake();
    const isSettled = this.#settled === situation.revision;
    const released = situation.members.filter(
      ({ isVoter, state }) => isSettled && !isVoter && state === 'leaving',
    );
    return {
      clusterId: member.engine.clusterId,
      endpoints: this.#endpoints(situation),
      status: situation.voters && this.#status(situation),
      admittedAs: applicant?.admittedAs,
      pending,
      released: released.map(({ id }) => id),
      mayStop: bucket === undefined && situation.isEnding,
    };
  }

  /**
   * The addresses that a replica should try. Dead members are left out: each would cost a timeout.
   */
  #endpoints({ members }: Situation): Endpoint[] {
    const { id: self, advertise } = this.#host.member;
    const live = members.filter(
      ({ id, state, report }) => id === self || (state !== 'silent' && report !== undefined),
    );
    const ready = live.filter(({ state }) => state === 'ready');
    // Offer this member even while it leaves, because the ready ones may have failed unnoticed.
    const own = live.filter(({ id, state }) => id === self && state !== 'ready');
    // Use this member's real address: a cluster's first member is listed with a placeholder at
    // first.
    return (ready.length > 0 ? [...own, ...ready] : live).map(({ id, name, address }) => ({
      name,
      address: id === self ? advertise : address,
    }));
  }

  #situation(): Situation {
    const { member, settings, bucket } = this.#host;
    const { engine } = member;
    const { roles, state } = engine.system;
    const current = roles?.voters ?? engine.replica(SYSTEM_GROUP)!.configuration.voters;
    const members = this.#watch.members(current);
    const expectsMember =
      this.#applicants.hasCandidate || members.some(({ state }) => state === 'starting');
    const chosen = chooseVoters(members, {
      voters: settings.voters,
      mayShrink: bucket?.records.access.isHealthy === true && this.#host.record() !== undefined,
    });
    // A new coordinator knows the client replicas only once they have had time to announce
    // themselves again. It skips that wait if the cluster has only ever had one member.
    const knowsClients =
      state.nextMemberId === 2 || member.nowMs() - this.#sinceMs > 1.5 * applyEveryMs;
    const leaving = members.filter(({ state }) => state === 'leaving');
    const isEnding =
      chosen === undefined &&
      leaving.length > 0 &&
      ((knowsClients && !expectsMember) ||
        leaving.some((each) => each.report?.leaving === 'urgent'));
    const next = chosen ?? (isEnding && bucket !== undefined ? [member.id] : current);
    const revision = roles?.revision ?? 0;
    return { revision, voters: roles?.voters, members, next, expectsMember, isEnding };
  }

  #isSettled({ voters, members, revision }: Situation): boolean {
    const { groups } = this.#host.member.engine.system.state;
    const proven = this.#proof.groups;
    return (
      voters !== undefined &&
      proven.has(SYSTEM_GROUP) &&
      groups.every(({ id }) => proven.has(id)) &&
      members.every(
        ({ isVoter, state, report }) =>
          !isVoter || state === 'silent' || report?.revision === revision,
      )
    );
  }

  async #act(situation: Situation): Promise<void> {
    const { member, stop } = this.#host;
    const action = this.#nextAction(situation);
    if (action === undefined) return;
    this.#isActing = true;
    try {
      await action();
      this.#lastFailure = '';
    } catch (err) {
      this.#retryAtMs = member.nowMs() + retryMs;
      const failure = err instanceof Error ? err.message : String(err);
      const level = failure === this.#lastFailure || stop.aborted ? 'debug' : 'info';
      this.#lastFailure = failure;
      member.logger[level]({ err }, 'could not change the roles yet; retrying');
    } finally {
      this.#isActing = false;
      this.#host.wake();
    }
  }

  #nextAction(situation: Situation): (() => Promise<unknown>) | undefined {
    const { member, bucket } = this.#host;
    const { voters, members, next, revision } = situation;
    const record = this.#host.record();
    if (record?.takeover !== undefined) {
      const isSettled = this.#settled === revision;
      return finishTakeover(bucket!, record, { revision, isSettled });
    }
    if (members.some(({ isUnmanaged }) => isUnmanaged))
      return voters && (() => this.#assign(situation, undefined));
    const isKnown = ({ report, state }: Watched) => report !== undefined || state === 'silent';
    if (voters === undefined) {
      // Do not wait for dead members: until voters are assigned, every new member votes, and dead
      // ones raise the quorum. If one returns without the `cluster` option, the assignment is
      // undone.
      return members.every(isKnown) ? () => this.#assign(situation, next) : undefined;
    }
    const isFirstRound = member.nowMs() - this.#sinceMs < firstRoundMs;
    if (!members.every((each) => isKnown(each) || !(each.isVoter || isFirstRound)))
      return undefined;
    const isOutdated =
      record !== undefined &&
      (record.revision > revision || member.engine.system.roles?.store !== record.storeId);
    if (!isSame(next, voters) || isOutdated) return () => this.#assign(situation, next);
    if (this.#settled !== revision) return undefined;
    const isPair = members.every(({ isVoter, state }) => !isVoter || state === 'ready');
    if (voters.length === 2 && isPair && record !== undefined && !this.#isPaired(situation))
      return () => recordPair(bucket!, { revision, voters });
    const unwanted = this.#unwanted(situation);
    return unwanted && (() => this.#remove(unwanted, revision));
  }

  async #assign(from: Situation, voters: readonly MemberId[] | undefined): Promise<void> {
    const { member, bucket } = this.#host;
    const { revision: after, members } = from;
    const store = member.engine.system.roles?.store;
    // Check the quorum first. Without one the change cannot commit, and `releasePair` would only
    // stop the surviving one of two voters from taking over.
    const barrier = readBarrier(member, SYSTEM_GROUP);
    await Promise.all([barrier, ...heirs(members, voters).map(({ id }) => this.#watch.reach(id))]);
    if (from.voters?.length === 2 && store !== undefined) await releasePair(bucket, store, after);
    const storeId = this.#host.record()?.storeId;
    await member.proposeSystem({
      type: 'assign-voters',
      after,
      ...(voters && { voters }),
      ...(storeId === undefined ? {} : { store: storeId }),
    });
    const names = (kept: (each: Watched) => boolean) =>
      members.filter(kept).map(({ name }) => name);
    if (voters === undefined) {
      const text =
        'a member was opened without `cluster`, so roles are no longer managed and every member votes';
      return member.logger.warn({ members: names(({ isUnmanaged }) => isUnmanaged) }, text);
    }
    const failed = names(
      ({ id, isVoter, state }) =>
        isVoter && !voters.includes(id) && (state === 'silent' || state === 'faulty'),
    );
    const fields = { voters: names(({ id }) => voters.includes(id)), failed };
    if (failed.length > 0) member.logger.warn(fields, 'took the vote from a failed member');
    else member.logger.info(fields, 'assigned the voters');
  }

  /** The next member to remove: one that is leaving, long dead or not needed. */
  #unwanted({ members }: Situation): Watched | undefined {
    const { member, settings } = this.#host;
    const others = members.filter(({ id, isVoter }) => !isVoter && id !== member.id);
    const silent = others.filter(({ state }) => state === 'silent');
    const surplus = surplusMembers(members, settings);
    return (
      others.find(({ report }) => report !== undefined && report.leaving !== 'no') ??
      silent.find(
        ({ silentMs }) => silentMs >= settings.forgetAfterMs || silent.length > silentMembersMax,
      ) ??
      others.find(({ id, report }) => surplus.includes(id) && report?.mustStay === false)
    );
  }

  async #remove({ id, name, state }: Watched, after: number): Promise<void> {
    const { member } = this.#host;
    await member.proposeSystem({ type: 'remove-standby', id, after });
    this.#removedAtMs = member.nowMs();
    member.logger.info({ name, state }, 'removed a member that does not vote');
  }

  #consider(applicant: Applicant, application: Application): void {
    const { member, settings } = this.#host;
    applicant.application = application;
    applicant.admittedAs ??= application.joinsAs;
    if (application.joins === 'never') applicant.admittedAs = undefined;
    if (application.joins === 'never' || applicant.admittedAs !== undefined) return;
    const { voters, members } = this.#situation();
    const present = [...members, ...this.#applicants.admitted()];
    const isWanted =
      application.joins === 'always' ||
      voters === undefined ||
      isNeeded(application, present, settings);
    if (!isWanted) return;
    const [name, fallback] = application.names;
    const taken = [...member.engine.system.state.members, ...present];
    applicant.admittedAs = taken.some((each) => each.name === name) ? fallback : name;
  }

  #isPaired({ revision }: Situation): boolean {
    const record = this.#host.record();
    return record?.pair !== undefined && record.revision === revision;
  }

  /**
   * Why the cluster could not survive the loss of a replica yet, going by the reports since
   * `sinceMs`. Undefined if it could.
   */
  #pending(situation: Situation, sinceMs: number): string | undefined {
    const { voters, members, next, revision, expectsMember } = situation;
    const { settings, bucket, member } = this.#host;
    if (voters === undefined) {
      const isAdopting =
        members.some(({ isUnmanaged }) => isUnmanaged) ||
        (members.length > 1 && !member.engine.knows('release-0.4'));
      return isAdopting ? undefined : 'the voters have not been assigned yet';
    }
    for (const { isVoter, name, state, requestedMs } of members) {
      if (!isVoter) continue;
      if (state === 'leaving') return `the voter ${name} is leaving`;
      const isFailed = state === 'silent' || state === 'faulty';
      if (isFailed ? expectsMember : requestedMs < sinceMs)
        return `the voter ${name} is not responding`;
    }
    if (!isSame(next, voters) || this.#isActing) return 'the voters are being changed';
    if (this.#settled !== revision) return this.#unsettled();
    if (voters.length < settings.voters && members.some(({ state }) => state === 'starting'))
      return 'a future voter is catching up';
    if (voters.length === 2 && bucket !== undefined && !this.#isPaired(situation))
      return 'the two voters are not recorded in the bucket yet';
    return undefined;
  }

  #unsettled(): string {
    const { groups } = this.#host.member.engine.system.state;
    const behind = groups.find(({ id }) => !this.#proof.groups.has(id));
    return behind === undefined
      ? 'the voters are being changed'
      : `group ${behind.name} has not moved to its new voters; every replica must open it`;
  }

  #status(situation: Situation): ManagedStatus {
    const { members, voters = [] } = situation;
    const working = members.filter(
      ({ isVoter, state }) => isVoter && state !== 'silent' && state !== 'faulty',
    );
    const needed = this.#isPaired(situation) ? 1 : Math.floor(voters.length / 2) + 1;
    const record = this.#host.record();
    return {
      roles: members.map((each) => ({
        name: each.name,
        role: roleOf(each),
        responding: each.state !== 'silent',
      })),
      clients: this.#applicants.clients,
      failuresTolerated: Math.max(0, working.length - needed),
      ...(this.#host.bucket && { backupAgeMs: Math.round(this.#host.backupAgeMs()) }),
      ...(record && { epoch: record.epoch }),
    };
  }
}

/**
 * The future voters that must answer a ping before a healthy voter is demoted. A hung member still
 * counts as ready for a while, and the new quorum could depend on it.
 */
function heirs(members: readonly Watched[], next: readonly MemberId[] | undefined): Watched[] {
  if (next === undefined) return [];
  const responding = members.filter(({ state }) => state !== 'silent');
  const dropsVoter = responding.some(({ id, isVoter }) => isVoter && !next.includes(id));
  return dropsVoter ? responding.filter(({ id }) => next.includes(id)) : [];
}

function roleOf({ isVoter, state }: Watched): ManagedStatus['roles'][number]['role'] {
  if (isVoter) return 'voter';
  return state === 'leaving' ? 'leaving' : state === 'starting' ? 'joining' : 'standby';
}

function isSame(a: readonly MemberId[], b: readonly MemberId[]): boolean {
  return a.length === b.length && a.every((id) => b.includes(id));
}

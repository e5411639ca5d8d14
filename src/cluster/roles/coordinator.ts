/**
 * Runs on the system group's leader, and carries out every change of roles: who joins, votes and leaves.
 * role-plan.ts makes the decisions. It keeps no state that its successor needs. Each change is
 * conditional on the assignment that it was planned from, so a deposed coordinator can do no harm.
 */

import { assert } from '../../base/assert.ts';
import { QuorateError } from '../../base/errors.ts';
import { hasCode } from '../../base/has-code.ts';
import { type GroupId, SYSTEM_GROUP } from '../../engine/ids.ts';
import { stalledAfterMs } from '../../member/archive/archiver.ts';
import type { DiskFault, ManagedStatus } from '../../member/cluster/manager.ts';
import type { MemberId } from '../../raft/entry.ts';
import { majority } from '../../raft/quorum.ts';
import type { MemberControl } from '../member/member-control.ts';
import type { Application, Blockage, CoordinatorRequest, Report, Verdict } from '../messages.ts';
import type { ClusterSettings } from '../options.ts';
import type { Endpoint } from '../record/record.ts';
import {
  isReleased,
  named,
  type Release,
  released,
  takeoverFinished,
} from '../record/record-changes.ts';
import type { RecordKeeper } from '../record/record-keeper.ts';
import { messageOf } from '../replica/notices.ts';
import { RollbackWindow } from '../upgrade/rollback-window.ts';
import { type Applicant, Applicants, applyEveryMs } from './applicants.ts';
import { MemberWatch, type Watched } from './member-watch.ts';
import { isNeeded } from './plan.ts';
import { checkAction } from './role-invariants.ts';
import {
  type Assign,
  changing,
  isEnding,
  isNamed,
  needsRelay,
  nextRoleAction,
  type RoleAction,
  type RoleView,
  unreadiness,
} from './role-plan.ts';
import { cannotWrite, diskFaultOf, retireCrowded, retireStalled } from './room.ts';

const listedClientsMax = 100;

export interface CoordinatorHost {
  readonly member: MemberControl;
  readonly settings: ClusterSettings;
  /** Undefined without a bucket. */
  readonly keeper: RecordKeeper | undefined;
  readonly kind?: Verdict['kind'];
  backupAgeMs(): number;
  /** The last failure of an upload, if any. */
  backupFailure(): unknown;
  uploadKeyId(): string | undefined;
  storeBytes?(): number | undefined;
  blockage?(): Blockage;
  proveDisk?(): Promise<void>;
  report(confirm: number | undefined): Report;
  /** Asks for the next {@link Coordinator.step} soon. */
  wake(): void;
}

/** A new coordinator usually has a report from every live member within this time. */
const firstRoundMs = 250;
/** Every running client replica announces itself within this time. */
const announceMs = 1.5 * applyEveryMs;
const retryMs = 250;
/** A member that needs longer to catch up is copying data, and is not worth frequent polls. */
const quickJoinMs = 1_000;
/** A removed member learns of its removal when it reconnects, usually within this time. */
const redialMs = 250;

export class Coordinator {
  readonly #host: CoordinatorHost;
  readonly #watch: MemberWatch;
  readonly #applicants = new Applicants();
  readonly #window: RollbackWindow;
  readonly #sinceMs: number;
  #proof = { revision: -1, groups: new Set<GroupId>() };
  /** The latest assignment of voters, by revision, that every group is known to have adopted. */
  #settled = -1;
  /** When the next action may start; never while one is in progress. */
  #actsAtMs = 0;
  #removedAtMs = Number.NEGATIVE_INFINITY;
  #lastFailure = '';

  constructor(host: CoordinatorHost) {
    this.#host = host;
    this.#sinceMs = host.member.nowMs();
    this.#window = new RollbackWindow({ ...host, candidates: () => this.#applicants.candidates });
    this.#watch = new MemberWatch({
      news: () => ({
        diskFault: this.diskFault,
        backupProblem: this.backupProblem,
        uploadKeyId: host.uploadKeyId(),
        ...host.blockage?.(),
      }),
      isJoining: (name) => this.#applicants.isJoining(name),
      member: host.member,
      failAfterMs: host.settings.failAfterMs,
      proveOwnDisk: async () => host.proveDisk?.(),
      ownReport: (confirm) => host.report(confirm),
      confirmed: (revision, groups) => {
        if (revision === this.#proof.revision) for (const id of groups) this.#proof.groups.add(id);
      },
    });
  }

  /** Polls the members and starts the next change. Returns whether the roles are in flux. */
  step(): boolean {
    const { member } = this.#host;
    const { roles, members } = member.system;
    const revision = roles?.revision ?? 0;
    if (this.#proof.revision !== revision) this.#proof = { revision, groups: new Set() };
    const isSettled = this.#settled === revision;
    this.#watch.poll(isSettled ? undefined : revision, isSettled && this.#isCalm);
    this.#applicants.expire(
      member.nowMs(),
      members.map(({ name }) => name),
    );
    if (this.#settled !== revision && this.#isProven(this.view)) this.#settled = revision;
    const { view } = this;
    this.#window.step(view);
    const action = member.nowMs() >= this.#actsAtMs ? nextRoleAction(view) : undefined;
    if (action !== undefined) {
      checkAction(action, view);
      void this.#act(action, view);
    }
    if (view.roles.voters === undefined) return view.isFirstRound;
    return (
      this.#isActing ||
      !view.isSettled ||
      view.members.some(
        ({ state, knownMs }) =>
          state === 'leaving' || (state === 'starting' && knownMs < quickJoinMs),
      )
    );
  }

  /** Whether no decision waits for a report. */
  get #isCalm(): boolean {
    const isWell = (each: Watched): boolean => each.state === 'ready' && !cannotWrite(each);
    return !this.#isActing && this.#watched.every(isWell);
  }

  get #watched(): readonly Watched[] {
    const { member } = this.#host;
    return this.#watch.members(member.system.roles?.voters ?? member.voters);
  }

  get diskFault(): DiskFault | undefined {
    const evicted = this.#host.keeper?.record?.takeover?.evicted;
    return diskFaultOf(this.#watched.filter(({ id }) => id !== evicted));
  }

  get view(): RoleView {
    const { member, settings } = this.#host;
    const { roles = { revision: 0 }, nextMemberId } = member.system;
    const members = retireCrowded(retireStalled(this.#watched));
    const keeper = this.#awaitsBuckets(roles, members) ? undefined : this.#host.keeper;
    const leadsMs = member.nowMs() - this.#sinceMs;
    // A new coordinator knows the client replicas only once they have had time to announce
    // themselves again. It skips that wait if the cluster has only ever had one member.
    const isOnlyMemberEver = nextMemberId === 2;
    const knowsClients = isOnlyMemberEver || leadsMs > announceMs;
    // Members forward the announcements, so one that is stalled may still hold some.
    const hasForwarded = ({ state, requestedMs }: Watched) =>
      state === 'silent' || requestedMs > this.#sinceMs + announceMs;
    const hasHeardAll = isOnlyMemberEver || (knowsClients && members.every(hasForwarded));
    return {
      self: member.id,
      roles,
      isSettled: this.#settled === roles.revision,
      members,
      bucket: keeper === undefined ? 'none' : keeper.isWorking ? 'working' : 'failing',
      record: keeper?.record,
      storeId: keeper?.record?.storeId ?? keeper?.claimedStoreId,
      holdsSessions: keeper?.records.latest?.sessionHoldMs !== undefined,
      isFirstRound: leadsMs < firstRoundMs,
      candidates: this.#applicants.hasCandidate ? 'some' : hasHeardAll ? 'none' : 'unknown',
      candidateKeyIds: knowsClients ? this.#applicants.keyIds : undefined,
      limits: settings,
    };
  }

  /**
   * Whether a deploy is still adding the bucket. Once the roles name its record, they change only
   * through it, so that waits until every replica has the bucket. Only those that do report key ids.
   */
  #awaitsBuckets({ voters, store }: RoleView['roles'], members: readonly Watched[]): boolean {
    if (voters === undefined || store !== undefined) return false;
    return (
      members.some(({ state, report }) => state !== 'silent' && report?.keyIds === undefined) ||
      this.#applicants.keyIds.includes(undefined)
    );
  }

  /** Whether this member is the only voter, and nobody is left to hand over to. */
  get isLast(): boolean {
    const { view } = this;
    const { self, members, roles, isSettled } = view;
    const isAlone = roles.voters?.length === 1 && roles.voters[0] === self && isSettled;
    const othersLeft = members.every(({ id, state }) => id === self || state !== 'leaving');
    const haveHeard = this.#host.member.nowMs() - this.#removedAtMs >= redialMs;
    return isAlone && isEnding(view) && othersLeft && haveHeard && !this.#isActing;
  }

  answer(request: CoordinatorRequest): Verdict {
    const { member } = this.#host;
    if (request.type === 'withdraw') this.#applicants.withdraw(request.id);
    const gone = goneMember(request);
    // A request that was delayed must not count against a member that has been opened again.
    if (gone !== undefined && (request.type === 'withdraw' || !member.isUp(gone))) {
      this.#watch.giveUpOn(gone);
      this.#host.wake();
    }
    const applicant =
      request.type === 'apply' || request.type === 'ask'
        ? this.#applicants.see(request.id, member.nowMs())
        : undefined;
    const objection =
      request.type === 'apply' ? this.#window.objection(request, () => this.view) : undefined;
    if (request.type === 'apply')
      this.#consider(applicant!, objection ? { ...request, joins: 'never' } : request);
    const { view } = this;
    if (request.type === 'finalize') this.#window.finalize(view);
    // Poll the members now: a new applicant needs up-to-date reports, and a member that sends `ask`
    // may be waiting to leave.
    if (request.type === 'ask' || applicant?.sinceMs === applicant?.seenMs) {
      this.#watch.expireReports();
      this.#host.wake();
    }
    const released = view.members.filter(
      ({ isVoter, state }) => view.isSettled && !isVoter && state === 'leaving',
    );
    return {
      clusterId: member.clusterId,
      endpoints: this.#endpoints(view),
      status: view.roles.voters && this.#status(view, request.type === 'status'),
      admittedAs: applicant?.admittedAs,
      pending: objection ?? (applicant && this.#pending(view, applicant.sinceMs)),
      hasRemoved: gone === undefined ? undefined : member.system.removed.includes(gone),
      released: released.map(({ id }) => id),
      storeBytes: this.#host.storeBytes?.(),
      kind: this.#host.kind,
      mayStop: view.bucket === 'none' && isEnding(view),
    };
  }

  get #isActing(): boolean {
    return this.#actsAtMs === Number.POSITIVE_INFINITY;
  }

  #pending(view: RoleView, sinceMs: number): string | undefined {
    const { member } = this.#host;
    if (this.#window.isEnding(view)) return 'the rollback window is ending';
    const reason = unreadiness(view, sinceMs);
    if (reason === undefined) return this.#isActing && view.roles.voters ? changing : undefined;
    const behind = member.system.groups.find(({ id }) => !this.#proof.groups.has(id));
    if (reason !== changing || view.isSettled || behind === undefined) return reason;
    return `group ${behind.name} has not moved to its new voters; every replica must open it or call ready()`;
  }

  /**
   * The addresses that a replica should try. Dead members are left out: each would cost a timeout.
   */
  #endpoints({ members, self }: RoleView): Endpoint[] {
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
      address: id === self ? this.#host.member.entry.address : address,
    }));
  }

  #isProven({ roles: { voters, revision }, members }: RoleView): boolean {
    const proven = this.#proof.groups;
    return (
      voters !== undefined &&
      proven.has(SYSTEM_GROUP) &&
      this.#host.member.system.groups.every(({ id }) => proven.has(id)) &&
      members.every(
        ({ isVoter, state, report }) =>
          !isVoter || state === 'silent' || report?.revision === revision,
      )
    );
  }

  async #act(action: RoleAction, view: RoleView): Promise<void> {
    const { member } = this.#host;
    assert(!this.#isActing, 'the coordinator carries out two actions at once');
    this.#actsAtMs = Number.POSITIVE_INFINITY;
    try {
      await this.#perform(action, view);
      this.#actsAtMs = 0;
      this.#lastFailure = '';
    } catch (err) {
      this.#actsAtMs = member.nowMs() + retryMs;
      const isRepeated = messageOf(err) === this.#lastFailure || member.stopped.aborted;
      this.#lastFailure = messageOf(err);
      member.logger[isRepeated ? 'debug' : 'info'](
        { err },
        'could not change the roles yet; retrying',
      );
    } finally {
      this.#host.wake();
    }
  }

  async #perform(action: RoleAction, view: RoleView): Promise<unknown> {
    const { member, keeper } = this.#host;
    const assigned = { clusterId: member.clusterId, revision: view.roles.revision };
    switch (action.type) {
      case 'assign':
        return this.#assign(action, view);
      case 'name':
        return keeper!.update((found) => named(found, assigned, action.voters));
      case 'finish-takeover':
        return keeper!.update((found) => takeoverFinished(found, assigned, action.epoch));
      case 'remove': {
        const { id, name, state } = action.member;
        await member.propose({ type: 'remove-standby', id, after: assigned.revision });
        this.#removedAtMs = member.nowMs();
        return member.logger.info({ name, state }, 'removed a member that does not vote');
      }
    }
  }

  async #assign({ voters, isLeased, evicted, release }: Assign, view: RoleView): Promise<void> {
    const { member } = this.#host;
    const { members, roles, storeId: store = roles.store } = view;
    // From the release until the new voters count, a crash stops the cluster, so don't begin while one is stalled.
    const added = release && members.filter(({ id, isVoter }) => !isVoter && voters?.includes(id));
    for (const { id } of added ?? []) await this.#watch.reach(id);
    // Check the quorum last. Without one the change cannot commit, and the release would only stop
    // the surviving one of two voters from taking over.
    const pings = evicted === undefined ? heirs(members, voters) : [];
    await Promise.all([member.confirmQuorum(), ...pings.map(({ id }) => this.#watch.reach(id))]);
    if (evicted === undefined) this.#checkStillSilent(members);
    if (release !== undefined) await this.#release(release, view);
    await member.propose({
      type: 'assign-voters',
      after: roles.revision,
      ...(voters && { voters }),
      ...(store !== undefined && { store }),
      ...(isLeased && { isLeased }),
      ...(evicted !== undefined && { evicted }),
    });
    if (evicted === undefined) this.#logAssignment(members, voters);
  }

  /** The quorum may have returned only now, and with it a voter that the plan took for dead. */
  #checkStillSilent(planned: readonly Watched[]): void {
    const silent = planned.filter(({ isVoter, state }) => isVoter && state === 'silent');
    const back = this.#watched.find(
      ({ id, state }) => state !== 'silent' && silent.some((each) => each.id === id),
    );
    if (back) throw new QuorateError('unsafe-change', `the voter ${back.name} responds again`);
  }

  /** @throws QuorateError `unsafe-change` unless the record now permits the change */
  async #release(release: Release, { roles }: RoleView): Promise<void> {
    const { member, keeper } = this.#host;
    const assigned = { clusterId: member.clusterId, revision: roles.revision };
    const record = await keeper?.update((found) =>
      found?.storeId === roles.store ? released(found, assigned, release) : undefined,
    );
    if (record?.storeId !== roles.store) {
      const text =
        'the voters can be changed only through the bucket that they were recorded in: set `cluster.bucket` to it on every replica';
      throw new QuorateError('unsafe-change', text);
    }
    if (!isReleased(record, assigned, release))
      throw new QuorateError(
        'unsafe-change',
        'another member has taken over, or changed the voters',
      );
  }

  #logAssignment(members: readonly Watched[], voters: readonly MemberId[] | undefined): void {
    const { logger } = this.#host.member;
    const names = (kept: (each: Watched) => boolean) =>
      members.filter(kept).map(({ name }) => name);
    if (voters === undefined) {
      const text =
        'a member was opened without `cluster`, so roles are no longer managed and every member votes';
      return logger.warn({ members: names(({ isUnmanaged }) => isUnmanaged) }, text);
    }
    const failed = names(
      ({ id, isVoter, state }) =>
        isVoter && !voters.includes(id) && (state === 'silent' || state === 'faulty'),
    );
    const fields = { voters: names(({ id }) => voters.includes(id)), failed };
    if (failed.length > 0) logger.warn(fields, 'took the vote from a failed member');
    else logger.info(fields, 'assigned the voters');
  }

  #consider(applicant: Applicant, application: Application): void {
    const { member, settings } = this.#host;
    applicant.application = application;
    applicant.admittedAs ??= application.joinsAs;
    if (application.joins === 'never') applicant.admittedAs = undefined;
    if (application.joins === 'never' || applicant.admittedAs !== undefined) return;
    const { roles, members } = this.view;
    const admitted = this.#applicants.admitted();
    const present = [...members, ...admitted];
    const isWanted =
      application.joins === 'always' ||
      roles.voters === undefined ||
      (needsRelay({ members }) && admitted.length === 0 && !application.isBucketFailing) ||
      isNeeded(application, present, settings);
    if (!isWanted) return;
    const [name, fallback] = application.names;
    const taken = [...member.system.members, ...present];
    applicant.admittedAs = taken.some((each) => each.name === name) ? fallback : name;
  }

  get backupProblem(): string | undefined {
    const host = this.#host;
    // Uploads go on, but no replica can start, and the backup cannot be sealed.
    if (hasCode(host.keeper?.failure, 'backup-damaged')) return host.keeper.failure.message;
    const ageMs = host.keeper === undefined ? 0 : host.backupAgeMs();
    if (ageMs < stalledAfterMs(host.settings.backupEveryMs)) return undefined;
    const failure = host.backupFailure();
    const cause =
      failure === undefined ? 'the bucket is slow or does not respond' : messageOf(failure);
    return `the backup is ${Math.round(ageMs / 1000)} s behind: ${cause}`;
  }

  /** @param listsClients false for the verdicts that every client gets twice a second */
  #status(view: RoleView, listsClients: boolean): ManagedStatus {
    const { clients } = this.#applicants;
    const listed = listsClients ? clients.slice(0, listedClientsMax) : [];
    const clientProcesses = listed.flatMap(({ process }) => process ?? []);
    const { members, record, bucket } = view;
    const { backupProblem } = this;
    const { voters = [] } = view.roles;
    const isWorking = ({ state }: Watched) => state !== 'silent' && state !== 'faulty';
    const working = members.filter((each) => each.isVoter && isWorking(each) && !cannotWrite(each));
    const keyId = this.#host.uploadKeyId();
    const needed = isNamed(view) ? 1 : majority(voters.length);
    return {
      roles: members.map((each) => ({
        name: each.name,
        role: roleOf(each),
        responding: each.state !== 'silent',
        ...(cannotWrite(each) && { cannotWrite: true }),
        ...(each.report?.process && { process: each.report.process }),
      })),
      clients: clients.length,
      ...(clientProcesses.length > 0 && { clientProcesses }),
      failuresTolerated: Math.max(0, working.length - needed),
      ...(bucket !== 'none' && { backupAgeMs: Math.round(this.#host.backupAgeMs()) }),
      ...(keyId !== undefined && { isBackupEncrypted: keyId !== '' }),
      ...(backupProblem && { backupProblem }),
      ...(record && { epoch: record.epoch, recoveries: record.recoveries ?? 0 }),
      ...(record?.lease && { leaseMs: record.lease.durationMs }),
      ...this.#window.status(view),
      ...(record?.loss && { lastRecovery: record.loss }),
    };
  }
}

/** The member that the sender has stopped for good, if any. */
function goneMember(request: CoordinatorRequest): MemberId | undefined {
  if (request.type === 'withdraw') return request.member;
  return request.type === 'apply' ? request.abandons : undefined;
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
  if (state === 'leaving' || state === 'retiring') return 'leaving';
  return state === 'starting' ? 'joining' : 'standby';
}

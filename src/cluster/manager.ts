/**
 * Manages one member of a self-managing cluster: reports to the coordinator, becomes the
 * coordinator and keeps the backup while the member leads the system group, and waits until the
 * member is ready or has left.
 */
import { CancelController, whenFired } from '../base/cancel-signal.ts';
import { QuorateError } from '../base/errors.ts';
import { encodeJson } from '../base/json-bytes.ts';
import { noLeaderError } from '../engine/errors.ts';
import { type GroupId, SYSTEM_GROUP } from '../engine/ids.ts';
import { readAnchor } from '../kv/store/clock-anchor.ts';
import { Archiver } from '../member/archive/archiver.ts';
import type { ManagedStatus, MemberManager } from '../member/cluster/manager.ts';
import type { Member } from '../member/member.ts';
import type { RequestOptions } from '../member/requests.ts';
import type { Ports } from '../ports/ports.ts';
import { type MemberId, NO_MEMBER } from '../raft/entry.ts';
import { Coordinator } from './coordinator.ts';
import type { ReplicaDirectory } from './directory.ts';
import { FirstBackup } from './first-backup.ts';
import { LeaderSearch } from './leader-search.ts';
import {
  type CoordinatorRequest,
  callMember,
  decodeRequest,
  type Report,
  type Verdict,
} from './messages.ts';
import { registerMetrics } from './metrics.ts';
import { messageOf, Notices, notLeftWarning } from './notices.ts';
import type { ClusterSettings } from './options.ts';
import { OwnState, readBarrier } from './own-state.ts';
import { Pacer, sleep } from './pacer.ts';
import type { ClusterRecord, RecordRepository } from './record.ts';
import { RecordKeeper } from './record-keeper.ts';
import { prepareSeal, reportUnsealed } from './sealing.ts';

export interface ManagerInit {
  readonly ports: Ports;
  readonly member: Member;
  readonly settings: ClusterSettings;
  readonly directory: ReplicaDirectory;
  /** Undefined without a bucket. */
  readonly records: RecordRepository | undefined;
  readonly storeId: string | undefined;
  /**
   * The application uses the member directly (`openMember`), so this replica cannot become a
   * client.
   */
  readonly mustStay: boolean;
  /**
   * This replica has just started a new epoch (cluster generation), and is not ready until that
   * epoch has a backup.
   */
  readonly hasClaimed: boolean;
  /** The bucket has no backup of this store at all. Unlike `hasClaimed`, it outlasts a restart. */
  readonly lacksBackup?: boolean | undefined;
  /**
   * The record of the cleanly stopped cluster (state `sealed`) that this replica has restarted, if
   * any.
   */
  readonly claimed?: ClusterRecord | undefined;
  /** Called with each record that names the member's cluster. */
  onRecord(record: ClusterRecord): void;
}

/** The polling interval while roles are changing; `calmMs` applies otherwise. */
const busyMs = 20;
const calmMs = 250;
const forwardMsMax = 1_000;
/** A timer that is this late shows that the process was blocked or paused. */
const blockedMsMin = 250;
/** The coordinator notices within this time that the last member has adopted `cluster`. */
const adoptionMsMax = 4 * calmMs;

export class Manager implements MemberManager {
  readonly #init: ManagerInit;
  readonly #member: Member;
  readonly #stop = new CancelController();
  readonly #pacer: Pacer;
  readonly #own: OwnState;
  readonly #search: LeaderSearch;
  readonly #keeper: RecordKeeper | undefined;
  readonly #firstGroups: readonly GroupId[];
  #coordinator: Coordinator | undefined;
  #backup: { readonly id: string; readonly archiver: Archiver } | undefined;
  readonly #firstBackup: FirstBackup;
  /** When this member can no longer wait for a successor; undefined unless it is leaving. */
  #urgentAtMs: number | undefined;
  #trustsSilenceAtMs = 0;

  constructor(init: ManagerInit) {
    const { ports, member, records } = init;
    this.#init = init;
    this.#member = member;
    this.#firstBackup = new FirstBackup({
      ...init,
      stop: this.#stop,
      archiver: () => this.#backup?.archiver,
      markBackedUp: () => this.#markBackedUp(),
    });
    this.#pacer = new Pacer(ports.clock, this.#stop);
    this.#own = new OwnState(member);
    this.#search = new LeaderSearch(member);
    this.#firstGroups = member.engine.system.state.groups.map(({ id }) => id);
    this.#keeper =
      records &&
      new RecordKeeper({
        ...init,
        records,
        clusterId: member.engine.clusterId,
        stop: this.#stop,
        lacksBackup: () => init.lacksBackup === true && this.#firstBackup.isDue,
        isBackedUp: () => this.#backup?.archiver.lagMs === 0 && this.#own.isCaughtUp,
      });
    member.manager = this;
    let removed = member.engine.system.state.removed.length;
    member.onMembership(() => {
      this.#pacer.wake();
      const before = removed;
      removed = member.engine.system.state.removed.length;
      if (removed !== before && this.#coordinator !== undefined) this.#keeper?.wake();
    });
    registerMetrics(member);
    void this.#keeper?.run();
    void this.#run();
  }

  get isLeaving(): boolean {
    return this.#urgentAtMs !== undefined;
  }

  get hasCaughtUp(): boolean {
    return this.#own.hasCaughtUp;
  }

  onStop(listener: () => void): () => void {
    return whenFired([this.#stop], listener);
  }

  stopped(error: QuorateError | null): void {
    this.#stop.fire(error ?? new QuorateError('closing', 'this member has closed'));
    this.#backup?.archiver.stop();
  }

  /** The store that this member belongs to, once that is known. */
  get storeId(): string | undefined {
    return this.#keeper?.storeId;
  }

  async answer(payload: Uint8Array): Promise<Uint8Array> {
    const request = decodeRequest(payload);
    if (request.type === 'report') return encodeJson(this.#report(request.confirm));
    if (request.type === 'position') return encodeJson(await this.#own.position());
    return encodeJson(await this.#consult(request, request.isForwarded === true));
  }

  async status(): Promise<ManagedStatus | undefined> {
    return (await this.#consult({ type: 'status' })).status;
  }

  /** Resolves once this member has caught up, whatever the state of the others. */
  caughtUp(options: RequestOptions = {}): Promise<void> {
    return this.#until(options, async () =>
      this.#own.isCaughtUp ? undefined : `it has not caught up${this.#member.engine.obstacle}`,
    );
  }

  /** Resolves once a leader has confirmed that this member belongs to the current cluster. */
  contacted(options: RequestOptions = {}): Promise<void> {
    return this.#until(options, async () => {
      await this.#consult({ type: 'status' });
      const isListed = this.#member.engine.system.member(this.#member.id) !== undefined;
      return isListed ? undefined : 'it has not caught up';
    });
  }

  async ready(options: RequestOptions = {}): Promise<void> {
    const id = this.#requestId();
    await this.#until(options, async () => {
      const { engine } = this.#member;
      if (!this.#own.isCaughtUp) return `it has not caught up${engine.obstacle}`;
      if (this.#keeper !== undefined && this.#keeper.storeId === undefined)
        return 'the cluster is not recorded in the bucket yet';
      const { pending, status } = await this.#consult({ type: 'ask', id });
      const votes = [...engine.replicas()].every(({ raft }) => raft.core.isVoter(engine.self));
      const staysLearner = engine.system.member(engine.self)?.awaitsPromotion === true;
      if (status === undefined && !staysLearner && !votes) return 'it does not vote yet';
      return (await this.#firstBackup.complete()) ?? pending;
    });
  }

  /**
   * Resolves once the first backup is complete, for a replica that is serving already. Until then,
   * no other replica can become ready.
   */
  backedUp(): Promise<void> {
    return this.#until({}, () => this.#firstBackup.complete());
  }

  async leave(): Promise<void> {
    const { ports, settings } = this.#init;
    const member = this.#member;
    const deadlineMs = member.nowMs() + settings.leaveTimeoutMs;
    this.#urgentAtMs = deadlineMs - settings.leaveTimeoutMs / 2;
    if (this.#isUntouched) return this.#reseal(deadlineMs);
    const id = this.#requestId();
    let checkedMs = member.nowMs();
    const adoptedByMs = checkedMs + adoptionMsMax;
    let unansweredMs = 0;
    let obstacle = 'no other member is ready to take it';
    // Whether the coordinator is about to remove this member. It still waits for the removal,
    // because an assignment in flight may make it a voter.
    let isReleased = false;
    while (!this.#stop.aborted) {
      if (this.#coordinator?.isLast === true && this.#keeper !== undefined)
        return this.#seal(deadlineMs);
      if (member.nowMs() >= deadlineMs) break;
      try {
        const { status, mayStop, released, pending } = await this.#consult({ type: 'ask', id });
        isReleased = released?.includes(member.id) === true;
        const keepsVote = status === undefined && !this.#isAlone;
        if (mayStop || (keepsVote && this.#keeper === undefined)) return;
        if (keepsVote) obstacle = pending ?? 'not every member is running with `cluster`';
        // `pending` means that the coordinator is about to assign the first voters.
        if (keepsVote && pending === undefined && member.nowMs() >= adoptedByMs) break;
        unansweredMs = 0;
      } catch (error) {
        if (this.#stop.aborted) return;
        obstacle = messageOf(error);
        // Cap the time counted per attempt: more means that this process was paused, not that the
        // others are silent.
        unansweredMs += Math.min(member.nowMs() - checkedMs, busyMs + forwardMsMax);
        // Stop waiting to be told of the removal: the last voter may have shut down before sending
        // it.
        if (isReleased && unansweredMs > calmMs && !this.#reachesVoter) break;
        // Without a bucket or a quorum, the vote cannot be handed over. It stays with this member's
        // volume.
        if (this.#keeper === undefined && !this.#reachesQuorum) return;
        if (unansweredMs > 2 * settings.failAfterMs) break;
      }
      checkedMs = member.nowMs();
      await sleep(ports.clock, busyMs, [this.#stop]);
    }
    if (this.#stop.aborted) return;
    if (isReleased && !this.#assignedVoters.includes(member.id))
      return member.stop(new QuorateError('removed-member', 'this member has left the cluster'));
    if (this.#isAlone && this.#keeper !== undefined) return reportUnsealed(member, obstacle);
    member.logger.warn({}, notLeftWarning(obstacle, member.dataDir));
  }

  async #seal(deadlineMs: number): Promise<void> {
    const { ports } = this.#init;
    const member = this.#member;
    // Freezing the system group also stops role changes, because `#step` then skips the
    // coordinator.
    member.engine.replica(SYSTEM_GROUP)!.isFrozen = true;
    while (this.#backup === undefined || this.#keeper!.record === undefined) {
      if (this.#stop.aborted || member.nowMs() >= deadlineMs)
        return reportUnsealed(member, "the cluster's record could not be read");
      await sleep(ports.clock, busyMs, [this.#stop]);
    }
    const { records } = this.#keeper!;
    const record = this.#keeper!.record!;
    const { archiver } = this.#backup;
    const init = {
      ...this.#init,
      records,
      record,
      deadlineMs,
      stop: this.#stop,
      lacksBackup: false,
    };
    await prepareSeal(init, async (signal) => ({
      groups: await archiver.flush(signal),
      clockOffsetMs: await readAnchor(ports.disk),
    }));
  }

  /**
   * Whether this member has just restored a final (sealed) backup, and nothing has changed since:
   * it is alone, and no group was opened or deleted.
   */
  get #isUntouched(): boolean {
    const { engine } = this.#member;
    const { members } = engine.system.state;
    const isUnused = [...engine.replicas()].length === 1 && members.length === 1;
    if (this.#firstGroups.some((id) => engine.system.isRemovedGroup(id))) return false;
    return this.#init.claimed !== undefined && this.#keeper?.record !== undefined && isUnused;
  }

  /**
   * Marks the restored backup as final again, when the member closes during startup. It is
   * unchanged, and groups that are not open could not be uploaded anyway.
   */
  #reseal(deadlineMs: number): Promise<void> {
    const { records, record } = this.#keeper!;
    const init = { ...this.#init, records, record: record!, deadlineMs, stop: this.#stop };
    return prepareSeal(init, async () => this.#init.claimed!.sealed);
  }

  get #isAlone(): boolean {
    return this.#member.engine.replica(SYSTEM_GROUP)!.raft.core.isOnlyVoter;
  }

  get #assignedVoters(): readonly MemberId[] {
    return this.#member.engine.system.roles?.voters ?? [];
  }

  get #reachesVoter(): boolean {
    const { self, peers } = this.#member.engine;
    return this.#assignedVoters.some((id) => id === self || peers.isUp(id));
  }

  get #reachesQuorum(): boolean {
    const { engine } = this.#member;
    const { voters } = engine.replica(SYSTEM_GROUP)!.configuration;
    const reached = voters.filter((id) => id === engine.self || engine.peers.isUp(id));
    return 2 * reached.length > voters.length;
  }

  async #run(): Promise<void> {
    const member = this.#member;
    let blockedMs = 0;
    while (!this.#stop.aborted) {
      let waitMs = calmMs;
      try {
        if (this.#step(blockedMs)) waitMs = busyMs;
      } catch (cause) {
        const text = `managing the roles failed: ${messageOf(cause)}`;
        member.logger.error(
          { err: cause },
          'stopping the member: an internal invariant was violated',
        );
        return member.stop(new QuorateError('member-failed', text, { cause }));
      }
      const dueMs = member.nowMs() + waitMs;
      // Always pause briefly, so that frequent wake-ups cannot starve the application.
      await sleep(this.#init.ports.clock, busyMs / 4, [this.#stop]);
      await this.#pacer.wait(waitMs - busyMs / 4);
      const lateMs = member.nowMs() - dueMs;
      blockedMs = lateMs >= blockedMsMin ? lateMs : 0;
    }
  }

  /** Returns whether roles are changing. */
  #step(blockedMs: number): boolean {
    const member = this.#member;
    const system = member.engine.replica(SYSTEM_GROUP)!;
    // After a pause, read the messages that arrived meanwhile before treating any member as silent.
    if (blockedMs > 0) this.#trustsSilenceAtMs = member.nowMs() + calmMs / 2;
    if (member.nowMs() >= this.#trustsSilenceAtMs) this.#keeper?.check();
    this.#search.step();
    const leads = system.role === 'leader';
    this.#keepBackup(leads);
    this.#coordinator = leads ? (this.#coordinator ?? this.#newCoordinator()) : undefined;
    if (system.isFrozen) return false;
    return this.#coordinator?.step(blockedMs) ?? false;
  }

  #newCoordinator(): Coordinator {
    // Reread the bucket's record, which the previous coordinator may have changed.
    this.#keeper?.wake();
    const sinceMs = this.#member.nowMs();
    return new Coordinator({
      ...this.#init,
      bucket: this.#keeper,
      stop: this.#stop,
      record: () => this.#keeper?.record,
      // No uploader runs until the record has been read, so count from this coordinator's start.
      backupAgeMs: () => this.#backup?.archiver.lagMs ?? this.#member.nowMs() - sinceMs,
      report: (confirm) => this.#report(confirm),
      wake: () => this.#pacer.wake(),
    });
  }

  #keepBackup(leads: boolean): void {
    const { settings, records, member } = this.#init;
    const id = leads ? this.#keeper?.record?.archive : undefined;
    if (id === this.#backup?.id) return;
    this.#backup?.archiver.stop();
    this.#backup = undefined;
    if (id === undefined) return;
    const archive = records!.access.archive(id, settings.keys);
    const { retentionMs } = settings;
    const archiver = new Archiver({ member, archive, logger: member.logger, retentionMs });
    archiver.start();
    this.#backup = { id, archiver };
  }

  async #markBackedUp(): Promise<void> {
    const storeId = this.#keeper?.record?.storeId ?? this.storeId;
    // Leaving or stopping writes the directory's state file too, and that must not be overwritten.
    if (!this.isLeaving && !this.#stop.aborted) await this.#init.directory.mark({ storeId });
  }

  #report(confirm: number | undefined): Report {
    const { settings, mustStay, member } = this.#init;
    const { system, barriers } = member.engine;
    const confirmed = confirm === undefined ? [] : barriers.confirm(confirm);
    if (confirm !== undefined) member.wake();
    const isUrgent = member.nowMs() >= (this.#urgentAtMs ?? Infinity);
    return {
      zone: settings.zone,
      host: settings.host,
      revision: system.roles?.revision ?? 0,
      confirmed,
      isCaughtUp: this.#own.isCaughtUp,
      isFaulty: this.#own.isFaulty,
      mustStay,
      leaving: isUrgent ? 'urgent' : this.isLeaving ? 'yes' : 'no',
    };
  }

  /** Gets the coordinator's verdict, wherever it runs. */
  async #consult(request: CoordinatorRequest, isForwarded = false): Promise<Verdict> {
    const member = this.#member;
    const { engine } = member;
    const { leader, role, isFrozen } = engine.replica(SYSTEM_GROUP)!;
    if (isFrozen) throw new QuorateError('no-leader', 'the last member is sealing the backup');
    if (role === 'leader') {
      this.#coordinator ??= this.#newCoordinator();
      // This member's own `ready()` uploads the first backup. Until then, other replicas are not
      // ready.
      const isOwn = request.type === 'ask' && request.id.startsWith(`${member.id}-`);
      const isUploading = this.#firstBackup.isDue && !isOwn;
      if (isUploading && this.#init.mustStay) this.#firstBackup.uploadFor(request);
      const isTooEarly = isUploading && this.#firstBackup.barsEntry && request.type === 'apply';
      const verdict = this.#coordinator.answer(
        isTooEarly ? { ...request, joins: 'never' } : request,
      );
      return isUploading
        ? { ...verdict, pending: 'the first backup is not complete', lacksBackup: isTooEarly }
        : verdict;
    }
    if (leader === NO_MEMBER || isForwarded) throw noLeaderError(SYSTEM_GROUP, leader);
    // A member that is still joining may only be behind, and must not admit others on that basis.
    if (request.type === 'apply' && !engine.knows('release-0.4'))
      await readBarrier(member, SYSTEM_GROUP, forwardMsMax);
    if (!engine.knows('release-0.4')) return this.#unmanagedVerdict(request);
    try {
      return await callMember(member, leader, { ...request, isForwarded: true }, forwardMsMax);
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code !== 'unknown-command') throw error;
      return this.#unmanagedVerdict(request);
    }
  }

  /** The answer while the leader runs without `cluster`: every replica joins and votes. */
  #unmanagedVerdict(request: CoordinatorRequest): Verdict {
    const { clusterId, system } = this.#member.engine;
    const endpoints = system.state.members.map(({ name, address }) => ({ name, address }));
    if (request.type !== 'apply' || request.joins === 'never') return { clusterId, endpoints };
    const [name, fallback] = request.names;
    const admittedAs = endpoints.some((each) => each.name === name) ? fallback : name;
    return { clusterId, endpoints, admittedAs };
  }

  /** Polls until `obstacle` returns no reason to wait. An error from it also means waiting. */
  async #until(
    { signal, timeoutMs = Number.POSITIVE_INFINITY }: RequestOptions,
    obstacle: () => Promise<string | undefined>,
  ): Promise<void> {
    const { ports, member, settings } = this.#init;
    const notices = new Notices(ports.clock, member.logger, 2 * settings.failAfterMs);
    const sinceMs = member.nowMs();
    for (;;) {
      const reason = await obstacle().catch(messageOf);
      if (this.#stop.aborted) throw this.#stop.reason;
      if (reason === undefined) return;
      const text = `this replica is not ready: ${reason}`;
      if (signal?.aborted) throw new QuorateError('aborted', text, { cause: signal.reason });
      const waitedMs = member.nowMs() - sinceMs;
      if (waitedMs >= timeoutMs) throw new QuorateError('timeout', text);
      notices.waiting(text);
      const waitMs = Math.min(calmMs, busyMs + waitedMs / 20, timeoutMs - waitedMs);
      await sleep(ports.clock, waitMs, [this.#stop, signal]);
    }
  }

  #requestId(): string {
    return `${this.#member.id}-${this.#init.ports.random.uint32()}`;
  }
}

/**
 * Manages one member of a self-managing cluster: reports to the coordinator, becomes the
 * coordinator and keeps the backup while the member leads the system group, and takes the
 * member out of the cluster when it closes.
 */
import { whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { encodeJson } from '../../base/json-bytes.ts';
import { noLeaderError } from '../../engine/errors.ts';
import { type GroupId, SYSTEM_GROUP } from '../../engine/ids.ts';
import { readAnchor } from '../../member/backup/clock-anchor.ts';
import type { DiskFault, ManagedStatus, MemberManager } from '../../member/cluster/manager.ts';
import type { Member } from '../../member/member.ts';
import type { RequestOptions } from '../../member/requests.ts';
import { beatAfter } from '../../ports/beats.ts';
import type { Ports } from '../../ports/ports.ts';
import { sleep } from '../../ports/sleep.ts';
import { NO_MEMBER } from '../../raft/entry.ts';
import { prepareSeal, reportUnsealed } from '../backup/sealing.ts';
import {
  type Blockage,
  type CoordinatorRequest,
  decodeRequest,
  type FlushProgress,
  type FlushRequest,
  type News,
  type Report,
  type Verdict,
} from '../messages.ts';
import type { ClusterSettings } from '../options.ts';
import { busyMs, calmMs, Pacer } from '../pacer.ts';
import type { ClusterRecord, RecordRepository } from '../record/record.ts';
import { answerRelay } from '../record/record-relay.ts';
import type { ReplicaDirectory } from '../replica/directory.ts';
import type { Lifecycle } from '../replica/lifecycle.ts';
import { messageOf } from '../replica/notices.ts';
import { isLeaving, type PhaseEvent, type Stage } from '../replica/phase.ts';
import { Coordinator } from '../roles/coordinator.ts';
import { lookForProbe } from '../startup/bucket-check.ts';
import { type ClosingMember, reportIfFailed, reportNotLeft } from './closing-reports.ts';
import { depart, logLastHashes } from './departure.ts';
import { DiskWatch, type StoreSpace } from './disk-watch.ts';
import { leaderVerdict } from './leader-verdict.ts';
import { MemberBucket, type MemberOrigin } from './member-bucket.ts';
import { MemberControl } from './member-control.ts';
import { registerMetrics } from './metrics.ts';
import { Readiness } from './readiness.ts';

export interface ManagerInit extends MemberOrigin {
  readonly ports: Ports;
  readonly member: Member;
  readonly life: Lifecycle;
  readonly settings: ClusterSettings;
  readonly directory: ReplicaDirectory;
  /** Undefined without a bucket. */
  readonly records: RecordRepository | undefined;
  /**
   * The application uses the member directly (`openMember`), so this replica cannot become a
   * client.
   */
  readonly mustStay: boolean;
  /** False if the application has set `repair: false`. */
  readonly repairs: boolean;
  readonly backupKey: string | undefined;
  readonly owesSnapshot: boolean;
  mayTakeOver(): boolean;
  /** When this replica stops being new, on the monotonic clock. */
  readonly probationEndsMs: number;
  /** Called with each record that names the member's cluster. */
  onRecord(record: ClusterRecord): void;
}

/** What the cluster needs to know about the store on a member. */
export interface ManagedStore {
  isRecoverable(): boolean;
  space(): StoreSpace;
  clockOffsetMs(): number | undefined;
  /** The longest TTL of its current sessions. */
  longestSessionMs(): Promise<number>;
}

const forwardMsMax = 1_000;
/** A timer that is this late shows that the process was blocked or paused. */
const blockedMsMin = 250;

export class Manager implements MemberManager {
  readonly member: MemberControl;
  /** Undefined without a bucket. */
  readonly bucket: MemberBucket | undefined;
  readonly readiness: Readiness;
  readonly disk: DiskWatch;
  readonly #init: ManagerInit;
  readonly #pacer: Pacer;
  readonly #firstGroups: readonly GroupId[];
  #news: News = {};
  #coordinator: Coordinator | undefined;
  #store: ManagedStore | undefined;
  /** When a leaving member can no longer wait for a successor, which has been wanted since it retired. */
  #urgentAtMs = Number.POSITIVE_INFINITY;
  #trustsSilenceAtMs = 0;
  #stoppedIn: Stage | undefined;

  constructor(init: ManagerInit) {
    const { ports, records, life, settings } = init;
    const member = new MemberControl(init.member);
    this.#init = init;
    this.member = member;
    this.#pacer = new Pacer(ports.clock, member.stopped);
    this.#firstGroups = member.system.groups.map(({ id }) => id);
    this.bucket =
      records &&
      new MemberBucket({
        ...init,
        member,
        records,
        isBlocked: (id) => this.disk.isBlocked(id),
        mayTakeOver: () => init.mayTakeOver() && !this.disk.isHanging,
        isLeaving: () => this.isLeaving,
        clockOffsetMs: () => this.#store?.clockOffsetMs(),
        wake: () => this.#pacer.wake(),
        longestSessionMs: async () => {
          if (this.#store !== undefined || init.mustStay)
            return this.#store?.longestSessionMs() ?? 0;
          throw new Error('the store is not open on this member yet');
        },
        requestGrant: async (sessionTtlMs) =>
          (await this.#consult({ type: 'lease', sessionTtlMs })).grant,
      });
    this.disk = new DiskWatch({
      disk: ports.disk,
      member,
      failAfterMs: settings.failAfterMs,
      store: () => this.#store?.space(),
    });
    this.readiness = new Readiness({
      clock: ports.clock,
      member,
      life,
      bucket: this.bucket,
      failAfterMs: settings.failAfterMs,
      finish: (stage, event) => this.finish(stage, event),
      consult: (request) => this.#consult(request),
      confirmClaim: async () => this.bucket?.confirm(this.#coordinator?.view),
      requestId: () => this.#requestId(),
    });
    life.send(init.claimed === undefined ? 'member-opened' : 'claimant-opened');
    const unfollow = life.onChange(({ isRetiring }, before) => {
      if (isRetiring === before.isRetiring) return;
      this.#urgentAtMs = isRetiring ? this.#halfTimeMs : Number.POSITIVE_INFINITY;
      this.#announce();
    });
    whenFired([member.stopped], () => {
      unfollow();
      this.#stoppedIn = life.phase.stage;
      life.send('member-stopped');
    });
    init.member.manager = this;
    let removed = member.system.removed.length;
    init.member.onMembership(() => {
      this.#pacer.wake();
      this.bucket?.share.wake();
      const before = removed;
      removed = member.system.removed.length;
      if (removed !== before && this.#coordinator !== undefined) this.bucket?.keeper.wake();
    });
    registerMetrics(init.member);
    void this.#run();
  }

  get isLeaving(): boolean {
    return !this.member.stopped.aborted && isLeaving(this.#init.life.phase);
  }

  get isNeeded(): boolean {
    const { member, bucket } = this;
    if (bucket === undefined || member.stopped.aborted) return false;
    const { voters, roles } = member.partnerView(0);
    return [...voters, ...(roles?.voters ?? [])].includes(member.id);
  }

  get hasCaughtUp(): boolean {
    return this.member.own.hasCaughtUp;
  }

  get flushesClaims(): boolean {
    return this.bucket?.share.flushesClaims === true;
  }

  onStop(listener: () => void): () => void {
    return whenFired([this.member.stopped], listener);
  }

  stopped(error: QuorateError | null): void {
    this.member.stopped.fire(error ?? new QuorateError('closing', 'this member has closed'));
  }

  get servesForMs(): number {
    if (this.obstacle() !== undefined) return 0;
    return this.bucket?.share.leftMs ?? Number.POSITIVE_INFINITY;
  }

  obstacle(sessionTtlMs?: number): string | undefined {
    return this.bucket?.obstacle(sessionTtlMs);
  }

  async answer(payload: Uint8Array): Promise<Uint8Array> {
    const request = decodeRequest(payload);
    switch (request.type) {
      case 'report':
        this.#news = request;
        this.disk.notePeer(this.member.leader, request);
        this.bucket?.followKey(request.uploadKeyId);
        if (request.provesDisk) await this.#proveDisk();
        return encodeJson(this.#report(request.confirm));
      case 'position':
        return encodeJson(await this.member.own.position());
      case 'get-record':
      case 'swap-record':
        return encodeJson(await answerRelay(this.member, this.#init.records, request));
      case 'look':
        return encodeJson(await lookForProbe(this.member, this.#init.records, request));
      case 'flush':
        return encodeJson(await this.#flush(request, request.isForwarded === true));
      default:
        return encodeJson(await this.#consult(request, request.isForwarded === true));
    }
  }

  get backupProblem(): string | undefined {
    return (this.#coordinator ?? this.#news).backupProblem;
  }

  get diskFault(): DiskFault | undefined {
    const message = `the disk of ${this.#init.member.name} does not respond`;
    if (this.disk.isHanging) return { status: 'no-quorum', message };
    return (this.member.leads ? this.#coordinator : this.#news)?.diskFault;
  }

  async status(): Promise<ManagedStatus | undefined> {
    return (await this.#consult({ type: 'status' })).status;
  }

  ready(options: RequestOptions = {}): Promise<void> {
    return this.readiness.ready(options);
  }

  /** Call it once the member runs a store. */
  attach(store: ManagedStore): void {
    this.#store = store;
    this.member.keepOmitted('all');
  }

  /** Ends a stage, unless the member has stopped or moved on during its work. Returns whether it did. */
  finish(stage: Stage, event: PhaseEvent): boolean {
    const { life } = this.#init;
    if (this.member.stopped.aborted || life.phase.stage !== stage) return false;
    life.send(event);
    return true;
  }

  get #halfTimeMs(): number {
    return this.member.nowMs() + this.#init.settings.leaveTimeoutMs / 2;
  }

  /** Makes the coordinator poll the members at once. */
  #announce(): void {
    this.#consult({ type: 'ask', id: this.#requestId() }).catch((err: unknown) =>
      this.member.logger.debug(
        { err },
        'the coordinator did not respond; it will poll this member',
      ),
    );
  }

  beginClose(): void {
    const report = () => reportIfFailed(this.#closingMember, this.#stoppedIn === 'sealing');
    whenFired([this.member.stopped], report);
  }

  async leave(): Promise<void> {
    const { ports, settings, life } = this.#init;
    const { member, bucket } = this;
    const { dataDir } = this.#init.member;
    const deadlineMs = member.nowMs() + settings.leaveTimeoutMs;
    this.#urgentAtMs = Math.min(this.#urgentAtMs, this.#halfTimeMs);
    const logging = logLastHashes(member, ports.clock);
    if (logging !== undefined) {
      await logging;
      if (member.stopped.aborted) return;
    }
    life.send('leave');
    if (life.phase.stage === 'withdrawing') {
      if (!(await bucket!.settleClaim(deadlineMs, dataDir))) return;
      this.finish('withdrawing', 'claim-won');
    }
    const before = this.#init.claimed?.before;
    // The restored backup is unchanged, and groups that are not open could not be uploaded anyway.
    if (before?.state === 'sealed' && before.epoch > 0 && this.#isUntouched) {
      const lacksBackup = bucket!.firstBackup.barsEntry;
      this.finish('leaving', 'left-alone');
      return prepareSeal({ ...this.#sealInit(deadlineMs), lacksBackup }, async () => before.sealed);
    }
    if (this.#init.mustStay) member.keepOmitted('all');
    const id = this.#requestId();
    const departure = await depart({
      member,
      clock: ports.clock,
      hasBucket: bucket !== undefined,
      failAfterMs: settings.failAfterMs,
      deadlineMs,
      isLast: () => this.#coordinator?.isLast === true,
      ask: () => this.#consult({ type: 'ask', id }),
    });
    if (departure.outcome === 'last') return this.#seal(deadlineMs);
    if (departure.outcome === 'done') return;
    reportNotLeft(this.#closingMember, departure.obstacle);
  }

  get #closingMember(): ClosingMember {
    const { member, bucket } = this;
    const mustSeal = bucket !== undefined && member.isOnlyVoter;
    return { member, dataDir: this.#init.member.dataDir, mustSeal };
  }

  async #seal(deadlineMs: number): Promise<void> {
    const { ports } = this.#init;
    const { member } = this;
    const bucket = this.bucket!;
    this.finish('leaving', 'left-alone');
    member.freezeRoles();
    while (bucket.archiver === undefined || bucket.keeper.record === undefined) {
      if (member.stopped.aborted || member.nowMs() >= deadlineMs)
        return reportUnsealed(this.#sealInit(deadlineMs), "the cluster's record could not be read");
      await sleep(ports.clock, busyMs, [member.stopped]);
    }
    const { archiver } = bucket;
    await prepareSeal(this.#sealInit(deadlineMs), async (signal) => ({
      groups: await archiver.finish(signal, (deadlineMs - member.nowMs()) / 4),
      clockOffsetMs: await readAnchor(ports.disk),
    }));
  }

  #sealInit(deadlineMs: number) {
    const { records, record } = this.bucket!.keeper;
    const { dataDir } = this.#init.member;
    const own = { member: this.member, dataDir, records, record: record!, lacksBackup: false };
    return { ...this.#init, ...own, deadlineMs };
  }

  /** Whether this member is alone, and has neither opened nor deleted a group. */
  get #isUntouched(): boolean {
    const { members, groups } = this.member.system;
    if (this.member.hasOpenGroups || this.bucket!.keeper.record === undefined) return false;
    return members.length === 1 && this.#firstGroups.every((id) => groups.some((g) => g.id === id));
  }

  async #run(): Promise<void> {
    const { member } = this;
    let blockedMs = 0;
    while (!member.stopped.aborted) {
      let waitMs = Math.min(calmMs, this.bucket?.stepMsMax ?? calmMs);
      try {
        if (this.#step(blockedMs)) waitMs = Math.min(waitMs, busyMs);
      } catch (cause) {
        const text = `managing the roles failed: ${messageOf(cause)}`;
        member.logger.error(
          { err: cause },
          'stopping the member: an internal invariant was violated',
        );
        return member.stop(new QuorateError('member-failed', text, { cause }));
      }
      const steppedMs = member.nowMs();
      const isCalm = waitMs === calmMs;
      const dueMs = isCalm ? beatAfter(steppedMs, calmMs) : steppedMs + waitMs;
      await (isCalm ? this.#pacer.waitForBeat(calmMs) : this.#pacer.wait(waitMs));
      // Frequent wake-ups must not starve the application.
      const pauseMs = steppedMs + busyMs / 4 - member.nowMs();
      if (pauseMs > 0) await sleep(this.#init.ports.clock, pauseMs, [member.stopped]);
      const lateMs = member.nowMs() - dueMs;
      blockedMs = lateMs >= blockedMsMin ? lateMs : 0;
    }
  }

  /** Returns whether roles are changing. */
  #step(blockedMs: number): boolean {
    const { member, bucket } = this;
    // After a pause, read the messages that arrived meanwhile before treating any member as silent.
    if (blockedMs > 0) this.#trustsSilenceAtMs = member.nowMs() + calmMs / 2;
    if (member.nowMs() >= this.#trustsSilenceAtMs) bucket?.keeper.check();
    member.contact.step(blockedMs, this.#init.settings.failAfterMs);
    member.search.step();
    this.#coordinator = member.coordinates
      ? (this.#coordinator ?? this.#newCoordinator())
      : undefined;
    const isBusy = !member.isFrozen && this.#coordinator?.step() === true;
    const view = this.#coordinator?.view;
    bucket?.step(view);
    if (!this.#init.mustStay) this.disk.step(view, this.diskFault !== undefined);
    return isBusy;
  }

  #newCoordinator(): Coordinator {
    const { member, bucket } = this;
    // Reread the bucket's record, which the previous coordinator may have changed.
    bucket?.keeper.wake();
    const sinceMs = member.nowMs();
    return new Coordinator({
      member,
      settings: this.#init.settings,
      keeper: bucket?.keeper,
      kind: this.#init.mustStay ? 'machines' : 'store',
      // No uploader runs until the record has been read, so count from this coordinator's start.
      backupAgeMs: () => bucket?.archiver?.lagMs ?? member.nowMs() - sinceMs,
      backupFailure: () => (bucket?.archiver ?? bucket?.keeper)?.failure,
      uploadKeyId: () => bucket?.uploadKeyId,
      storeBytes: () => this.#store?.space().usedBytes,
      blockage: () => this.#blockage,
      proveDisk: () => this.#proveDisk(),
      report: (confirm) => this.#report(confirm),
      wake: () => this.#pacer.wake(),
    });
  }

  /** Only a store's member watches for a disk that hangs. */
  get #blockage(): Blockage {
    return this.#init.mustStay && this.disk.isHanging ? {} : this.disk.blockage;
  }

  async #proveDisk(): Promise<void> {
    if (!this.#init.mustStay) await this.member.own.proveDisk(this.#init.settings.failAfterMs);
  }

  #report(confirm: number | undefined): Report {
    const { settings, mustStay, repairs, probationEndsMs } = this.#init;
    const { member } = this;
    const { phase } = this.#init.life;
    const nowMs = member.nowMs();
    const { hasDiverged } = member.own;
    const keepsCopy = !repairs && (hasDiverged || this.disk.isHanging);
    return {
      ...{ zone: settings.zone, host: settings.host, process: settings.process },
      revision: member.system.roles?.revision ?? 0,
      confirmed: confirm === undefined ? [] : member.adoptedBy(confirm),
      isCaughtUp: member.own.isCaughtUp,
      isFaulty: member.own.isFaulty,
      disk: this.disk.state,
      ...this.#blockage,
      ...(hasDiverged && { hasDiverged }),
      mustStay: mustStay || keepsCopy,
      leaving: !isLeaving(phase) ? 'no' : nowMs >= this.#urgentAtMs ? 'urgent' : 'yes',
      isRetiring: phase.isRetiring,
      isNew: nowMs < probationEndsMs,
      recovers: settings.recovers && this.#store?.isRecoverable() !== false,
      rollbackWindowMs: settings.rollbackWindowMs,
      wallMs: member.wallMs(),
      keyIds: this.bucket && (this.bucket.keyIds ?? null),
      ...(this.#init.records?.access.isHealthy === false && { isBucketFailing: true }),
    };
  }

  async #flush(request: FlushRequest, isForwarded: boolean): Promise<FlushProgress> {
    const { member, bucket } = this;
    if (bucket === undefined) return { lacksBucket: true };
    const forward = async (ticket: string | undefined): Promise<FlushProgress> => {
      if (member.leader === NO_MEMBER || isForwarded)
        throw noLeaderError(SYSTEM_GROUP, member.leader);
      const forwarded = { ...request, ticket, isForwarded: true };
      return member.call<FlushProgress>(member.leader, forwarded, forwardMsMax);
    };
    return bucket.flusher.route(request, forward, bucket.keeper.records.access);
  }

  /** Gets the coordinator's verdict, wherever it runs. */
  async #consult(request: CoordinatorRequest, isForwarded = false): Promise<Verdict> {
    const { member, bucket } = this;
    const { leader } = member;
    if (member.stopped.aborted) throw member.stopped.reason;
    if (member.leads && request.type === 'lease') {
      const grant = bucket?.lease.grant(request.sessionTtlMs);
      return { clusterId: member.clusterId, endpoints: [], grant };
    }
    if (member.isFrozen)
      throw new QuorateError('no-leader', 'the last member is sealing the backup');
    if (member.coordinates) {
      this.#coordinator ??= this.#newCoordinator();
      const isOwn = request.type === 'ask' && request.id.startsWith(`${member.id}-`);
      const delay = isOwn ? undefined : bucket?.delayFor(request);
      const isBarred = delay?.barsEntry === true && request.type === 'apply';
      const verdict = this.#coordinator.answer(isBarred ? { ...request, joins: 'never' } : request);
      return delay ? { ...verdict, pending: delay.reason, lacksBackup: isBarred } : verdict;
    }
    if (leader === NO_MEMBER || member.leads || isForwarded)
      throw noLeaderError(SYSTEM_GROUP, leader);
    return leaderVerdict(member, request, forwardMsMax);
  }

  #requestId(): string {
    return `${this.member.id}-${this.#init.ports.random.uint32()}`;
  }
}

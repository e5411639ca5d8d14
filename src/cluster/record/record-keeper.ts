/**
 * Keeps a member in sync with the cluster's record in the bucket. It polls the record, publishes
 * the member's address there, takes over if the other of two voters fails, and stops the member
 * when the record names another cluster.
 */

import { QuorateError } from '../../base/errors.ts';
import { deleteArchive } from '../../member/archive/read-archive.ts';
import type { MemberId } from '../../raft/entry.ts';
import { OrphanSweep } from '../backup/orphan-sweep.ts';
import type { MemberControl } from '../member/member-control.ts';
import type { ClusterSettings } from '../options.ts';
import { Pacer, withTimeout } from '../pacer.ts';
import type { ReplicaDirectory } from '../replica/directory.ts';
import { Isolation } from '../replica/isolation.ts';
import { downAdvice, messageOf, Notices } from '../replica/notices.ts';
import {
  type ClusterRecord,
  firstRecord,
  isRunning,
  type RecordChange,
  type RecordRepository,
} from './record.ts';
import { takenOver } from './record-changes.ts';
import { isWrongBucket } from './record-guard.ts';
import { relayRoutes } from './record-relay.ts';
import { failedPartner, type PartnerView } from './takeover.ts';

export interface KeeperInit {
  readonly member: MemberControl;
  readonly records: RecordRepository;
  readonly settings: ClusterSettings;
  readonly directory: ReplicaDirectory;
  /** Undefined for an existing member that is switching to `cluster`. */
  readonly storeId: string | undefined;
  /** Whether the store's first backup is still missing. Saved in the directory for restarts. */
  lacksBackup(): boolean;
  /** False while its bucket may be a copy, through which both of two voters could take over. */
  mayTakeOver(): boolean;
  /** Whether that member responds, but cannot store anything. */
  isBlocked?(id: MemberId): boolean;
  /** The value for the record's field of this name, if this member knows it. */
  clockOffsetMs?(): number | undefined;
  /** Whether this member uploads the backup, and that can be restored, however far it lags. */
  isBackedUp(): boolean;
  /** Called with each record that names this member's cluster. */
  onRecord(record: ClusterRecord): void;
}

/**
 * Bounds how long a member keeps running after its cluster was replaced, if it can read the record.
 */
export const readEveryMs = 5_000;
const retryMs = 500;
const relayedMsMax = 2_000;
/** A smaller change of the clock offset is not worth a write. */
const driftMsMin = 1_000;
/** A rival founder's write arrives within this time, in a bucket whose conditions are not atomic. */
const foundingMs = 60_000;

export class RecordKeeper {
  readonly records: RecordRepository;
  /** Undefined until a member that is switching to `cluster` has found or created the record. */
  storeId: string | undefined;
  /** Why the latest attempt to use the record failed, if it did. */
  failure: unknown;
  readonly #init: KeeperInit;
  readonly #member: MemberControl;
  readonly #orphans: OrphanSweep;
  readonly #pacer: Pacer;
  readonly #outage: Notices;
  readonly #noQuorum: Notices;
  readonly #isolation: Isolation;
  #isStarted = false;
  /** The member through which the record is used, and since when the own bucket has failed. */
  #relay: { readonly via: MemberId; readonly sinceMs: number } | undefined;
  #partner: MemberId | undefined;
  #hadLeader = false;
  #isDeleting = false;
  /** The end of the store's first minute, until the record has been found intact after it. */
  #founding: 'unknown' | { readonly untilMs: number } | 'over' = 'unknown';

  constructor(init: KeeperInit) {
    this.#member = init.member;
    this.records = init.records;
    this.storeId = init.storeId;
    this.#init = init;
    const { clock } = init.records.access.ports;
    this.#orphans = new OrphanSweep(init);
    this.#pacer = new Pacer(clock, init.member.stopped);
    this.#outage = new Notices(clock, init.member.logger, 2 * retryMs);
    this.#isolation = new Isolation(clock);
    this.#noQuorum = new Notices(clock, init.member.logger, 3 * init.settings.failAfterMs);
  }

  /** The latest record, if it is this cluster's and the member's claim is not provisional. */
  get record(): ClusterRecord | undefined {
    const { latest } = this.records;
    return this.#isStarted && isRunning(latest, this.#member.clusterId) ? latest : undefined;
  }

  /** The store's id while the member's claim is provisional. */
  get claimedStoreId(): string | undefined {
    return this.#isStarted ? undefined : this.storeId;
  }

  /** Whether the latest attempt to use the record succeeded, directly or through another member. */
  get isWorking(): boolean {
    return this.records.access.isHealthy || this.#relay !== undefined;
  }

  /** A member that can use the bucket, if this one has been unable to for a while. */
  get betterPlaced(): MemberId | undefined {
    const relay = this.#relay;
    return relay && this.#member.nowMs() - relay.sinceMs >= relayedMsMax ? relay.via : undefined;
  }

  /** Runs until the member stops. */
  start(): void {
    this.#isStarted = true;
    this.#noteFounding(this.record);
    void this.#run();
  }

  wake(): void {
    this.#pacer.wake();
  }

  /**
   * Like {@link RecordRepository.update}, through another member if the own bucket fails.
   * @param timeoutMs for each way to the record
   */
  async update(
    change: RecordChange,
    timeoutMs = Number.POSITIVE_INFINITY,
  ): Promise<ClusterRecord | undefined> {
    const { records } = this;
    const { ownRoute } = records;
    const { stopped } = this.#member;
    const relays = relayRoutes(this.#member);
    let failure: unknown;
    for (const route of this.#relay ? [...relays, ownRoute] : [ownRoute, ...relays]) {
      try {
        const limits = { timeoutMs, parent: stopped };
        const record = await withTimeout(records.access.ports.clock, limits, (signal) =>
          records.update(change, signal, route),
        );
        const { via } = route;
        const sinceMs = this.#relay?.sinceMs ?? this.#member.nowMs();
        this.#relay = via === undefined ? undefined : { via, sinceMs };
        return record;
      } catch (error) {
        if (isWrongBucket(error) && route === ownRoute) this.#member.stop(error);
        if (stopped.aborted) throw error;
        if (route === ownRoute) failure = error;
      }
    }
    this.#relay = undefined;
    throw failure;
  }

  /**
   * Checks whether the other of two voters has failed, and warns of a lost quorum. It sends no
   * request.
   */
  check(): void {
    const member = this.#member;
    const { record } = this;
    const { settings } = this.#init;
    const before = this.#partner;
    const isNamed = record?.pair !== undefined || record?.sole !== undefined;
    this.#partner =
      isNamed && this.#init.mayTakeOver() ? failedPartner(this.#partnerView, record) : undefined;
    // Reread the record if the leader is gone: it may have just enabled two-voter takeover there.
    if (this.#partner !== before || (this.#hadLeader && !member.hasLeader)) this.wake();
    this.#hadLeader = member.hasLeader;
    this.#standIn();
    if (member.hasQuorum) return this.#noQuorum.reset();
    const advice = downAdvice(
      this.records.access.opened,
      settings.recovers ? record?.lease?.durationMs : undefined,
    );
    const isAlone = !member.system.members.some(({ id }) => id !== member.id && member.isUp(id));
    const isolation = isAlone ? this.#isolation.explain(this.records.latest) : undefined;
    this.#noQuorum.waiting(isolation ?? `the cluster has no quorum${member.obstacle}. ${advice}`);
  }

  get #partnerView(): PartnerView {
    const { settings, isBlocked } = this.#init;
    const view = this.#member.partnerView(settings.failAfterMs);
    return { ...view, hasFailed: (id) => view.hasFailed(id) || isBlocked?.(id) === true };
  }

  async #run(): Promise<void> {
    const member = this.#member;
    const { stopped } = member;
    while (!stopped.aborted) {
      let waitMs = retryMs;
      try {
        await this.#synchronize();
        if (this.#relay !== undefined) await this.#retryOwnBucket();
        this.#outage.reset();
        this.failure = undefined;
        if (!stopped.aborted && member.hasQuorum && this.record !== undefined) waitMs = readEveryMs;
      } catch (error) {
        this.failure = error;
        if (!stopped.aborted)
          this.#outage.waiting(`cannot use the cluster's record: ${messageOf(error)}`);
      }
      const leftMs =
        typeof this.#founding === 'object' ? this.#founding.untilMs - member.nowMs() : 0;
      await this.#pacer.wait(leftMs > 0 ? Math.min(waitMs, leftMs) : waitMs);
    }
  }

  /** Call it with a record of this cluster that has just been read. */
  #noteFounding(record: ClusterRecord | undefined): void {
    if (record === undefined || this.#founding === 'over') return;
    const nowMs = this.#member.nowMs();
    if (this.#founding === 'unknown') {
      // The founder's clock may be ahead of this one.
      const ageMs = Math.max(0, this.#member.wallMs() - (record.foundedAtMs ?? -Infinity));
      this.#founding = { untilMs: nowMs + foundingMs - ageMs };
    }
    if (nowMs >= this.#founding.untilMs) this.#founding = 'over';
  }

  async #retryOwnBucket(): Promise<void> {
    await this.records.read(this.#member.stopped);
    this.#relay = undefined;
  }

  async #synchronize(): Promise<void> {
    const member = this.#member;
    const { stopped, clusterId, id: by } = member;
    const evicted = this.#partner;
    if (evicted !== undefined) {
      await this.update((found) => takenOver(found, clusterId, { by, evicted }));
    }
    if (stopped.aborted) return;
    this.#standIn();
    const record = await this.update((found) => {
      const maintained = this.#maintained(found);
      return this.#withClockOffset(maintained ?? found) ?? maintained;
    });
    if (stopped.aborted || record === undefined) return;
    if (!isRunning(record, clusterId)) return this.#yieldTo(record);
    this.#noteFounding(record);
    this.#init.onRecord(record);
    this.#standIn();
    void this.#deleteExpired(record);
    if (this.#init.isBackedUp()) void this.#orphans.run(record);
    if (this.storeId === record.storeId) return;
    const { directory, lacksBackup } = this.#init;
    await directory.mark({ storeId: record.storeId, lacksBackup: lacksBackup() });
    this.storeId = record.storeId;
  }

  /** The record with this member's address and without removed members; undefined if it is current. */
  #maintained(found: ClusterRecord | undefined): ClusterRecord | undefined {
    const member = this.#member;
    if (member.stopped.aborted) return undefined;
    // Recreate a missing record only with a leader. Without one, this member's cluster may be
    // obsolete.
    const record = found ?? (member.hasLeader ? this.#newRecord() : undefined);
    if (!isRunning(record, member.clusterId)) return undefined;
    const { removed } = member.system;
    const own = member.entry;
    const isOwn = ({ id }: { readonly id: MemberId }) => id === own.id;
    const isListed = record.members.find(isOwn)?.address === own.address;
    const kept = record.members.filter(({ id }) => !removed.includes(id));
    const isCurrent = kept.length === record.members.length && record.isUpgraded === true;
    if (isListed && isCurrent) return undefined;
    if (removed.includes(own.id)) return undefined;
    return { ...record, isUpgraded: true, members: [...kept.filter((each) => !isOwn(each)), own] };
  }

  /** The record with the leader's clock offset; undefined if it is current. */
  #withClockOffset(record: ClusterRecord | undefined): ClusterRecord | undefined {
    const { leads, stopped, clusterId } = this.#member;
    const clockOffsetMs = leads && !stopped.aborted ? this.#init.clockOffsetMs?.() : undefined;
    if (clockOffsetMs === undefined || !isRunning(record, clusterId)) return undefined;
    const driftMs = Math.abs(clockOffsetMs - (record.clockOffsetMs ?? Number.POSITIVE_INFINITY));
    return driftMs < driftMsMin ? undefined : { ...record, clockOffsetMs };
  }

  /**
   * Builds a replacement for a missing record. If this process has seen the old one, it reuses the
   * ids, so that other replicas do not suspect a restore. Otherwise the old record may be in
   * another bucket, so the store gets a new id: with the same id, each of two voters could take
   * over through its own bucket.
   */
  #newRecord(): ClusterRecord {
    const { access } = this.records;
    const first = firstRecord(access.randomId(), this.#member.clusterId, access.randomId());
    const { storeId, epoch, restores, recoveries, loss } = this.record ?? first;
    const old = this.record;
    const replacedMs = Math.floor(access.ports.clock.wallMs());
    const formerArchives = old
      ? [...old.formerArchives, { id: old.archive, restores, replacedMs }]
      : [];
    return { ...first, storeId, epoch, restores, recoveries, loss, formerArchives };
  }

  #standIn(): void {
    const member = this.#member;
    const takeover = this.record?.takeover;
    if (takeover?.by !== member.id || !member.standInFor(takeover.evicted)) return;
    const name = member.system.members.find(({ id }) => id === takeover.evicted)?.name;
    const fields = { name, epoch: this.record?.epoch };
    member.logger.warn(fields, 'the other voter has failed; this member continues alone');
  }

  #yieldTo(record: ClusterRecord): void {
    const { location } = this.records.access.opened;
    if (record.storeId === this.storeId) {
      const text = `the cluster of this member has been replaced in epoch ${record.epoch}`;
      return this.#member.stop(new QuorateError('removed-member', text));
    }
    if (typeof this.#founding === 'object') {
      const text = `another store has taken the bucket ${location} within a minute of this one's founding, so this replica has stopped. Its data was kept. Check that the bucket's conditional writes are atomic, and that each store has its own prefix. To join the other store, use an empty directory`;
      const details = { setting: 'cluster.bucket' };
      return this.#member.stop(new QuorateError('wrong-cluster', text, { details }));
    }
    const error = foreignRecordError(location);
    // A member that has been serving only logs the error: running without a backup beats stopping.
    if (this.storeId !== undefined) throw error;
    this.#member.stop(error);
  }

  /** Deletes one backup that a restore has replaced, once its retention period is over. */
  async #deleteExpired({ formerArchives, recovery }: ClusterRecord): Promise<void> {
    const { settings } = this.#init;
    const { access } = this.records;
    const { stopped, clusterId, logger } = this.#member;
    // Until this epoch has a backup, only the source of its restore is needed.
    const isSpare = (id: string) => this.#member.leads && (recovery?.archive ?? id) !== id;
    const expired = formerArchives.find(
      ({ id, replacedMs }) =>
        access.ports.clock.wallMs() - replacedMs > settings.retentionMs &&
        (isSpare(id) || this.#init.isBackedUp()),
    );
    if (expired === undefined || this.#isDeleting) return;
    this.#isDeleting = true;
    try {
      await deleteArchive(access.archive(expired.id, settings.keys), { signal: stopped });
      await this.update((record) => {
        if (!isRunning(record, clusterId)) return undefined;
        const kept = record.formerArchives.filter(({ id }) => id !== expired.id);
        return { ...record, formerArchives: kept };
      });
      this.wake();
    } catch (err) {
      if (!stopped.aborted) logger.warn({ err }, 'could not delete an expired backup; retrying');
    } finally {
      this.#isDeleting = false;
    }
  }
}

export function foreignRecordError(location: string): QuorateError {
  const text = `the data directory belongs to a different cluster than the bucket ${location}: correct one of them, or use an empty directory to join the bucket's cluster`;
  return new QuorateError('wrong-cluster', text);
}

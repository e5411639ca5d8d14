/**
 * Keeps a member in sync with the cluster's record in the bucket. It polls the record, publishes
 * the member's address there, takes over if the other of two voters fails, and stops the member
 * when the record names another cluster.
 */
import type { CancelSignal } from '../base/cancel-signal.ts';
import { QuorateError } from '../base/errors.ts';
import { SYSTEM_GROUP } from '../engine/ids.ts';
import { deleteArchive } from '../member/archive/read-archive.ts';
import type { Member } from '../member/member.ts';
import type { MemberId } from '../raft/entry.ts';
import type { ReplicaDirectory } from './directory.ts';
import { messageOf, Notices, restoreAdvice } from './notices.ts';
import type { ClusterSettings } from './options.ts';
import { areGroupsDown } from './own-state.ts';
import { Pacer } from './pacer.ts';
import { type ClusterRecord, firstRecord, type RecordRepository } from './record.ts';
import { claimTakeover, failedPartner, isRunning, type PairHost } from './takeover.ts';

export interface KeeperInit extends PairHost {
  readonly settings: ClusterSettings;
  readonly directory: ReplicaDirectory;
  /** Undefined for an existing member that is switching to `cluster`. */
  readonly storeId: string | undefined;
  /** Whether the store's first backup is still missing. Saved in the directory for restarts. */
  lacksBackup(): boolean;
  /** Whether this member uploads the backup, and the backup is up to date. */
  isBackedUp(): boolean;
  /** Called with each record that names this member's cluster. */
  onRecord(record: ClusterRecord): void;
}

/**
 * Bounds how long a member keeps running after its cluster was replaced, if it can read the record.
 */
export const readEveryMs = 5_000;
const retryMs = 500;

export class RecordKeeper implements PairHost {
  readonly member: Member;
  readonly records: RecordRepository;
  readonly clusterId: number;
  readonly stop: CancelSignal;
  /** Undefined until a member that is switching to `cluster` has found or created the record. */
  storeId: string | undefined;
  readonly #init: KeeperInit;
  readonly #pacer: Pacer;
  readonly #outage: Notices;
  readonly #noQuorum: Notices;
  #partner: MemberId | undefined;
  #hadLeader = false;
  #isDeleting = false;

  constructor(init: KeeperInit) {
    this.member = init.member;
    this.records = init.records;
    this.clusterId = init.clusterId;
    this.stop = init.stop;
    this.storeId = init.storeId;
    this.#init = init;
    const { clock } = init.records.access.ports;
    this.#pacer = new Pacer(clock, init.stop);
    this.#outage = new Notices(clock, init.member.logger, 2 * retryMs);
    this.#noQuorum = new Notices(clock, init.member.logger, 3 * init.settings.failAfterMs);
  }

  /** The latest record, if it is this cluster's. */
  get record(): ClusterRecord | undefined {
    const { latest } = this.records;
    return isRunning(latest, this.clusterId) ? latest : undefined;
  }

  wake(): void {
    this.#pacer.wake();
  }

  /**
   * Checks whether the other of two voters has failed, and warns of a lost quorum. It sends no
   * request.
   */
  check(): void {
    const { member, record } = this;
    const before = this.#partner;
    this.#partner = record && failedPartner(member, record, this.#init.settings.failAfterMs);
    // Reread the record if the leader is gone: it may have just enabled two-voter takeover there.
    if (this.#partner !== before || (this.#hadLeader && !this.#hasLeader)) this.wake();
    this.#hadLeader = this.#hasLeader;
    this.#standIn();
    if (this.#hasLeader && !areGroupsDown(member)) return this.#noQuorum.reset();
    const advice = restoreAdvice(this.records.access.opened.location);
    this.#noQuorum.waiting(`the cluster has no quorum${member.engine.obstacle}. ${advice}`);
  }

  /** Runs until the member stops. */
  async run(): Promise<void> {
    while (!this.stop.aborted) {
      let waitMs = retryMs;
      try {
        await this.#synchronize();
        this.#outage.reset();
        if (!this.stop.aborted && this.#hasLeader && this.record !== undefined)
          waitMs = readEveryMs;
      } catch (error) {
        if (!this.stop.aborted)
          this.#outage.waiting(`cannot use the cluster's record: ${messageOf(error)}`);
      }
      await this.#pacer.wait(waitMs);
    }
  }

  /** A standby never campaigns, so it goes on naming a leader that is gone. */
  get #hasLeader(): boolean {
    const { engine, id: self } = this.member;
    const { leader } = engine.replica(SYSTEM_GROUP)!;
    return leader === self || engine.peers.isUp(leader);
  }

  async #synchronize(): Promise<void> {
    if (this.#partner !== undefined) await claimTakeover(this, this.#partner);
    if (this.stop.aborted) return;
    this.#standIn();
    const record = await this.records.update((found) => this.#maintained(found), this.stop);
    if (this.stop.aborted || record === undefined) return;
    if (!isRunning(record, this.clusterId)) return this.#yieldTo(record);
    this.#init.onRecord(record);
    this.#standIn();
    void this.#deleteExpired(record);
    if (this.storeId === record.storeId) return;
    const { directory, lacksBackup } = this.#init;
    await directory.mark({ storeId: record.storeId, lacksBackup: lacksBackup() });
    this.storeId = record.storeId;
  }

  /** The record with this member's address and without removed members; undefined if it is current. */
  #maintained(found: ClusterRecord | undefined): ClusterRecord | undefined {
    if (this.stop.aborted) return undefined;
    const { member, clusterId } = this;
    // Recreate a missing record only with a leader. Without one, this member's cluster may be
    // obsolete.
    const record = found ?? (this.#hasLeader ? this.#newRecord() : undefined);
    if (!isRunning(record, clusterId)) return undefined;
    const { removed } = member.engine.system.state;
    const own = { id: member.id, name: member.name, address: member.advertise };
    const isOwn = ({ id }: { readonly id: MemberId }) => id === own.id;
    const isListed = record.members.find(isOwn)?.address === own.address;
    const kept = record.members.filter(({ id }) => !removed.includes(id));
    if (isListed && kept.length === record.members.length) return undefined;
    if (removed.includes(own.id)) return undefined;
    return { ...record, members: [...kept.filter((each) => !isOwn(each)), own] };
  }

  /**
   * Builds a replacement for a missing record. If this process has seen the old one, it reuses the
   * ids, so that other replicas do not suspect a restore. Otherwise the old record may be in
   * another bucket, so the store gets a new id: with the same id, each of two voters could take
   * over through its own bucket.
   */
  #newRecord(): ClusterRecord {
    const { access } = this.records;
    const first = firstRecord(access.randomId(), this.clusterId, access.randomId());
    const { storeId, epoch, restores } = this.record ?? first;
    return { ...first, storeId, epoch, restores };
  }

  #standIn(): void {
    const { member } = this;
    const takeover = this.record?.takeover;
    const { standIn } = member.engine.messages;
    if (takeover?.by !== member.id || standIn.replaces(takeover.evicted)) return;
    standIn.evict(takeover.evicted);
    member.wake();
    const name = member.engine.system.member(takeover.evicted)?.name;
    const fields = { name, epoch: this.record?.epoch };
    member.logger.warn(fields, 'the other voter has failed; this member continues alone');
  }

  #yieldTo(record: ClusterRecord): void {
    const { location } = this.records.access.opened;
    if (record.storeId === this.storeId) {
      const text = `the cluster of this member has been replaced in epoch ${record.epoch}`;
      return this.member.stop(new QuorateError('removed-member', text));
    }
    const error = foreignRecordError(location);
    // A member that has been serving only logs the error: running without a backup beats stopping.
    if (this.storeId !== undefined) throw error;
    this.member.stop(error);
  }

  /** Deletes one backup that a restore has replaced, once its retention period is over. */
  async #deleteExpired({ formerArchives }: ClusterRecord): Promise<void> {
    const { settings } = this.#init;
    const { member, records, stop } = this;
    const expired = formerArchives.find(
      ({ replacedMs }) => member.wallMs() - replacedMs > settings.retentionMs,
    );
    if (expired === undefined || this.#isDeleting || !this.#init.isBackedUp()) return;
    this.#isDeleting = true;
    try {
      await deleteArchive(records.access.archive(expired.id, settings.keys), { signal: stop });
      await records.update((record) => {
        if (!isRunning(record, this.clusterId)) return undefined;
        const kept = record.formerArchives.filter(({ id }) => id !== expired.id);
        return { ...record, formerArchives: kept };
      }, stop);
    } catch (err) {
      if (!stop.aborted)
        member.logger.warn({ err }, 'could not delete an expired backup; retrying');
    } finally {
      this.#isDeleting = false;
    }
  }
}

export function foreignRecordError(location: string): QuorateError {
  const text = `the data directory belongs to a different cluster than the bucket ${location}: correct one of them, or use an empty directory to join the bucket's cluster`;
  return new QuorateError('wrong-cluster', text);
}

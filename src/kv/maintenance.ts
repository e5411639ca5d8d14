/** The calls for operators: status, alarms, hashes, snapshots, and moving the leader. */

import { ByteReader, ByteWriter } from '../base/binary.ts';
import { QuorateError } from '../base/errors.ts';
import { clusterVersion } from '../base/etcd-version.ts';
import type { Member } from '../member/member.ts';
import type { HashKv } from '../mvcc/hash-kv.ts';
import type { Clock } from '../ports/clock.ts';
import type { Crypto } from '../ports/crypto.ts';
import { nextSlice, sleep } from '../ports/sleep.ts';
import type {
  Alarm,
  AlarmRequest,
  AlarmType,
  CallOptions,
  HashKvResponse,
  KvMaintenance,
  KvStatus,
  SnapshotStream,
} from './api.ts';
import { streamSnapshot } from './bbolt/snapshot-stream.ts';
import type { ClusterService } from './cluster-service.ts';
import type { Housekeeping } from './housekeeping.ts';
import type { Logins } from './logins.ts';
import type { KvMachine } from './machine.ts';
import { leaderRequestKinds, type Proposer } from './proposer.ts';

const HASHED_RECORDS_A_STEP = 1000;
const HASHES_MAX = 100;

export class Maintenance implements KvMaintenance {
  readonly #member: Member;
  readonly #proposer: Proposer;
  readonly #machine: KvMachine;
  readonly #logins: Logins;
  readonly #cluster: ClusterService;
  readonly #housekeeping: Housekeeping;
  readonly #clock: Clock;
  readonly #crypto: Crypto;
  /**
   * Recent hashes by revision, most recently computed last. They can still be served after the
   * revision is compacted, when they can no longer be computed.
   */
  readonly #hashes = new Map<number, HashKv>();

  constructor(init: {
    readonly member: Member;
    readonly proposer: Proposer;
    readonly machine: KvMachine;
    readonly logins: Logins;
    readonly cluster: ClusterService;
    readonly housekeeping: Housekeeping;
    readonly clock: Clock;
    readonly crypto: Crypto;
  }) {
    this.#member = init.member;
    this.#proposer = init.proposer;
    this.#machine = init.machine;
    this.#logins = init.logins;
    this.#cluster = init.cluster;
    this.#housekeeping = init.housekeeping;
    this.#clock = init.clock;
    this.#crypto = init.crypto;
    init.proposer.onLeaderCall(leaderRequestKinds.moveLeader, async (payload) => {
      const reader = new ByteReader(payload.subarray(1));
      await this.#handOver(reader.number(), {});
      return new Uint8Array();
    });
  }

  async status(options: CallOptions = {}): Promise<KvStatus> {
    this.#logins.checkUser(options.caller);
    const { leader, term, commit, applied } = this.#proposer.group.status();
    const { fileBytes, usedBytes } = this.#machine.model.size();
    const { alarms } = this.#machine.model;
    const errors: ('no-leader' | AlarmType)[] = leader === 0 ? ['no-leader'] : [];
    for (const { alarm } of alarms) errors.push(alarm);
    return {
      dbSizeBytes: Math.max(fileBytes, usedBytes),
      dbSizeInUseBytes: usedBytes,
      dbSizeQuotaBytes: this.#housekeeping.quotaBytes,
      leader: this.#cluster.idOf(leader),
      raftIndex: commit,
      raftTerm: term,
      raftAppliedIndex: applied,
      isLearner: this.#cluster.isLearner,
      members: this.#cluster.memberStates(),
      errors,
      alarms,
      quarantines: this.#cluster.quarantines,
    };
  }

  async alarm(request: AlarmRequest, options: CallOptions = {}): Promise<readonly Alarm[]> {
    const { action, alarm, memberId } = request;
    if (action === 'get') {
      await this.#proposer.readIndex(options);
      this.#logins.checkUser(options.caller);
      return this.#machine.model.alarms.filter(
        (raised) => alarm === undefined || raised.alarm === alarm,
      );
    }
    if (action === 'activate') {
      if (alarm === undefined) {
        this.#logins.checkAdmin(options.caller);
        return [];
      }
      // Member id 0 is accepted although no such member exists. Clients rely on etcd doing so.
      const raised = { memberId, alarm };
      await this.#logins.propose({ type: 'alarm', action, ...raised }, options);
      return [raised];
    }
    await this.#proposer.readIndex(options);
    const meant = this.#machine.model.alarms.filter(
      (raised) =>
        (memberId === 0n || raised.memberId === memberId) &&
        (alarm === undefined || raised.alarm === alarm),
    );
    if (meant.length === 0) this.#logins.checkAdmin(options.caller);
    for (const raised of meant) {
      await this.#logins.propose({ type: 'alarm', action, ...raised }, options);
    }
    return meant;
  }

  async defragment(options: CallOptions = {}): Promise<void> {
    this.#logins.checkAdmin(options.caller);
    await this.#housekeeping.defragment();
  }

  async hash(options: CallOptions = {}): Promise<number> {
    this.#logins.checkAdmin(options.caller);
    // Never 0, because the JSON gateway omits zero values.
    return this.#machine.model.hash % 2 ** 32 || 1;
  }

  async hashKv(revision: number, options: CallOptions = {}): Promise<HashKvResponse> {
    await this.#untilComplete(options);
    this.#logins.checkAdmin(options.caller);
    const { model } = this.#machine;
    const known = revision > 0 && revision <= model.compactRevision && this.#hashes.get(revision);
    if (known) return known;
    const hashing = model.hashKv(revision);
    for (;;) {
      const hash: HashKv | undefined = hashing.step(HASHED_RECORDS_A_STEP);
      if (hash !== undefined) return this.#remember(hash);
      if (options.signal?.aborted === true) {
        hashing.close();
        throw new QuorateError('request-canceled', 'the request was aborted by the caller');
      }
      await sleep(this.#clock, 0);
    }
  }

  /** Waits until no snapshot is being installed. */
  async #untilComplete(options: CallOptions): Promise<void> {
    while (!this.#machine.isComplete) await this.#proposer.untilComplete(options);
  }

  #remember(hash: HashKv): HashKv {
    this.#hashes.delete(hash.hashRevision);
    this.#hashes.set(hash.hashRevision, hash);
    for (const oldest of this.#hashes.keys()) {
      if (this.#hashes.size <= HASHES_MAX) break;
      this.#hashes.delete(oldest);
    }
    return hash;
  }

  async snapshot(options: CallOptions = {}): Promise<SnapshotStream> {
    await this.#untilComplete(options);
    this.#logins.checkAdmin(options.caller);
    while (this.#machine.saveSome()) await nextSlice(this.#clock);
    await this.#untilComplete(options);
    const { model, rules, appliedIndex } = this.#machine;
    const { term } = this.#proposer.leadership;
    const { compacting, alarms } = model;
    const fields = { appliedIndex, term, compacting, alarms, rules };
    const tools = { clock: this.#clock, crypto: this.#crypto, signal: options.signal };
    this.#machine.store.records.save();
    return streamSnapshot(model.snapshot(), fields, tools);
  }

  async moveLeader(
    target: bigint,
    options: CallOptions & { readonly passOn?: boolean | undefined } = {},
  ): Promise<void> {
    this.#logins.checkAdmin(options.caller);
    const { isLeader } = this.#proposer.leadership;
    if (!isLeader && options.passOn !== true)
      throw new QuorateError('not-leader', 'this member is not the leader');
    const info = this.#member.members().find(({ id }) => this.#cluster.idOf(id) === target);
    if (info === undefined || info.awaitsPromotion) {
      throw new QuorateError('bad-leader-transferee', 'the target member cannot become leader');
    }
    if (isLeader) return this.#handOver(info.id, options);
    const request = new ByteWriter(16).byte(leaderRequestKinds.moveLeader).number(info.id).finish();
    try {
      await this.#proposer.callLeader(request, options);
    } catch (error) {
      // The old leader may step down before it responds. Succeed if the target is now the leader.
      if (this.#proposer.leadership.leader !== info.id) throw error;
    }
  }

  /** Transfers leadership. Runs on the leader. */
  async #handOver(target: number, options: CallOptions): Promise<void> {
    if (target === this.#member.id) return;
    // A member that has just joined or been promoted may not be a voter yet.
    await this.#cluster.votes(target, options);
    const timeoutMs = this.#proposer.requestTimeoutMs;
    await this.#proposer.group.transferLeadership(target, { timeoutMs });
  }

  async downgrade(
    { action, version }: { readonly action: string; readonly version: string },
    options: CallOptions = {},
  ): Promise<string> {
    this.#logins.checkAdmin(options.caller);
    if (action === 'cancel') return clusterVersion;
    const found = /^(\d+)\.(\d+)(\.\d+)?$/.exec(version);
    if (found === null) {
      throw new QuorateError(
        'wrong-downgrade-version-format',
        'the version must have the form MAJOR.MINOR',
      );
    }
    // There is only one storage format, so a downgrade has nothing to convert.
    if (found[1] !== '3' || found[2] !== '5') {
      throw new QuorateError(
        'invalid-downgrade-version',
        'the downgrade target must be the previous minor version',
      );
    }
    if (action === 'enable') throw new QuorateError('not-capable', 'downgrades are not supported');
    return clusterVersion;
  }
}

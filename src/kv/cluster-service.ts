/**
 * Cluster membership as etcd's API presents it. The system group (the Raft group for cluster
 * metadata) decides who is a member; this service adds 64-bit ids and URLs. A member added with
 * `memberAdd` does not count for any quorum until it has started and caught up, so adding one never
 * endangers the cluster.
 */

import { ByteReader, ByteWriter } from '../base/binary.ts';
import { QuorateError } from '../base/errors.ts';
import { hasCode } from '../base/has-code.ts';
import { SYSTEM_GROUP } from '../engine/ids.ts';
import { memberIdFor } from '../member/cluster/member-ids.ts';
import type { MemberInfo } from '../member/cluster/member-info.ts';
import { untilMembership } from '../member/cluster/until-membership.ts';
import type { Member } from '../member/member.ts';
import type { Clock } from '../ports/clock.ts';
import type { Logger } from '../ports/logger.ts';
import type { Random } from '../ports/random.ts';
import { sleep } from '../ports/sleep.ts';
import type { CallOptions, ClusterMember, KvCluster, MemberAdded, MemberState } from './api.ts';
import type { ClusterCommand, ClusterRow } from './cluster-table.ts';
import type { Logins } from './logins.ts';
import type { KvMachine } from './machine.ts';
import { addressIn, checkUrls, sameUrls } from './member-urls.ts';
import { leaderRequestKinds, type Proposer } from './proposer.ts';
import { StrictChanges } from './strict-changes.ts';

const PUBLISH_AGAIN_MS = 500;
/** The fraction of the leader's log that a learner needs to be promoted, as in etcd. */
const IN_SYNC = 0.9;

export class ClusterService implements KvCluster {
  readonly clusterId: bigint;
  readonly #member: Member;
  /** This member's internal id, cached so that it is still available after the member closes. */
  readonly #self: number;
  readonly #proposer: Proposer;
  readonly #machine: KvMachine;
  readonly #logins: Logins;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #logger: Logger;
  #clientUrls: readonly string[];
  readonly #peerUrls: readonly string[] | undefined;
  readonly #learnersMax: number;
  readonly #strict: StrictChanges | undefined;
  readonly #isServer: boolean;
  #isLearner = false;
  readonly #stop: () => void;
  #publishing: Promise<void> | undefined;
  #closed = false;

  constructor(init: {
    readonly member: Member;
    readonly proposer: Proposer;
    readonly machine: KvMachine;
    readonly logins: Logins;
    readonly clock: Clock;
    readonly random: Random;
    readonly logger: Logger;
    readonly clientUrls: readonly string[];
    readonly peerUrls: readonly string[] | undefined;
    /** The maximum number of learners. */
    readonly learnersMax: number;
    /**
     * A server's `--strict-reconfig-check`. Undefined for an embedded member, which checks removals
     * itself.
     */
    readonly strict: boolean | undefined;
  }) {
    this.#member = init.member;
    this.#self = init.member.id;
    this.#proposer = init.proposer;
    this.#machine = init.machine;
    this.#logins = init.logins;
    this.#clock = init.clock;
    this.#random = init.random;
    this.#logger = init.logger;
    this.#clientUrls = init.clientUrls;
    this.#peerUrls = init.peerUrls;
    this.#learnersMax = init.learnersMax;
    this.#isServer = init.strict !== undefined;
    if (init.strict) {
      const { clock, member } = init;
      this.#strict = new StrictChanges({
        self: member.id,
        nowMs: () => clock.monotonicMs(),
        peers: () => member.engine.peers.status(),
      });
    }
    init.proposer.onLeaderCall(leaderRequestKinds.isInSync, (payload) => this.#isInSync(payload));
    this.clusterId = memberIdFor(0n, init.member.engine.system.state.clusterId);
    // Every request reads whether this member is a learner, so cache that until the membership
    // changes.
    const check = (): void => {
      this.#isLearner = this.#info(this.#self)?.awaitsPromotion === true;
    };
    this.#stop = init.member.onMembership(check);
    check();
    void this.#publish();
  }

  close(): void {
    this.#closed = true;
    this.#stop();
  }

  get memberId(): bigint {
    return this.idOf(this.#self);
  }

  /** The 64-bit id of a member; 0n for member 0, which means none. */
  idOf(member: number): bigint {
    if (member === 0) return 0n;
    return this.#rowOf(member)?.id ?? memberIdFor(this.clusterId, member);
  }

  /**
   * A member's row in the cluster table. Until it publishes its URLs, that is the row from
   * `memberAdd`.
   */
  #rowOf(member: number): ClusterRow | undefined {
    const known = this.#machine.cluster.ofMember(member);
    if (known !== undefined) return known;
    // Skip the address lookup while closing: a removed member still asks for its id, but has no
    // row.
    const address = this.#member.isClosing ? undefined : this.#info(member)?.address;
    const announced = this.#machine.cluster.rows.filter((row) => row.member === 0);
    return announced.find(({ peerUrls }) => peerUrls.some((url) => addressIn(url) === address));
  }

  /** Resolves once the URLs are replicated, or the service closes. */
  setClientUrls(urls: readonly string[]): Promise<void> {
    this.#clientUrls = urls;
    return this.#publish();
  }

  /** Names the groups whose replica on this member has diverged. */
  get quarantines(): readonly string[] {
    return this.#member.isClosing ? [] : this.#member.engine.quarantines;
  }

  /** Whether this member is a learner awaiting promotion. */
  get isLearner(): boolean {
    return this.#isLearner;
  }

  /**
   * Resolves once this member appears in its own copy of the membership; a joining member must
   * first catch up that far. Throws `request-timed-out`, `request-canceled`.
   */
  async known(options: CallOptions): Promise<void> {
    await this.#until(() => this.#info(this.#self) !== undefined, options);
  }

  async memberList(
    options: CallOptions & { readonly linearizable?: boolean | undefined } = {},
  ): Promise<readonly ClusterMember[]> {
    if (options.linearizable === true) await this.#proposer.readIndex(options);
    this.#logins.checkUser(options.caller);
    return this.#members();
  }

  memberStates(): readonly MemberState[] {
    return this.#infos().map(({ id, role }) => ({
      id: this.idOf(id),
      reachable: id === this.#self || this.#member.engine.peers.isUp(id),
      voter: role === 'voter',
    }));
  }

  async memberAdd(
    { peerUrls, isLearner }: { readonly peerUrls: readonly string[]; readonly isLearner: boolean },
    options: CallOptions = {},
  ): Promise<MemberAdded> {
    await this.#admin(options);
    checkUrls(peerUrls);
    const members = this.#members();
    if (members.some((member) => member.peerUrls.some((url) => peerUrls.includes(url)))) {
      throw new QuorateError('peer-urls-exist', 'another member has one of these URLs');
    }
    const learners = members.filter((member) => member.isLearner).length;
    if (isLearner && learners >= this.#learnersMax) {
      throw new QuorateError(
        'too-many-learners',
        `the cluster allows at most ${this.#learnersMax} learners at a time`,
      );
    }
    this.#strict?.checkAdding(this.#voters());
    await this.#announce(isLearner ? peerUrls : [], options);
    const id = (BigInt(this.#random.uint32()) << 32n) | BigInt(this.#random.uint32()) | 1n;
    await this.#change({ type: 'add', id, peerUrls, isLearner }, options);
    const member = { id, name: '', peerUrls, clientUrls: [], isLearner };
    return { member, members: this.#members() };
  }

  async memberRemove(
    id: bigint,
    options: CallOptions & { readonly force?: boolean } = {},
  ): Promise<readonly ClusterMember[]> {
    await this.#admin(options);
    const info = this.#known(id);
    if (info !== undefined && options.force !== true)
      this.#strict?.checkRemoving(this.#voters(), info.id);
    const force = options.force === true || this.#isServer;
    if (info === undefined) await this.#retract(id, options);
    else
      await this.#system(
        (waiting) => this.#member.removeMember(info.id, { ...waiting, force }),
        options,
      );
    // Together, because a member that has removed itself is about to stop.
    await Promise.all([
      this.#isServer && this.#endSpaceAlarm(id, options),
      this.#removeRow(id, info !== undefined, options),
    ]);
    return this.#members();
  }

  async #removeRow(id: bigint, hadJoined: boolean, options: CallOptions): Promise<void> {
    if (this.#machine.cluster.row(id) === undefined) return;
    await this.#change({ type: 'remove', id }, options).catch((error: unknown) => {
      // An embedded store's leader also deletes the rows of removed members.
      const wasDeleted = hadJoined && hasCode(error, 'member-not-found');
      if (!wasDeleted) throw error;
    });
  }

  /** Only its own member clears an alarm. If space is still short, another raises it again. */
  async #endSpaceAlarm(memberId: bigint, options: CallOptions): Promise<void> {
    const raised = this.#machine.model.alarms.find(
      (each) => each.memberId === memberId && each.alarm === 'no-space',
    );
    if (raised === undefined) return;
    await this.#logins.propose({ type: 'alarm', action: 'deactivate', ...raised }, options);
  }

  async memberUpdate(
    { id, peerUrls }: { readonly id: bigint; readonly peerUrls: readonly string[] },
    options: CallOptions = {},
  ): Promise<readonly ClusterMember[]> {
    await this.#admin(options);
    checkUrls(peerUrls);
    const info = this.#known(id);
    const others = this.#members().filter((member) => member.id !== id);
    if (others.some((member) => member.peerUrls.some((url) => peerUrls.includes(url)))) {
      throw new QuorateError('peer-urls-exist', 'another member has one of these URLs');
    }
    if (info !== undefined) await this.#publishRow(info);
    else {
      await this.#retract(id, options);
      if (this.#machine.cluster.row(id)?.isLearner) await this.#announce(peerUrls, options);
    }
    await this.#change({ type: 'update', id, peerUrls }, options);
    const address = addressIn(peerUrls[0]!);
    if (info !== undefined && address !== info.address) {
      const { id: member } = info;
      await this.#system((how) => this.#member.setMemberAddress(member, address, how), options);
    }
    return this.#members();
  }

  async memberPromote(id: bigint, options: CallOptions = {}): Promise<readonly ClusterMember[]> {
    await this.#admin(options);
    const info = this.#known(id);
    const row = this.#machine.cluster.row(id);
    if (!(info === undefined ? row?.isLearner : info.awaitsPromotion)) {
      throw new QuorateError('not-a-learner', 'cannot promote this member: it is already a voter');
    }
    const request = new ByteWriter(16).byte(leaderRequestKinds.isInSync).number(info?.id ?? 0);
    const answer = await this.#proposer.callLeader(request.finish(), options);
    if (info === undefined || answer[0] !== 1) {
      throw new QuorateError(
        'learner-not-ready',
        'the learner has not caught up with the leader yet',
      );
    }
    const { id: member } = info;
    await this.#system((waiting) => this.#member.learners.promote(member, waiting), options);
    if (row?.isLearner) await this.#change({ type: 'promote', id }, options);
    await this.votes(member, options);
    return this.#members();
  }

  /** Runs on the leader: reports whether a learner has caught up enough to be promoted. */
  async #isInSync(payload: Uint8Array): Promise<Uint8Array> {
    const reader = new ByteReader(payload);
    reader.byte();
    const member = reader.number();
    const { progress, lastIndex } = this.#proposer.group.status();
    const { match, active } = progress.find((each) => each.member === member) ?? nothingSent;
    return Uint8Array.of(active && match > lastIndex * IN_SYNC ? 1 : 0);
  }

  /** Whether a member with this address was added but has not joined yet. */
  isAnnounced(address: string): boolean {
    const announced = this.#machine.cluster.rows.filter(({ member }) => member === 0);
    return announced.some(({ peerUrls }) => peerUrls.some((url) => addressIn(url) === address));
  }

  /** Resolves once local state shows `member` as a voter. Throws `request-timed-out`. */
  async votes(member: number, options: CallOptions): Promise<void> {
    await this.#until(() => this.isVoter(member), options);
  }

  /**
   * Whether `member` votes in this group and the system group, with no joint change pending here.
   */
  isVoter(member = this.#self): boolean {
    const { voters, votersOutgoing } = this.#proposer.group.status().configuration;
    const isSettled = votersOutgoing.length === 0;
    if (!isSettled || !voters.includes(member) || this.#info(member) === undefined) return false;
    return this.#member.engine.replica(SYSTEM_GROUP)!.configuration.voters.includes(member);
  }

  /** Resolves once `condition` holds. It is checked after each change of members or voters. */
  async #until(condition: () => boolean, { timeoutMs, signal }: CallOptions): Promise<void> {
    const limitMs = timeoutMs ?? this.#proposer.requestTimeoutMs;
    const outcome = await untilMembership(this.#member, condition, { limitMs, signal });
    if (outcome === 'aborted') throw canceled;
    if (outcome === 'holds') return;
    throw new QuorateError(
      'request-timed-out',
      `the membership change did not complete within ${limitMs} ms`,
    );
  }

  /** Records that a member joining from these URLs must stay a learner. */
  async #announce(peerUrls: readonly string[], options: CallOptions): Promise<void> {
    for (const url of peerUrls) {
      const address = addressIn(url);
      await this.#system((waiting) => this.#member.learners.announce(address, waiting), options);
    }
  }

  async #retract(id: bigint, options: CallOptions): Promise<void> {
    const row = this.#machine.cluster.row(id);
    for (const url of row?.isLearner ? row.peerUrls : []) {
      const address = addressIn(url);
      await this.#system((waiting) => this.#member.learners.retract(address, waiting), options);
    }
  }

  /** Changes the system group, and converts errors to etcd's codes. */
  async #system(
    change: (waiting: { readonly timeoutMs: number }) => Promise<void>,
    { timeoutMs }: CallOptions,
  ): Promise<void> {
    try {
      await change({ timeoutMs: timeoutMs ?? this.#proposer.requestTimeoutMs });
    } catch (error) {
      throw toEtcdError(error);
    }
  }

  async #admin(options: CallOptions): Promise<void> {
    if (this.#machine.rules.enabled) await this.#proposer.readIndex(options);
    this.#logins.checkAdmin(options.caller);
  }

  async #change(command: ClusterCommand, options: CallOptions): Promise<void> {
    await this.#proposer.propose({ type: 'cluster', command }, options);
  }

  /** Looks up a member; undefined if it was added but has not joined. @throws `member-not-found` */
  #known(id: bigint): MemberInfo | undefined {
    const info = this.#infos().find((member) => this.idOf(member.id) === id);
    if (info === undefined && this.#machine.cluster.row(id)?.member !== 0) {
      throw new QuorateError('member-not-found', `member ${id.toString(16)} not found`);
    }
    return info;
  }

  #info(member: number): MemberInfo | undefined {
    return this.#infos().find(({ id }) => id === member);
  }

  #voters(): readonly number[] {
    return this.#infos().flatMap(({ id, awaitsPromotion }) => (awaitsPromotion ? [] : [id]));
  }

  #infos(): readonly MemberInfo[] {
    try {
      return this.#member.members();
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      throw new QuorateError('server-stopped', error.message, { cause: error });
    }
  }

  #members(): readonly ClusterMember[] {
    const started = this.#infos().map((info): ClusterMember => {
      const row = this.#rowOf(info.id);
      const isLearner = info.awaitsPromotion;
      const peerUrls = row?.peerUrls ?? [`http://${info.address}`];
      const clientUrls = row?.clientUrls ?? [];
      return { id: this.idOf(info.id), name: info.name, peerUrls, clientUrls, isLearner };
    });
    const ids = new Set(started.map(({ id }) => id));
    const announced = this.#machine.cluster.rows.filter(
      (row) => row.member === 0 && !ids.has(row.id),
    );
    return [...started, ...announced.map(asMember)].sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  /** Publishes this member's name and URLs, retrying until they are replicated. */
  #publish(): Promise<void> {
    this.#publishing ??= this.#publishUntilKnown().finally(() => {
      this.#publishing = undefined;
    });
    return this.#publishing;
  }

  async #publishUntilKnown(): Promise<void> {
    while (!this.#closed) {
      try {
        const info = this.#info(this.#self);
        if (info !== undefined) {
          const urls = this.#clientUrls;
          await this.#publishRow(info, urls, this.#peerUrls);
          if (urls === this.#clientUrls) return;
          continue;
        }
      } catch (error) {
        this.#logger.debug({ err: error }, "could not publish this member's URLs yet");
      }
      await sleep(this.#clock, PUBLISH_AGAIN_MS);
    }
  }

  async #publishRow(
    { id: member, name, address }: MemberInfo,
    clientUrls?: readonly string[],
    peerUrls?: readonly string[],
  ): Promise<void> {
    // A restarted member may not have applied its earlier publication yet.
    await this.#proposer.readIndex();
    const row = this.#machine.cluster.ofMember(member);
    const wanted = {
      // The configured peer URLs apply only at first; afterwards `member update` changes them.
      peerUrls: row?.peerUrls ?? peerUrls ?? [`http://${address}`],
      clientUrls: clientUrls ?? row?.clientUrls ?? [],
    };
    if (row !== undefined && row.name === name && sameUrls(row, wanted)) return;
    const id = memberIdFor(this.clusterId, member);
    const command: ClusterCommand = { type: 'publish', id, member, name, ...wanted };
    await this.#change(command, {});
  }
}

const nothingSent = { match: 0, active: false };
const canceled = new QuorateError('request-canceled', 'the request was aborted by the caller');

function asMember({ id, name, peerUrls, clientUrls, isLearner }: ClusterRow): ClusterMember {
  return { id, name, peerUrls, clientUrls, isLearner };
}

function toEtcdError(error: unknown): unknown {
  if (!(error instanceof QuorateError)) return error;
  if (error.code === 'unknown-member') return new QuorateError('member-not-found', error.message);
  if (error.code !== 'unsafe-change') return error;
  return new QuorateError('not-enough-started-members', error.message, { cause: error });
}

/**
 * The one interface through which this folder observes and steers a member. Apart from its two helpers,
 * own-state.ts and leader-search.ts, nothing else here touches the engine.
 */
import { CancelController, whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { hasRelease, type Release } from '../../base/features.ts';
import { hasCode } from '../../base/has-code.ts';
import { callKinds } from '../../engine/call-kinds.ts';
import type { RolesCommand } from '../../engine/cluster/roles.ts';
import type { SystemState } from '../../engine/cluster/system-machine.ts';
import type { Engine } from '../../engine/engine.ts';
import type { Replica } from '../../engine/group/replica.ts';
import { type GroupId, SYSTEM_GROUP } from '../../engine/ids.ts';
import { Archiver, type ArchiverInit } from '../../member/archive/archiver.ts';
import type { Member } from '../../member/member.ts';
import type { Logger } from '../../ports/logger.ts';
import { type MemberId, NO_MEMBER } from '../../raft/entry.ts';
import { decodeMessage, encodeRequest, type RolesRequest } from '../messages.ts';
import type { Endpoint, RecordedMember } from '../record/record.ts';
import type { PartnerView } from '../record/takeover.ts';
import { Contact } from './contact.ts';
import { LeaderSearch } from './leader-search.ts';
import { areGroupsDown, OwnState, readBarrier } from './own-state.ts';

export class MemberControl {
  readonly id: MemberId;
  readonly clusterId: number;
  readonly logger: Logger;
  /** Fires when the member stops. */
  readonly stopped = new CancelController();
  readonly own: OwnState;
  readonly search: LeaderSearch;
  readonly contact: Contact;
  readonly #member: Member;
  readonly #engine: Engine;

  constructor(member: Member) {
    this.#member = member;
    this.#engine = member.engine;
    this.id = member.id;
    this.clusterId = member.engine.clusterId;
    this.logger = member.logger;
    this.own = new OwnState(member);
    this.search = new LeaderSearch(member);
    this.contact = new Contact({
      nowMs: () => this.nowMs(),
      voters: () =>
        this.voters.map((id) =>
          // After a takeover, this member responds for the other voter.
          id === this.id || this.#engine.messages.standIn.replaces(id)
            ? { silentMs: 0, isUp: true }
            : { silentMs: this.silentMs(id), isUp: this.isUp(id) },
        ),
    });
  }

  get entry(): RecordedMember {
    return { id: this.id, name: this.#member.name, address: this.#member.advertise };
  }

  /** Whether the member has stopped neither by its removal nor by closing. */
  get hasFailed(): boolean {
    const { aborted, reason } = this.stopped;
    return aborted && !this.#member.wasRemoved && !hasCode(reason, 'closing');
  }

  /** The members, groups and roles, as far as this member has applied them. */
  get system(): SystemState {
    return this.#engine.system.state;
  }

  /** The other members, including those that it has only heard of. */
  get peers(): Endpoint[] {
    return this.#engine.cluster.members.filter(({ id }) => id !== this.id);
  }

  /** The system group's leader, which is the coordinator. */
  get leader(): MemberId {
    return this.#systemReplica.leader;
  }

  get leads(): boolean {
    return this.#systemReplica.role === 'leader';
  }

  /** Whether it leads, and has lifted older data to the minimum level. */
  get coordinates(): boolean {
    return this.leads && this.#engine.isAtMinimumLevel;
  }

  /** Whether `system` includes everything that earlier leaders have committed. */
  get isSystemCurrent(): boolean {
    return this.#systemReplica.appliedTerm === this.#systemReplica.raft.core.term;
  }

  /** The system group's current voters, which follow the assigned ones. */
  get voters(): readonly MemberId[] {
    return this.#systemReplica.configuration.voters;
  }

  get isOnlyVoter(): boolean {
    return this.#systemReplica.raft.core.isOnlyVoter;
  }

  get votesInEveryGroup(): boolean {
    return [...this.#engine.replicas()].every(({ raft }) => raft.core.isVoter(this.id));
  }

  get hasOpenGroups(): boolean {
    return [...this.#engine.replicas()].length > 1;
  }

  /** Stores the groups that the application does not open: `all`, or those created from now on. */
  keepOmitted(groups: 'all' | 'new'): void {
    if (groups === 'all') this.#engine.passive.hostAll();
    else this.#engine.passive.hostNew();
    this.#member.wake();
  }

  /** Whether the proposals and reads of the application's groups have to wait. */
  holdRequests(holds: boolean): void {
    this.#engine.holdsRequests = holds;
    this.#member.wake();
  }

  /** A standby never campaigns, so it goes on naming a leader that is gone. */
  get hasLeader(): boolean {
    return this.leader !== NO_MEMBER && this.isUp(this.leader);
  }

  get hasQuorum(): boolean {
    return this.hasLeader && !areGroupsDown(this.#member);
  }

  /** Why it cannot commit, as a suffix for messages. */
  get obstacle(): string {
    return this.#engine.obstacle;
  }

  get isFrozen(): boolean {
    return this.#systemReplica.isFrozen;
  }

  nowMs(): number {
    return this.#member.nowMs();
  }

  knows(release: Release): boolean {
    return this.#engine.knows(release);
  }

  wallMs(): number {
    return this.#member.wallMs();
  }

  /** Whether every member supports a release. Undefined while one has not connected to this one. */
  allSupport(release: Release): boolean | undefined {
    const { peers, cluster } = this.#engine;
    const { participants } = cluster;
    if (peers.anyLacks(participants, release)) return false;
    return peers.allKnow(participants, release) || undefined;
  }

  /** Whether an open group uses a release's formats. A restored one does before its new cluster. */
  hasDataOf(release: Release): boolean {
    return [...this.#engine.replicas()].some(({ state }) => hasRelease(state.features, release));
  }

  activate(release: Release): void {
    this.#engine.activate(release);
    this.#member.wake();
  }

  async setTags(id: MemberId, tags: Readonly<Record<string, string>>): Promise<void> {
    await this.#member.proposeSystem({ type: 'update-member', id, tags });
  }

  isUp(id: MemberId): boolean {
    return id === this.id || this.#engine.peers.isUp(id);
  }

  silentMs(id: MemberId): number {
    return this.#engine.peers.silentMs(id);
  }

  partnerView(failAfterMs: number): PartnerView {
    const { quarantines, log } = this.#engine;
    const { roles, groups } = this.system;
    const voters = [...this.#engine.replicas()].flatMap(({ configuration }) => [
      ...configuration.voters,
      ...configuration.votersOutgoing,
    ]);
    const isSuspect = [SYSTEM_GROUP, ...groups.map(({ id }) => id)].some((id) => log.isSuspect(id));
    return {
      self: this.id,
      roles,
      voters,
      isIntact: quarantines.length === 0 && !isSuspect,
      hasFailed: (id) => this.silentMs(id) >= failAfterMs / (this.isUp(id) ? 1 : 3),
    };
  }

  /** Resolves once a quorum has confirmed that the system group's state is current. */
  async confirmQuorum(timeoutMs?: number): Promise<void> {
    await readBarrier(this.#member, SYSTEM_GROUP, timeoutMs);
  }

  /** Resolves once every write that was acknowledged before the call is applied here. */
  async awaitWrites(): Promise<void> {
    await Promise.all([...this.#engine.replicas()].map(({ id }) => readBarrier(this.#member, id)));
  }

  async propose(command: RolesCommand): Promise<void> {
    await this.#member.proposeSystem(command);
  }

  /** The groups led here that have provably adopted this assignment of voters. */
  adoptedBy(revision: number): GroupId[] {
    this.#member.wake();
    return this.#engine.barriers.confirm(revision);
  }

  /** Continues without an evicted voter. Returns false if it does already. */
  standInFor(evicted: MemberId): boolean {
    const { standIn } = this.#engine.messages;
    if (standIn.replaces(evicted)) return false;
    standIn.evict(evicted);
    this.#member.wake();
    return true;
  }

  /** Asks this voter to become the coordinator. If that fails, nothing changes. */
  handLeadershipTo(target: MemberId): void {
    this.#systemReplica.step({ type: 'transfer-leadership', target });
    this.#member.wake();
  }

  /** Stops changes of roles and groups, permanently. */
  freezeRoles(): void {
    this.#systemReplica.isFrozen = true;
  }

  /** Stops all writes, permanently. Returns whether the earlier ones are applied, and their hashes logged. */
  freezeWrites(): boolean {
    const replicas = [...this.#engine.replicas()];
    for (const replica of replicas) replica.isFrozen = true;
    if (replicas.some(({ appliedIndex, raft }) => appliedIndex < raft.core.log.lastIndex()))
      return false;
    if (!replicas.every(({ raft }) => raft.core.isOnlyVoter))
      throw new Error('another member has become a voter');
    return this.logHashes();
  }

  /** Returns whether the hashes after the applied commands are logged. If not, it asks for them. */
  logHashes(): boolean {
    const replicas = [...this.#engine.replicas()];
    const isLogged = ({ id, appliedIndex }: Replica) => this.#engine.hashes.log(id, appliedIndex);
    if (!this.#engine.isAtMinimumLevel || replicas.filter(isLogged).length === replicas.length)
      return true;
    this.#member.wake();
    return false;
  }

  archiver(init: Omit<ArchiverInit, 'member' | 'logger'>): Archiver {
    return new Archiver({ ...init, member: this.#member, logger: this.logger });
  }

  /** Runs `cleanup` after the member has stopped serving, before its directory is unlocked. */
  afterStop(cleanup: () => Promise<void>, { isLast = false } = {}): void {
    this.#member.addCleanup(cleanup, { isLast });
  }

  stop(error: QuorateError): void {
    this.#member.stop(error);
  }

  /** @throws QuorateError `unreachable`, `timeout`, or `unknown-command` from an unmanaged member */
  async call<Response>(to: MemberId, request: RolesRequest, timeoutMs: number): Promise<Response> {
    const bytes = await new Promise<Uint8Array>((resolve, reject) => {
      const { stopped } = this;
      const unlisten = whenFired([stopped], () =>
        reject(new QuorateError('closing', 'this member has closed')),
      );
      if (stopped.aborted) return;
      const payload = encodeRequest(request);
      const deadlineMs = this.nowMs() + timeoutMs;
      const call = { kind: callKinds.clientOperator, payload, deadlineMs };
      this.#engine.peers.call(to, call, (result) => {
        unlisten();
        if (result.ok) resolve(result.value.slice());
        else reject(result.error);
      });
      this.#member.wake();
    });
    return decodeMessage<Response>(bytes);
  }

  get #systemReplica() {
    return this.#engine.replica(SYSTEM_GROUP)!;
  }
}

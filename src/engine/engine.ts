/**
 * A complete member as a state machine: events in, effects out. The driver does all waiting, clock
 * access and I/O, so dropping the object is equivalent to a crash.
 *
 * Events are handled as they arrive. At `end-of-turn`, each group's buffered proposals and reads
 * enter its Raft core, and the output is issued concurrently: one log batch and one write per peer.
 * Effects that depend on durability wait for the log.
 */

import { type Behaviour, releaseOf } from '../base/behaviours.ts';
import type { QuorateError } from '../base/errors.ts';
import { hasRelease, knownFeatures, minimumLevel, type Release } from '../base/features.ts';
import { Appends } from './appends.ts';
import { releasableIndex } from './cache-release.ts';
import { ClientCalls } from './client-calls.ts';
import { Closing } from './closing.ts';
import { Cluster, type ClusterInit } from './cluster/cluster.ts';
import { Failover } from './cluster/failover.ts';
import { FeatureSwitch } from './cluster/feature-switch.ts';
import { FirstElections } from './cluster/first-elections.ts';
import { GroupOpening } from './cluster/group-opening.ts';
import { LeaderBalancer } from './cluster/leader-balancer.ts';
import { LostDisks } from './cluster/lost-disks.ts';
import { Majority } from './cluster/majority.ts';
import { PassiveGroups } from './cluster/passive-groups.ts';
import { RemovedGroups } from './cluster/removed-groups.ts';
import { SplitWatch } from './cluster/split-watch.ts';
import type { SystemMachine, SystemState } from './cluster/system-machine.ts';
import { UnknownMembers } from './cluster/unknown-members.ts';
import { VoterBarriers } from './cluster/voter-barriers.ts';
import type { Context } from './context.ts';
import type { Effect } from './effect.ts';
import type { Event } from './event.ts';
import type { Position } from './group/machine.ts';
import type { Replica } from './group/replica.ts';
import type { GroupState } from './group/state.ts';
import { Transfers } from './group/transfers.ts';
import { Abstentions } from './guards/abstentions.ts';
import { DiskPulse } from './guards/disk-pulse.ts';
import { HashChecks } from './guards/hash-checks.ts';
import { LostLogs } from './guards/lost-logs.ts';
import type { Quarantine } from './guards/quarantine.ts';
import { StallWatch } from './guards/stall-watch.ts';
import { type GroupId, SYSTEM_GROUP } from './ids.ts';
import { IncomingCalls } from './incoming-calls.ts';
import type { LogStatus, MemberLog } from './log/member-log.ts';
import { LongestTurn } from './longest-turn.ts';
import { type KeepBeginning, Messages } from './messages.ts';
import type { EngineObserver } from './observer.ts';
import { PaceWatch } from './pace.ts';
import { PeerEvents } from './peer-events.ts';
import type { CallResult } from './peers/calls.ts';
import type { Self } from './peers/handshake.ts';
import { Peers } from './peers/peers.ts';
import { PendingCalls } from './pending-calls.ts';
import { GroupRequests } from './requests.ts';
import type { SnapshotMetadata } from './snapshots/snapshot-format.ts';
import type { SnapshotWork } from './snapshots/snapshot-work.ts';
import { Turn } from './turn.ts';

/** The engine's dependencies and recovered state, once the directory is open. */
export interface EngineInit extends Omit<ClusterInit, 'removedGroups'> {
  readonly context: Context;
  readonly snapshots: SnapshotWork;
  readonly quarantine: Quarantine;
  readonly systemState: GroupState;
  /** The log position of the system machine's snapshot. */
  readonly systemApplied: Position;
  readonly keepBeginning: KeepBeginning;
  /** Whether a process may join from this address. */
  readonly admits: (address: string) => boolean;
  /** The cluster's initial state, if this is one of the initial members. */
  readonly beginning: SystemState | undefined;
  /** See `ClusterOrigin`. */
  readonly hasMinimumLevel: boolean;
  /** Whether only an operator can add and remove members. */
  readonly isOperated: boolean;
  /** A MAC keyed with the join secret, if one is configured. */
  readonly mac: Self['mac'];
}

export class Engine {
  readonly system: SystemMachine;
  readonly longestTurn = new LongestTurn();
  /** A replica whose callers need low latency more than large batches; see `Turn.respondEarly`. */
  urgent: Replica | undefined;
  readonly #context: Context;
  readonly #snapshots: SnapshotWork;
  readonly #quarantine: Quarantine;
  readonly #lost: LostLogs;
  readonly hashes: HashChecks;
  readonly abstentions: Abstentions;
  readonly diskPulse: DiskPulse;
  readonly paces: PaceWatch;
  readonly passive: PassiveGroups;
  readonly messages: Messages;
  readonly #appends: Appends;
  readonly #transfers: Transfers;
  readonly #removedGroups: RemovedGroups;
  readonly cluster: Cluster;
  readonly barriers: VoterBarriers;
  readonly #features: FeatureSwitch;
  readonly #turn: Turn;
  readonly #pendingCalls: PendingCalls;
  readonly #requests: GroupRequests;
  readonly #elections: FirstElections;
  readonly #failover: Failover;
  readonly #majority: Majority;
  readonly #splits: SplitWatch;
  readonly #opening: GroupOpening;
  readonly #stalls: StallWatch;
  readonly #leaderBalancer: LeaderBalancer;
  readonly #closing: Closing;

  /** Creates the components in dependency order. */
  constructor(init: EngineInit) {
    const { context, system, snapshots, quarantine, keepBeginning, admits } = init;
    this.#context = context;
    context.log.awaitsFlush = true;
    this.system = system;
    this.#snapshots = snapshots;
    this.#quarantine = quarantine;
    const lost = new LostLogs(context, quarantine);
    const abstentions = new Abstentions(context);
    const hashes = new HashChecks(context, { quarantine, abstentions, system });
    const failover = new Failover(context);
    this.#failover = failover;
    const messages = new Messages(context, { snapshots, lost, failover, keepBeginning });
    const appends = new Appends(context, { messages, snapshots });
    const transfers = new Transfers(context);
    const keepers = { system, snapshots, quarantine, appends, lost, hashes, transfers };
    const removedGroups = new RemovedGroups(context, keepers);
    const cluster = new Cluster(context, { ...init, removedGroups });
    const features = new FeatureSwitch(context, cluster, {
      beganEmpty: init.beginning?.groups.length === 0,
      hasMinimumLevel: init.hasMinimumLevel,
    });
    this.#turn = new Turn(context, { messages, appends, transfers, hashes, cluster, features });
    const pendingCalls = new PendingCalls(context);
    const requests = new GroupRequests(context, { system, transfers, pendingCalls });
    const clients = new ClientCalls(context, { system, requests });
    const lostDisks = new LostDisks(context, { ...init, hasSecret: init.mac !== undefined });
    const servers = { system, snapshots, hashes, messages, pendingCalls, clients, lostDisks };
    const faults = (): readonly string[] => this.faults;
    const parts = { ...servers, abstentions, cluster, admits, features, faults };
    const calls = new IncomingCalls(context, parts);
    // As in etcd, a server ignores its configured initial members once it has data.
    const listed = init.isOperated ? { named: new Map(), addresses: () => [] } : init.hints;
    const splits = new SplitWatch(context, cluster, listed);
    this.#splits = splits;
    const unknownMembers = new UnknownMembers(context, cluster);
    const { self: member, clusterId, random, settings } = context;
    const { incarnation } = init.presence;
    context.peers = new Peers({
      self: { clusterId, member, incarnation, features: knownFeatures, mac: init.mac },
      settings: settings.peers,
      nowMs: context.nowMs,
      handler: new PeerEvents(context, { calls, unknownMembers, splits, failover, features }),
      messages,
      random,
    });
    this.#lost = lost;
    this.hashes = hashes;
    this.abstentions = abstentions;
    this.#closing = new Closing(context, hashes);
    this.messages = messages;
    this.#appends = appends;
    this.#transfers = transfers;
    this.#removedGroups = removedGroups;
    this.cluster = cluster;
    this.barriers = new VoterBarriers(context, system);
    this.#features = features;
    this.#pendingCalls = pendingCalls;
    this.#requests = requests;
    this.#stalls = new StallWatch(context);
    this.diskPulse = new DiskPulse(context.log, context.nowMs);
    this.paces = new PaceWatch(context, () => this.#opening.isWaiting);
    this.#leaderBalancer = new LeaderBalancer(context, abstentions);
    const elections = new FirstElections(context);
    this.#elections = elections;
    const majority = new Majority(context, system);
    this.#majority = majority;
    const guards = { quarantine, lost, hashes, majority };
    const retirePassive = (group: GroupId): boolean => this.passive.retire(group);
    this.#opening = new GroupOpening(context, {
      system,
      snapshots,
      ...guards,
      elections,
      retirePassive,
    });
    this.passive = new PassiveGroups(context, {
      ...{ system, appends, abstentions },
      isOpening: (group) => this.#opening.isLoading(group),
      load: (record, then) => this.#opening.loadPassive(record, then),
      forget: (replica) => removedGroups.forget(replica),
    });
    const target = { machine: system, state: init.systemState };
    this.#opening.start(SYSTEM_GROUP, target, init.systemApplied);
    cluster.update();
  }

  get self(): number {
    return this.#context.self;
  }

  get clusterId(): number {
    return this.#context.clusterId;
  }

  get peers(): Peers {
    return this.#context.peers;
  }

  /** Exposed for metrics and tests. */
  get log(): MemberLog {
    return this.#context.log;
  }

  get logStatus(): LogStatus {
    return this.#context.log.status();
  }

  /** Sets or clears the hook that traces Raft activity. */
  set observer(observer: EngineObserver | undefined) {
    this.#context.observer = observer;
  }

  /** Whether the behaviour is active in the cluster. Once true, it stays true. */
  has(behaviour: Behaviour): boolean {
    return this.knows(releaseOf(behaviour));
  }

  /** False while older data waits to be lifted, or the previous release holds it in a rollback window. */
  get isAtMinimumLevel(): boolean {
    return this.knows(minimumLevel);
  }

  /** For code that manages levels: whether the release level is active. */
  knows(release: Release): boolean {
    return hasRelease(this.#context.system.state.features, release);
  }

  /** Proposes a level that was held back, if this member leads and all members support it. */
  activate(release: Release): void {
    this.#features.activate(release);
  }

  /** While set, proposals and reads of the application's groups stay queued. */
  get holdsRequests(): boolean {
    return this.#context.holdsRequests;
  }

  set holdsRequests(holds: boolean) {
    this.#context.holdsRequests = holds;
    for (const replica of this.replicas()) replica.resume();
    this.#context.emit({ type: 'membership' });
  }

  /** Whether the application waits for a group to open. */
  get isOpening(): boolean {
    return this.#opening.isWaiting || this.#opening.isLoading();
  }

  /** Whether the group's machine is installing a snapshot, so that its state is incomplete. */
  isInstalling(group: GroupId): boolean {
    return this.replica(group)?.isInstalling === true;
  }

  /** Registers a snapshot that a restore wrote for a group that is not open yet. */
  snapshotPlaced(metadata: SnapshotMetadata): void {
    this.#snapshots.placed(metadata);
  }

  /** Why the system group cannot commit, as an error message suffix; empty if no cause is known. */
  get obstacle(): string {
    return this.#majority.obstacle(this.#context.system);
  }

  /** Describes the configured peers that belong to another cluster, if there are any. */
  get split(): string | undefined {
    return this.#splits.problem;
  }

  /** Names the groups whose replica on this member has diverged. */
  get quarantines(): readonly string[] {
    return [...this.replicas()]
      .filter(({ diverged }) => diverged !== undefined)
      .map(({ id }) => {
        const name = this.system.state.groups.find((group) => group.id === id)?.name ?? 'system';
        return `group ${name} is quarantined`;
      });
  }

  /** What makes this member unhealthy even while its cluster has a quorum. */
  get faults(): readonly string[] {
    return this.split === undefined ? this.quarantines : [...this.quarantines, this.split];
  }

  replica(group: GroupId): Replica | undefined {
    return this.#context.replicas.get(group);
  }

  /** The open replicas, in the order they were opened. */
  replicas(): Iterable<Replica> {
    return this.#context.replicas.values();
  }

  /** Handles an event and returns the effects to execute, in order. */
  handle(event: Event): readonly Effect[] {
    if (this.#context.state !== 'closed') this.#take(event);
    return this.#context.takeEffects();
  }

  /** Stops the member at once. The next event returns the effects. */
  stop(error: QuorateError): void {
    this.#context.stop(error);
  }

  /** The system machine's state has changed. */
  systemChanged(): void {
    this.cluster.changed();
  }

  /** Delivers the application's response to a `called` effect. */
  answerCall(call: number, result: CallResult): void {
    this.#pendingCalls.answer(call, result);
  }

  #take(event: Event): void {
    switch (event.type) {
      case 'end-of-turn':
        return this.#endOfTurn();
      case 'tick':
        return this.#tick(event);
      case 'reminded':
        return this.#context.timerElapsed(event.timer);
      case 'disk':
        this.#context.disk.complete(event.operation, event.result);
        this.#appends.settle();
        return this.#respondEarly();
      case 'propose':
      case 'read':
      case 'await-applied':
      case 'cancel':
      case 'call-leader':
      case 'transfer-leadership':
        return this.#requests.take(event);
      case 'call-member':
        return this.#requests.callMember(event);
      case 'open-group':
        return this.#opening.open(event);
      case 'cancel-open':
        return this.#opening.cancel(event.ticket);
      case 'close':
        return this.#closing.begin();
      default:
        this.#context.peers.handle(event);
        if (event.type === 'link-received') this.#respondEarly();
        else this.paces.disturb();
    }
  }

  #respondEarly(): void {
    if (this.urgent !== undefined && this.#context.state === 'running')
      this.#turn.respondEarly(this.urgent);
  }

  #tick({ nowMs, wallMs, holdsHeartbeats }: Extract<Event, { type: 'tick' }>): void {
    const context = this.#context;
    const lateMs = nowMs - context.nowMs;
    context.nowMs = nowMs;
    context.wallMs = wallMs;
    this.#lost.tick();
    this.#quarantine.tick();
    for (const replica of context.replicas.values())
      if (!replica.isHeld) replica.tick(nowMs, holdsHeartbeats);
    this.cluster.tick();
    this.#features.tick();
    this.#opening.tick();
    this.passive.tick();
    this.hashes.tick();
    context.peers.tick(nowMs);
    // Skip the quorum warning while a group is waiting to open, which already logs the missing
    // quorum.
    if (!this.#opening.isWaiting) this.#majority.tick();
    this.#splits.tick();
    this.#elections.tick();
    this.#failover.tick();
    this.#transfers.expire(nowMs);
    context.log.tick();
    this.diskPulse.tick(nowMs, lateMs, this.#snapshots.awaitedFlush);
    this.#stalls.tick({ lateMs, diskStalledMs: this.#appends.stalledMs });
    if (!this.#stalls.hasStalled) this.#leaderBalancer.tick();
    this.#snapshots.tick();
    this.paces.tick(lateMs);
    if (context.state === 'closing') this.#closing.step();
  }

  #endOfTurn(): void {
    const { log, busy, replicas, observer, disk, peers } = this.#context;
    const { notes } = this.messages;
    if (this.#removedGroups.due) this.#removedGroups.run();
    notes.sendDue(peers);
    this.messages.standIn.respond();
    for (const group of log.takeFetched()) replicas.get(group)?.step({ type: 'storage-ready' });
    const turning = busy.take();
    let hasBacklog = false;
    for (const replica of turning) {
      if (this.#turn.end(replica)) {
        busy.add(replica);
        hasBacklog ||= !replica.wasApplyDeferred;
      }
      observer?.turned(replica);
      log.group(replica.id)?.release(releasableIndex(replica, this.#context));
    }
    this.#saveStates(turning);
    log.flush();
    // A flush with nothing to write completes immediately, so settle it in this turn.
    this.#appends.settle();
    notes.join(peers);
    for (const effect of peers.flush()) this.#context.emit(effect);
    // Sending comes first, because a peer's round trip includes a disk write too.
    for (const operation of disk.take()) this.#context.emit({ type: 'disk', operation });
    const isWorkLeft = busy.size > 0 || notes.isDue || this.#snapshots.canWrite;
    if (isWorkLeft) this.#context.emit({ type: hasBacklog ? 'slice' : 'turn' });
    this.messages.remind();
    if (log.fault !== undefined) this.#context.stop(log.fault);
  }

  /** Starts and advances snapshots. Most turns have none to work on. */
  #saveStates(turning: readonly Replica[]): void {
    const { log, settings } = this.#context;
    const { making, receive } = this.#snapshots;
    const bytesMin = log.space === 'enough' ? settings.snapshotAfterBytes : 0;
    const due = turning.filter((replica) => {
      const { machine, bytesSinceSnapshot } = replica;
      if (replica.isPassive || (replica.isReplaying && !replica.storeIsFull)) return false;
      return (
        machine.kept !== undefined ||
        bytesSinceSnapshot >= bytesMin ||
        (machine.outdatedUpTo ?? 0) > 0
      );
    });
    const isBusy = making.size > 0 || receive.held.length > 0;
    if (isBusy || due.length > 0) this.#snapshots.endOfTurn(due);
  }
}

/**
 * A complete member as a state machine: events in, effects out. The driver does all waiting, clock
 * access and I/O, so dropping the object is equivalent to a crash.
 *
 * Events are handled as they arrive. At `end-of-turn`, each group's buffered proposals and reads
 * enter its Raft core, and the output is issued concurrently: one log batch and one write per peer.
 * Effects that depend on durability wait for the log.
 */
import { type Feature, knownFeatures } from '../base/features.ts';
import { Appends } from './appends.ts';
import { ClientCalls } from './client-calls.ts';
import { Cluster, type ClusterInit } from './cluster/cluster.ts';
import { FeatureSwitch } from './cluster/feature-switch.ts';
import { FirstElections } from './cluster/first-elections.ts';
import { GroupOpening } from './cluster/group-opening.ts';
import { LeaderBalancer } from './cluster/leader-balancer.ts';
import { LostDisks } from './cluster/lost-disks.ts';
import { Majority } from './cluster/majority.ts';
import { RemovedGroups } from './cluster/removed-groups.ts';
import type { SystemMachine, SystemState } from './cluster/system-machine.ts';
import { UnknownMembers } from './cluster/unknown-members.ts';
import type { Context } from './context.ts';
import type { Effect } from './effect.ts';
import type { Event } from './event.ts';
import type { Position } from './group/machine.ts';
import type { Replica } from './group/replica.ts';
import type { GroupState } from './group/state.ts';
import { handOver, Transfers } from './group/transfers.ts';
import { HashChecks } from './guards/hash-checks.ts';
import { LostLogs } from './guards/lost-logs.ts';
import type { Quarantine } from './guards/quarantine.ts';
import { StallWatch } from './guards/stall-watch.ts';
import { type GroupId, SYSTEM_GROUP } from './ids.ts';
import { IncomingCalls } from './incoming-calls.ts';
import type { LogStatus, MemberLog } from './log/member-log.ts';
import { type KeepBeginning, Messages } from './messages.ts';
import type { EngineObserver } from './observer.ts';
import { PeerEvents } from './peer-events.ts';
import type { CallResult } from './peers/calls.ts';
import { Peers } from './peers/peers.ts';
import { PendingCalls } from './pending-calls.ts';
import { GroupRequests } from './requests.ts';
import type { SnapshotFacts } from './snapshots/snapshot-format.ts';
import type { SnapshotWork } from './snapshots/snapshot-work.ts';
import { Turn } from './turn.ts';

/** What a member needs to be, once its directory is open. */
export interface EngineInit extends Omit<ClusterInit, 'removedGroups'> {
  readonly context: Context;
  readonly snapshots: SnapshotWork;
  readonly quarantine: Quarantine;
  readonly systemState: GroupState;
  /** What the system machine has applied, by its snapshot. */
  readonly systemApplied: Position;
  readonly keepBeginning: KeepBeginning;
  /** Whether a process may join from this address. */
  readonly admits: (address: string) => boolean;
  /** The cluster's first state, where this member is one of the founders. */
  readonly beginning: SystemState | undefined;
  /** Whether members come and go only by an operator's word. */
  readonly isOperated: boolean;
  /** Keyed with the join secret, where one is shared. */
  readonly mac: ((bytes: Uint8Array) => Uint8Array) | undefined;
}

export class Engine {
  readonly system: SystemMachine;
  readonly #context: Context;
  readonly #snapshots: SnapshotWork;
  readonly #quarantine: Quarantine;
  readonly #lost: LostLogs;
  readonly #hashes: HashChecks;
  readonly messages: Messages;
  readonly #appends: Appends;
  readonly #transfers: Transfers;
  readonly #removedGroups: RemovedGroups;
  readonly cluster: Cluster;
  readonly #features: FeatureSwitch;
  readonly #turn: Turn;
  readonly #questions: PendingCalls;
  readonly #requests: GroupRequests;
  readonly #elections: FirstElections;
  readonly #majority: Majority;
  readonly #opening: GroupOpening;
  readonly #stalls: StallWatch;
  readonly #leaderBalancer: LeaderBalancer;
  #closeByMs = 0;

  /** Each part stands on those above it. */
  constructor(init: EngineInit) {
    const { context, system, snapshots, quarantine, keepBeginning, admits } = init;
    this.#context = context;
    this.system = system;
    this.#snapshots = snapshots;
    this.#quarantine = quarantine;
    const lost = new LostLogs(context, quarantine);
    const hashes = new HashChecks(context, quarantine);
    const messages = new Messages(context, { snapshots, lost, keepBeginning });
    const appends = new Appends(context, { messages, snapshots });
    const transfers = new Transfers(context);
    const keepers = { system, snapshots, quarantine, appends, lost, hashes, transfers };
    const removedGroups = new RemovedGroups(context, keepers);
    const cluster = new Cluster(context, { ...init, removedGroups });
    const features = new FeatureSwitch(context, cluster);
    this.#turn = new Turn(context, { messages, appends, transfers, hashes, cluster, features });
    const questions = new PendingCalls(context);
    const requests = new GroupRequests(context, { system, transfers, questions });
    const clients = new ClientCalls(context, { system, requests });
    const lostDisks = new LostDisks(context, { ...init, hasSecret: init.mac !== undefined });
    const parts = { system, snapshots, hashes, messages, questions, clients, lostDisks };
    const calls = new IncomingCalls(context, { ...parts, cluster, admits, features });
    const newcomers = new UnknownMembers(context, cluster);
    const { self: member, clusterId, random, settings } = context;
    const { incarnation } = init.presence;
    context.peers = new Peers({
      self: { clusterId, member, incarnation, features: knownFeatures, mac: init.mac },
      settings: settings.peers,
      nowMs: context.nowMs,
      handler: new PeerEvents(context, { calls, newcomers }),
      messages,
      random,
    });
    this.#lost = lost;
    this.#hashes = hashes;
    this.messages = messages;
    this.#appends = appends;
    this.#transfers = transfers;
    this.#removedGroups = removedGroups;
    this.cluster = cluster;
    this.#features = features;
    this.#questions = questions;
    this.#requests = requests;
    this.#stalls = new StallWatch(context);
    this.#leaderBalancer = new LeaderBalancer(context);
    const elections = new FirstElections(context);
    this.#elections = elections;
    const majority = new Majority(context, system);
    this.#majority = majority;
    const guards = { quarantine, lost, hashes, majority };
    this.#opening = new GroupOpening(context, { system, snapshots, ...guards, elections });
    const target = { machine: system, state: init.systemState };
    this.#opening.start(SYSTEM_GROUP, target, init.systemApplied);
    cluster.look();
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

  /** For figures, and for tests to look at. */
  get log(): MemberLog {
    return this.#context.log;
  }

  get logStatus(): LogStatus {
    return this.#context.log.status();
  }

  /** Told of what Raft does, while there is one. */
  set observer(observer: EngineObserver | undefined) {
    this.#context.observer = observer;
  }

  /** Whether every member of the cluster knows the feature: once it is so, it stays so. */
  knows(feature: Feature): boolean {
    return this.#context.system.state.features.has(feature);
  }

  /** Whether the group's machine takes in a snapshot just now: its state is in pieces. */
  isInstalling(group: GroupId): boolean {
    return this.replica(group)?.isInstalling === true;
  }

  /** A snapshot of a group that is not open yet was put in its place: a restored state. */
  snapshotPlaced(facts: SnapshotFacts): void {
    this.#snapshots.placed(facts);
  }

  /** Why nothing is decided at present, as the end of a sentence; empty if nothing is in the way. */
  get obstacle(): string {
    return this.#majority.obstacle(this.#context.system);
  }

  replica(group: GroupId): Replica | undefined {
    return this.#context.replicas.get(group);
  }

  /** Those that are open, in the order of opening. */
  replicas(): Iterable<Replica> {
    return this.#context.replicas.values();
  }

  /** Takes what happened; returns what is to be done, in order. */
  handle(event: Event): readonly Effect[] {
    if (this.#context.state !== 'closed') this.#take(event);
    return this.#context.takeEffects();
  }

  /** The system machine's state has changed. */
  systemChanged(): void {
    this.cluster.changed();
  }

  /** The application answers a `called` effect. */
  answerCall(call: number, result: CallResult): void {
    this.#questions.answer(call, result);
  }

  #take(event: Event): void {
    switch (event.type) {
      case 'end-of-turn':
        return this.#endOfTurn();
      case 'tick':
        return this.#tick(event.nowMs, event.wallMs);
      case 'reminded':
        return this.messages.reminded();
      case 'disk':
        this.#context.disk.complete(event.operation, event.result);
        return this.#appends.settle();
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
        return this.#beginClose();
      default:
        return this.#context.peers.handle(event);
    }
  }

  #tick(nowMs: number, wallMs: number): void {
    const context = this.#context;
    const lateMs = nowMs - context.nowMs;
    context.nowMs = nowMs;
    context.wallMs = wallMs;
    this.#lost.tick();
    this.#quarantine.tick();
    for (const replica of context.replicas.values()) if (!replica.isHeld) replica.tick(nowMs);
    this.cluster.tick();
    this.#features.tick();
    this.#opening.tick();
    this.#hashes.tick();
    context.peers.tick(nowMs);
    // Who waits for a group to be opened is told of the same already.
    if (!this.#opening.isWaiting) this.#majority.tick();
    this.#elections.tick();
    this.#transfers.expire(nowMs);
    context.log.tick();
    this.#stalls.tick({ lateMs, diskStalledMs: this.#appends.stalledMs });
    if (!this.#stalls.hasStalled) this.#leaderBalancer.tick();
    this.#snapshots.tick();
    if (context.state === 'closing') this.#goOnClosing();
  }

  #endOfTurn(): void {
    const { log, busy, replicas, observer, disk, peers } = this.#context;
    const { notes } = this.messages;
    if (this.#removedGroups.due) this.#removedGroups.run();
    notes.sendDue(peers);
    for (const group of log.takeFetched()) replicas.get(group)?.step({ type: 'storage-ready' });
    const turning = [...busy];
    busy.clear();
    for (const replica of turning) {
      if (this.#turn.end(replica)) busy.add(replica);
      observer?.turned(replica);
      log.group(replica.id)?.release(replica.settledIndex);
    }
    this.#saveStates(turning);
    log.flush();
    // What a flush completes at once (nothing to write) may be answered in the same turn.
    this.#appends.settle();
    for (const operation of disk.take()) this.#context.emit({ type: 'disk', operation });
    notes.join(peers);
    for (const effect of peers.flush()) this.#context.emit(effect);
    const isWorkLeft = busy.size > 0 || notes.isDue || this.#snapshots.making.size > 0;
    if (isWorkLeft) this.#context.emit({ type: 'turn' });
    this.messages.remind();
    if (log.fault !== undefined) this.#context.stop(log.fault);
  }

  /** Lets snapshots be made, and go on; most turns have nothing to do with that. */
  #saveStates(turning: readonly Replica[]): void {
    const { log, settings } = this.#context;
    const { making, receive } = this.#snapshots;
    const bytesMin = log.space === 'enough' ? settings.snapshotAfterBytes : 0;
    const due = turning.filter(
      ({ machine, bytesSinceSnapshot }) =>
        machine.kept !== undefined ||
        bytesSinceSnapshot >= bytesMin ||
        (machine.outdatedUpTo ?? 0) > 0,
    );
    const isBusy = making.size > 0 || receive.held.length > 0;
    if (isBusy || due.length > 0) this.#snapshots.endOfTurn(due);
  }

  #beginClose(): void {
    const context = this.#context;
    if (context.state !== 'running') return;
    context.state = 'closing';
    this.#closeByMs = context.nowMs + context.settings.handOverMsMax;
    this.#goOnClosing();
  }

  /** Once nobody depends on this member's leadership, or after the time for that: the end. */
  #goOnClosing(): void {
    const { replicas, nowMs, peers } = this.#context;
    const led = [...replicas.values()].filter(({ role }) => role === 'leader');
    for (const replica of led) handOver(replica, peers);
    // Whoever leads only just now has heard nobody yet, and hands over when somebody answers.
    const isAwaited = led.some(({ configuration }) =>
      configuration.voters.some((voter) => peers.isUp(voter)),
    );
    if (isAwaited && nowMs < this.#closeByMs) return;
    this.#context.stop(null);
  }
}

/**
 * A running member: wraps the engine and its ports with promises, signals and a lifecycle.
 *
 * Length: the member's documented public API in one class; other files do the work.
 */

import { QuorateError } from '../base/errors.ts';
import { checkBytes, checkListener, readOptions } from '../base/known-options.ts';
import { encodeSystemCommand, type SystemCommand } from '../engine/cluster/system-machine.ts';
import type { Engine } from '../engine/engine.ts';
import { deletedError, isMisfit } from '../engine/errors.ts';
import type { Event } from '../engine/event.ts';
import type { Machine } from '../engine/group/machine.ts';
import { SYSTEM_GROUP } from '../engine/ids.ts';
import { beatTicksOf } from '../engine/pace.ts';
import { Startup } from '../engine/startup.ts';
import type { AnyDefinition } from '../machine/definition.ts';
import type { Cancel } from '../ports/callbacks.ts';
import type { DirectoryLock } from '../ports/disk.ts';
import type { Logger } from '../ports/logger.ts';
import type { Ports } from '../ports/ports.ts';
import type { Address, Credentials } from '../ports/streams.ts';
import { type MemberId, NO_MEMBER } from '../raft/entry.ts';
import { BackupCalls } from './backup/backup-calls.ts';
import type { BackupSource } from './backup/backup-source.ts';
import { type Backup, type BackupOptions, Backups, backupOptionNames } from './backup/backups.ts';
import { backupOf } from './backup/member-backup.ts';
import {
  placeGroup,
  type RestoreGroupOptions,
  type RestoreHost,
  restoreGroupOptionNames,
} from './backup/restored-group.ts';
import { awaitedMembers } from './cluster/awaited-members.ts';
import { DeadMemberWatch } from './cluster/discovery.ts';
import { resultOf } from './cluster/leader-calls.ts';
import { Learners } from './cluster/learners.ts';
import type { ManagedStatus, MemberManager } from './cluster/manager.ts';
import { type MemberInfo, memberInfos } from './cluster/member-info.ts';
import { memberIdIn } from './cluster/member-lookup.ts';
import { type OperatorAnswer, OperatorCalls } from './cluster/operator-calls.ts';
import {
  type RemoveMemberOptions,
  removeMember,
  removeMemberOptionNames,
} from './cluster/removal.ts';
import { DiskDriver } from './drivers/disk-driver.ts';
import { Driver, type MemberEffect, wholeMs } from './drivers/driver.ts';
import type { LinkDriver, LinkTls } from './drivers/link-driver.ts';
import { retryingDisk } from './drivers/retrying-disk.ts';
import { CommandOffers } from './groups/command-offers.ts';
import type { Group } from './groups/group.ts';
import { Jobs } from './groups/jobs.ts';
import {
  checkGroupName,
  checkMachine,
  type EnterGroup,
  type GroupInfo,
  groupInfos,
  MemberGroups,
} from './groups/member-groups.ts';
import type { TypedGroup, TypedGroupHost } from './groups/typed-group.ts';
import { LeaderLog } from './monitoring/leader-log.ts';
import { LeaderChanges, memberStats } from './monitoring/member-stats.ts';
import { memberRegistry } from './monitoring/metrics.ts';
import type { MetricsRegistry, Registry } from './monitoring/prometheus.ts';
import { type RaftEvent, type RaftEventOptions, RaftEvents } from './monitoring/raft-events.ts';
import type { MemberOptions } from './options.ts';
import { RequestWatch, slowRequestDefaults } from './request-watch.ts';
import { type RequestOptions, Requests, requestOptionNames, requestOptionsOf } from './requests.ts';
import { startupOptions, type Tuning } from './startup-options.ts';

const DEFAULT_TIMEOUT_MS = 5000;
const GRACE_MS = 5000;

/** The members that remain after this one's removal, and how to connect to them. @internal */
export interface Successors {
  readonly members: readonly { readonly name: string; readonly address: string }[];
  readonly secret?: string | readonly string[];
  readonly tls?: LinkTls;
}

/** A cluster member running in this process. Created by `openMember()`. */
export class Member implements TypedGroupHost {
  readonly requests: Requests;
  /** Used internally. The backups in progress. */
  readonly backups: Backups;
  /** Used internally. The running `lead()` jobs. */
  readonly jobs = new Jobs();
  /** Used internally. Reports the names of the typed machines' commands. */
  readonly commandOffers = new CommandOffers(this);
  readonly #backupCalls: BackupCalls;
  readonly #operatorCalls: OperatorCalls;
  /** Manages learners, which do not vote until they are promoted. */
  readonly learners = new Learners(
    (command, options) => this.proposeSystem(command, options),
    (member) => memberIdIn(this, member),
  );
  /** Set as soon as this member stops because it was removed. @internal */
  successors: Successors | undefined;
  /** Set in a cluster that manages its own membership. @internal */
  manager: MemberManager | undefined;
  /** Whether this member has stopped because it is no longer part of the cluster. @internal */
  wasRemoved = false;
  /** The address that peers connect to. @internal */
  readonly advertise: string;
  readonly electionTimeoutMs: number;
  /** The address of the peer listener. */
  readonly address: Address;
  readonly defaultTimeoutMs: number;
  readonly #ports: Ports;
  readonly #options: MemberOptions;
  #watch: DeadMemberWatch | undefined;
  readonly #driver: Driver;
  readonly #startup: Startup;
  readonly #links: LinkDriver;
  readonly #disk: DiskDriver;
  readonly #lock: DirectoryLock;
  readonly #groups: MemberGroups;
  readonly #events = new RaftEvents();
  readonly #membershipListeners = new Set<() => void>();
  /** @internal What `close()` waits for while the member still runs. None may reject, or take long. */
  readonly farewells = new Set<() => Promise<void> | undefined>();
  readonly #cleanups: (() => Promise<void>)[] = [];
  #ended: QuorateError | null | undefined;
  #settleOpened: ((error: QuorateError | null) => void) | undefined;
  #settleJoined: (error: QuorateError | null) => void = () => {};
  #settleClosed: (error: QuorateError | null) => void = () => {};
  #handOver: Promise<void> | undefined;
  readonly #leaderChanges = new LeaderChanges();
  readonly #leaderLog: LeaderLog;
  #registry: Registry | undefined;
  #reloaded: Credentials | undefined;
  #memberHandler: ((payload: Uint8Array) => Promise<Uint8Array>) | undefined;

  /**
   * Resolves when the member stops: with null after {@link Member.close}, with `removed-member`
   * after its removal from the cluster, or else with the fatal error.
   */
  readonly closed: Promise<QuorateError | null>;

  /**
   * Settles when the member has joined a cluster. This happens before `openMember` resolves, unless
   * the member has `peers` and an empty directory and is still waiting for them.
   */
  readonly joined: Promise<void>;

  /** Use {@link openMember}. */
  constructor(init: {
    readonly ports: Ports;
    readonly options: MemberOptions;
    readonly lock: DirectoryLock;
    readonly links: LinkDriver;
    /** The address of the peer listener. */
    readonly address: Address;
    readonly advertise: string;
    readonly tuning: Tuning;
  }) {
    const { ports, options, lock, links, address, advertise, tuning } = init;
    this.address = address;
    this.#options = options;
    this.advertise = advertise;
    this.#ports = ports;
    this.#lock = lock;
    this.#links = links;
    const { logger } = this;
    const mayRetry = () => this.#startup.engine !== undefined && !this.isClosing;
    const retries = { clock: ports.clock, logger, mayRetry };
    this.#disk = new DiskDriver(
      tuning.retriesDisk ? retryingDisk(ports.disk, retries) : ports.disk,
    );
    this.#leaderLog = new LeaderLog(logger);
    this.#groups = new MemberGroups(this, ports, logger, tuning.isLegacy);
    const { slowRequestMs = slowRequestDefaults.slowRequestMs } = options;
    const nowMs = (): number => ports.clock.monotonicMs();
    this.backups = new Backups(this, options.name, ports);
    this.#operatorCalls = new OperatorCalls(this, options.changesFromOutside ?? true);
    this.#operatorCalls.isManaged = tuning.isManaged === true;
    this.#backupCalls = new BackupCalls(ports, (asked, isWhole) => this.#backup(asked, isWhole));
    // A new replica's own reads wait until it has copied the data.
    const isSlowExpected = () => this.manager?.hasCaughtUp === false;
    const watch = new RequestWatch({ nowMs, logger, options: { slowRequestMs }, isSlowExpected });
    this.requests = new Requests(watch, {
      endOfTurn: (callback) => ports.clock.endOfTurn(callback),
    });
    this.defaultTimeoutMs = options.requestTimeoutMs ?? DEFAULT_TIMEOUT_MS;
    this.closed = new Promise((resolve) => {
      this.#settleClosed = resolve;
    });
    this.joined = new Promise((resolve, reject) => {
      this.#settleJoined = (error) => (error === null ? resolve() : reject(error));
    });
    // Callers need not await `joined`, so avoid an unhandled rejection.
    this.joined.catch(() => {});
    const startup = startupOptions(ports, options, { advertise, tuning });
    this.#startup = new Startup({ ...startup, wake: () => this.#driver.wake() });
    const { tickMs, electionTicks } = startup.settings;
    this.electionTimeoutMs = tickMs * electionTicks;
    this.#driver = new Driver({
      startup: this.#startup,
      clock: ports.clock,
      logger,
      disk: this.#disk,
      links,
      tickMs,
      beatTicks: tuning.rests ? beatTicksOf(startup.settings) : undefined,
      hidesAdditions: tuning.hidesAdditions === true,
      handle: (effect) => this.#handle(effect),
    });
  }

  /** Called by {@link openMember}. Starts the member and resolves when it accepts requests. */
  open(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#settleOpened = (error) => (error === null ? resolve() : reject(error));
      this.#driver.start();
    });
  }

  /** The data directory, as passed to `openMember()`. */
  get dataDir(): string {
    return this.#options.dataDir;
  }

  /** This member's name, which is generated if `cluster` is set and `name` is not. */
  get name(): string {
    return this.#options.name;
  }

  /** This member's id. */
  get id(): MemberId {
    if (!this.#isAwaited) return this.engine.self;
    return this.members().find(({ name }) => name === this.#options.name)?.id ?? NO_MEMBER;
  }

  /** Whether this member is still waiting to bootstrap or join a cluster. */
  get #isAwaited(): boolean {
    return this.#startup.engine === undefined && this.#ended === undefined;
  }

  /** The number of open connections: one for each connected peer, plus those of clients. */
  get openConnections(): number {
    return this.#links.openConnections;
  }

  /** @hidden */
  get engine(): Engine {
    this.#checkOpen();
    const { engine } = this.#startup;
    if (engine !== undefined) return engine;
    throw new QuorateError('no-leader', 'this member is not part of a cluster yet');
  }

  /** Used internally. Whether the member is shutting down or has stopped. */
  get isClosing(): boolean {
    return this.#ended !== undefined;
  }

  /**
   * @internal Runs `cleanup` when the member stops, before it unlocks its directory. Cleanups run in
   * reverse order. @throws QuorateError `closing`
   */
  addCleanup(cleanup: () => Promise<void>, { isLast = false } = {}): void {
    this.#checkOpen();
    if (isLast) this.#cleanups.push(cleanup);
    else this.#cleanups.unshift(cleanup);
  }

  #checkOpen(): void {
    if (this.#ended === undefined) return;
    const why =
      this.#ended === null
        ? 'this member has closed'
        : `this member has stopped: ${this.#ended.message}`;
    throw new QuorateError('closing', why, { cause: this.#ended ?? undefined });
  }

  /** Used internally. The configured logger, or the default one. */
  get logger(): Logger {
    return this.#options.logger ?? this.#ports.logger;
  }

  /** @internal */
  get random(): Ports['random'] {
    return this.#ports.random;
  }

  /** @hidden Called by the peer transport. */
  deliver(event: Event): void {
    this.#driver.dispatch(event);
  }

  /** Used internally. Sets a timer on the member's clock. */
  after(delayMs: number, callback: () => void): Cancel {
    return this.#ports.clock.after(delayMs, callback);
  }

  nowMs(): number {
    return this.#ports.clock.monotonicMs();
  }

  wallMs(): number {
    return wholeMs(this.#ports.clock.wallMs());
  }

  /** @internal */
  wake(): void {
    this.#driver.wake();
  }

  /** Has no effect. @internal */
  postponeTurn(): void {}

  /** Has no effect. @internal */
  expectAppend(): void {}

  /** @hidden */
  dispatch(event: Event): void {
    this.#checkOpen();
    this.#driver.dispatch(event);
  }

  /**
   * Opens a group with this state machine, creating the group if needed. Every member opens its
   * groups on each start. This needs a quorum: unless `timeoutMs` or `requestTimeoutMs` is set, the
   * call waits indefinitely and logs which members are missing.
   *
   * @throws QuorateError `invalid-name`, `group-open`, `timeout`, `aborted`, `over-quota`, `closing`
   */
  group<Definition extends AnyDefinition>(
    name: string,
    definition: Definition,
    options?: RequestOptions,
  ): Promise<TypedGroup<Definition>>;
  group<State extends Machine>(
    name: string,
    machine: State,
    options?: RequestOptions,
  ): Promise<Group<State>>;
  async group(
    name: string,
    stated: AnyDefinition | Machine,
    options: RequestOptions = {},
  ): Promise<Group> {
    options = readOptions(options, requestOptionNames);
    const enter: EnterGroup = (group, machine) => this.#openGroup(group, machine, options);
    try {
      if (this.#addsWhileStarting(name)) await this.#checkOpenGroups(options);
      return await this.#groups.open(name, stated, enter);
    } catch (error) {
      // Only a member that stops takes back its claim on the backup.
      if (isMisfit(error) && !this.isClosing && this.engine.holdsRequests) {
        this.stop(error);
        await this.closed;
      }
      throw await this.#startError(error);
    }
  }

  get #isStarting(): boolean {
    return this.manager?.hasCaughtUp === false;
  }

  #addsWhileStarting(name: string): boolean {
    if (!this.#isStarting || this.engine.holdsRequests) return false;
    return this.#groups.hasTyped && this.engine.system.groupNamed(name) === undefined;
  }

  /** A start that its earlier groups reject must not leave a new group behind. */
  async #checkOpenGroups(options: RequestOptions): Promise<void> {
    try {
      await this.#groups.checked(options);
    } catch (error) {
      if (!isMisfit(error)) throw error;
      this.stop(error);
      throw (await this.closed) ?? error;
    }
  }

  /** Lists the groups known to this member. */
  groups(): readonly GroupInfo[] {
    return this.#isAwaited ? [] : groupInfos(this.engine);
  }

  /**
   * Permanently deletes a group and its data on all members. Offline members delete it when they
   * return. The name can be reused.
   * @throws QuorateError `unknown-group`, `invalid-name`, `timeout`, `aborted`
   */
  async deleteGroup(name: string, options: RequestOptions = {}): Promise<void> {
    options = readOptions(options, requestOptionNames);
    checkGroupName(name);
    const known = this.engine.system.groupNamed(name);
    if (known === undefined)
      throw new QuorateError('unknown-group', `group ${name} does not exist`);
    await this.proposeSystem({ type: 'remove-group', id: known.id }, options);
    await this.#groups.gone(known.id);
  }

  /**
   * Backs up the groups open on this member in sequence, each at its own applied index. The
   * result's `groups` lists those captured so far, and `missing` those that are not open here.
   * @param options.groups the groups to include. Default: all.
   * @throws QuorateError `unknown-group`, `closing`; while iterating, the errors of `Group.backup`
   */
  backup(options: BackupOptions & { readonly groups?: readonly string[] } = {}): Backup {
    return this.#backup(options, false);
  }

  #backup(given: Parameters<typeof backupOf>[1], isWhole: boolean): Backup {
    const options = readOptions(given, { ...backupOptionNames, groups: 'list' });
    return backupOf(this.engine, options, { backups: this.backups, groups: this.#groups }, isWhole);
  }

  /**
   * Restores a group from a backup under an unused name, and opens it. Its state, sessions and time
   * are preserved, and indexes and terms continue from the backup. Other members join as they open
   * the group. A backup of an earlier machine version is migrated like a running group.
   *
   * @param options.group the group to restore, if the backup has several
   * @throws QuorateError `group-exists`, `backup-damaged`, `format-too-new`, `wrong-machine`,
   *   `machine-too-old`, `machine-too-new`, `unknown-group`: then nothing was written; and as
   *   {@link Member.group}
   */
  async restoreGroup<Definition extends AnyDefinition>(
    name: string,
    definition: Definition,
    source: BackupSource,
    options?: RestoreGroupOptions,
  ): Promise<TypedGroup<Definition>>;
  async restoreGroup<State extends Machine>(
    name: string,
    machine: State,
    source: BackupSource,
    options?: RestoreGroupOptions,
  ): Promise<Group<State>>;
  async restoreGroup(
    name: string,
    machine: AnyDefinition | Machine,
    source: BackupSource,
    options: RestoreGroupOptions = {},
  ): Promise<Group> {
    options = readOptions(options, restoreGroupOptionNames);
    checkGroupName(name);
    checkMachine(machine);
    const { bumpTerm } = options;
    const { disk, crypto, clock } = this.#ports;
    const host: RestoreHost = {
      engine: this.engine,
      disk,
      crypto,
      clock,
      propose: (command) => this.proposeSystem(command, requestOptionsOf(options)),
    };
    await placeGroup(host, { name, machine, source, group: options.group, bumpTerm });
    const enter: EnterGroup = (group, stated) => this.#openGroup(group, stated, options);
    return this.#groups.open(name, machine, enter);
  }

  #openGroup(name: string, machine: Machine, options: RequestOptions): Promise<number> {
    // Opening a group waits for members that may be started much later, so there is no default
    // timeout.
    const { timeoutMs = this.#options.requestTimeoutMs ?? Number.POSITIVE_INFINITY } = options;
    const deadlineMs = this.nowMs() + timeoutMs;
    const request = { name, machine, deadlineMs };
    return this.requests.ask<number>(
      options,
      (ticket) => this.dispatch({ type: 'open-group', ticket, ...request }),
      (ticket) => this.dispatch({ type: 'cancel-open', ticket }),
    );
  }

  /** Lists the members known to this member. */
  members(): readonly MemberInfo[] {
    return this.#isAwaited ? awaitedMembers(this.#options) : memberInfos(this.engine);
  }

  /**
   * With the `cluster` option, resolves when the groups have caught up and the cluster can survive
   * the loss of a replica. Call it after opening all groups, before reporting readiness. It has no
   * timeout by default. The member keeps the data of the groups that are not open. Without `cluster`,
   * it resolves once this member has joined and replayed its log.
   * @throws QuorateError `replica-diverged`, `wrong-machine`, `machine-too-old` or `machine-too-new` if
   *   this code does not fit a group's data; `timeout`, `aborted`, `closing`, `removed-member`
   */
  async ready(options: RequestOptions = {}): Promise<void> {
    options = readOptions(options, requestOptionNames);
    try {
      await (this.manager?.ready(options) ?? this.joined.then(() => this.#groups.checked(options)));
    } catch (error) {
      throw await this.#startError(error);
    }
  }

  /** The process may exit on this error, so a member that its data has rejected cleans up first. */
  async #startError(error: unknown): Promise<unknown> {
    return isMisfit(this.#ended) ? this.closed : error;
  }

  /**
   * The roles, fault tolerance and backup age; undefined unless all members have `cluster`.
   * @throws QuorateError `no-leader`, `timeout`, `closing`
   */
  async clusterStatus(): Promise<ManagedStatus | undefined> {
    return this.manager?.status();
  }

  /**
   * Returns this member's metrics in Prometheus format; docs/reference/metrics.md lists them.
   * @throws QuorateError `closing`
   */
  metrics(): Promise<string> {
    return this.metricsRegistry.metrics();
  }

  /** The metrics as a registry, to merge with the application's of `@prometheus-io/client` or `prom-client`. */
  get metricsRegistry(): MetricsRegistry {
    const { requests } = this;
    const parts = { requests, leaderChanges: this.#leaderChanges };
    this.#registry ??= memberRegistry(requests.watch, () =>
      this.#isAwaited ? undefined : memberStats(this.#options.name, this.engine, parts),
    );
    return this.#registry as MetricsRegistry;
  }

  /** Calls `listener` after each change of members, groups or configurations. */
  onMembership(listener: () => void): () => void {
    checkListener(listener);
    this.#membershipListeners.add(listener);
    return () => this.#membershipListeners.delete(listener);
  }

  /** Sets the handler for store requests from remote clients. */
  onStoreCall(answer: OperatorAnswer): void {
    this.#operatorCalls.application = answer;
  }

  /**
   * Calls `listener` with the Raft events of all local groups: roles, terms, votes, appends,
   * commits, applies and configurations. Returns a function that unsubscribes.
   * @throws QuorateError `closing`
   */
  onRaft(listener: (event: RaftEvent) => void, options: RaftEventOptions = {}): () => void {
    checkListener(listener);
    options = readOptions(options, { messages: 'boolean' });
    this.#checkOpen();
    return this.#events.listen(listener, options);
  }

  /**
   * Calls another member's {@link Member.onAsked} handler, independently of any group.
   * @throws QuorateError `unreachable`, `timeout`, `aborted`, or what the handler throws
   */
  async ask(
    nameOrId: MemberId | string,
    payload: Uint8Array,
    options: RequestOptions = {},
  ): Promise<Uint8Array> {
    checkBytes('a request', payload);
    const member = memberIdIn(this, nameOrId);
    options = readOptions(options, requestOptionNames);
    const deadlineMs = this.nowMs() + (options.timeoutMs ?? this.defaultTimeoutMs);
    return this.requests.ask<Uint8Array>(
      options,
      (ticket) => this.dispatch({ type: 'call-member', ticket, member, payload, deadlineMs }),
      () => {},
    );
  }

  /** Sets the handler for {@link Member.ask} requests from other members. */
  onAsked(handler: (payload: Uint8Array) => Promise<Uint8Array>): void {
    this.#memberHandler = handler;
  }

  /**
   * Permanently removes a member, which then shuts down. Its id is never reused. Resolves once it
   * has left every group open on this member, so that it is safe to stop another member.
   * @param member its id, or its name
   * @throws QuorateError `unsafe-change` if the other voters would have no live majority,
   *   `unknown-member`, `ambiguous-member`, `timeout`, `aborted`
   */
  async removeMember(member: MemberId | string, options: RemoveMemberOptions = {}): Promise<void> {
    options = readOptions(options, removeMemberOptionNames);
    const request = { ...requestOptionsOf(options), force: options.force === true, member };
    await removeMember(this, (command, limits) => this.proposeSystem(command, limits), request);
  }

  /** @internal */
  removeForOperator(member: MemberId, force: boolean): Promise<void> {
    const request = { member, force, isRemote: true };
    return removeMember(this, (command, limits) => this.proposeSystem(command, limits), request);
  }

  /**
   * Updates the address of a member that cannot announce the change itself.
   * @throws QuorateError `unknown-member`, `timeout`, `aborted`
   */
  async setMemberAddress(
    member: MemberId | string,
    address: string,
    options: RequestOptions = {},
  ): Promise<void> {
    const id = memberIdIn(this, member);
    await this.proposeSystem({ type: 'update-member', id, address }, options);
  }

  /** The credentials of new connections. @internal */
  get credentials(): Credentials | undefined {
    return this.#links.credentials;
  }

  /**
   * Replaces the TLS certificates for new connections. The member must have been opened with TLS.
   * @throws QuorateError `tls-failed`; then the old ones stay in use
   */
  reload(credentials: Credentials): void {
    this.#links.reload(credentials);
    this.#reloaded = credentials;
  }

  /**
   * Signals `lead()` jobs to stop and waits for them, then transfers leadership, notifies peers,
   * seals the log and stops. Pending requests reject with code `closing`. With `cluster`, it first
   * leaves the cluster, or seals the backup if it is the last member.
   *
   * @param options.graceMs how long to wait for jobs. Default 5,000.
   */
  close(options: { readonly graceMs?: number } = {}): Promise<void> {
    const { graceMs = GRACE_MS } = readOptions(options, { graceMs: 'number' });
    this.#handOver ??= this.#close(graceMs);
    return this.#handOver;
  }

  /** Closes without leaving the cluster, because another process takes over. @internal */
  closeInPlace(): Promise<void> {
    this.#handOver ??= this.#close(GRACE_MS, true);
    return this.#handOver;
  }

  /** Stops at once, with `error` as the reason. @internal */
  stop(error: QuorateError): void {
    this.#startup.engine?.stop(error);
    this.#driver.wake();
  }

  async #close(graceMs: number, keepsPlace = false): Promise<void> {
    this.manager?.beginClose();
    const jobs = this.jobs.end(graceMs, (delayMs, callback) => this.after(delayMs, callback));
    // Without running jobs, shutdown starts synchronously.
    if (jobs !== undefined) await jobs;
    if (this.manager !== undefined && !keepsPlace && !this.isClosing) await this.manager.leave();
    const farewells = [...this.farewells].flatMap((farewell) => farewell() ?? []);
    if (farewells.length > 0) await Promise.all(farewells);
    if (this.#ended === undefined) this.#driver.dispatch({ type: 'close' });
    await this.closed;
  }

  /** @internal */
  async proposeSystem(command: SystemCommand, options: RequestOptions = {}): Promise<unknown> {
    options = readOptions(options, requestOptionNames);
    const deadlineMs = this.nowMs() + (options.timeoutMs ?? this.defaultTimeoutMs);
    const bytes = encodeSystemCommand(command);
    const request = {
      type: 'propose',
      group: 0,
      command: bytes,
      timeMs: this.wallMs(),
      requiredTerm: 0,
      // A full member must be able to give its vote away.
      makesRoom: command.type === 'assign-voters',
      deadlineMs,
    } as const;
    return this.requests.ask(
      options,
      (ticket) => this.dispatch({ ...request, ticket }),
      (ticket) => this.dispatch({ type: 'cancel', group: 0, ticket }),
    );
  }

  #handle(effect: MemberEffect): void {
    switch (effect.type) {
      case 'answer':
        return this.requests.settle(effect.ticket, effect.outcome);
      case 'waiting':
        return this.#settleOpened?.(null);
      case 'opened':
        this.#events.begin(this.engine);
        this.#settleJoined(null);
        this.#beginDiscovery();
        this.#groups.sweep(this.engine);
        return this.#settleOpened?.(null);
      case 'leadership': {
        const { role, term, leader } = effect;
        this.#leaderChanges.note(effect.group, leader);
        this.#leaderLog.note(this.#startup.engine!, effect);
        const isLeader = role === 'leader';
        return this.#groups.get(effect.group)?.leadershipChanged({ role, term, leader, isLeader });
      }
      case 'membership':
        // Skip the listeners after this member's own removal: it has stopped, so they could read
        // nothing.
        if (this.isClosing) return;
        if (this.#startup.engine !== undefined) this.#groups.sweep(this.#startup.engine);
        for (const listener of this.#membershipListeners) listener();
        return;
      case 'group-deleted':
        this.#leaderLog.forget(effect.group);
        this.backups.stop(deletedError(effect.group), effect.group);
        return this.#groups.deleted(effect.group);
      case 'called':
        return this.#handleCall(
          effect.call,
          this.#groups.get(effect.group)?.answerLeaderCall(effect.payload),
        );
      case 'member-called':
        return this.#handleCall(effect.call, this.#handleMemberCall(effect.payload));
      case 'operator-called':
        return this.#handleCall(effect.call, this.#operatorCalls.answer(effect.payload));
      case 'backup-called':
        return this.#handleCall(effect.call, this.#backupCalls.answer(effect.payload));
      case 'closed':
        void this.#end(effect.error);
    }
  }

  async #handleMemberCall(payload: Uint8Array): Promise<Uint8Array> {
    if (this.#memberHandler !== undefined) return this.#memberHandler(payload);
    throw new QuorateError(
      'unknown-command',
      'this member has no handler for calls from other members',
    );
  }

  /** Responds to an incoming call. The response is sent in the engine's next turn. */
  #handleCall(call: number, answered: Promise<Uint8Array> | undefined): void {
    resultOf(answered, (result) => {
      this.#startup.engine?.answerCall(call, result);
      this.#driver.wake();
    });
  }

  /** Announces this member to discovery and starts watching for dead members. */
  #beginDiscovery(): void {
    const { name, discovery, deadMembers = {}, logger = this.logger } = this.#options;
    if (discovery === undefined) return;
    discovery.announce({ name, address: this.advertise });
    const { clock } = this.#ports;
    this.#watch = new DeadMemberWatch({
      clock,
      logger,
      discovery,
      policy: deadMembers,
      members: () => this.members(),
      leads: () => this.engine.replica(SYSTEM_GROUP)?.role === 'leader',
      remove: ({ id }) => this.removeMember(id),
    });
  }

  #successors(): Successors | undefined {
    const { engine } = this.#startup;
    if (engine === undefined) return undefined;
    const { secret, tls } = this.#options;
    return {
      members: engine.cluster.members.filter(({ id }) => id !== engine.self),
      ...(secret === undefined ? {} : { secret }),
      ...(tls?.credentials && { tls: { ...tls, credentials: this.#reloaded ?? tls.credentials } }),
    };
  }

  async #end(error: QuorateError | null): Promise<void> {
    if (this.#ended !== undefined) return;
    this.wasRemoved = error?.code === 'removed-member';
    if (this.wasRemoved && this.manager?.isLeaving === true) error = null;
    this.#ended = error;
    this.manager?.stopped(error);
    if (error?.code === 'removed-member') this.successors = this.#successors();
    this.#driver.stop();
    this.#watch?.stop();
    // Backups must stop iterating over stores before those close.
    this.backups.stop(new QuorateError('closing', 'this member has closed'));
    this.#backupCalls.stop();
    const { code, message } = error ?? new QuorateError('closing', 'this member has closed');
    // The engine has settled the requests whose outcome it knew. The rest may have been applied.
    this.requests.failAll(new QuorateError(code, message, { maybeApplied: true, cause: error }));
    await new Promise<void>((resolve) => this.#links.close(() => resolve()));
    for (const cleanup of this.#cleanups.splice(0)) {
      await cleanup().catch((err: unknown) => this.logger.error({ err }, 'closing a store failed'));
    }
    await this.#groups.closeAll();
    await new Promise<void>((resolve) => this.#disk.close(resolve));
    await new Promise<void>((resolve) => this.#lock.release(() => resolve()));
    this.#settleOpened?.(
      error ?? new QuorateError('closing', 'the member was closed before it finished opening'),
    );
    this.#settleJoined(
      error ?? new QuorateError('closing', 'the member was closed before it joined the cluster'),
    );
    this.#settleClosed(error);
  }
}

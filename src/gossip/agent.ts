/**
 * The application-facing gossip agent. It turns calls into core commands, and effects into
 * promises, iterators and log lines. All protocol logic is in `swim/`.
 */

import { assert } from '../base/assert.ts';
import { QuorateError } from '../base/errors.ts';
import { readOptions } from '../base/known-options.ts';
import type { Cancel } from '../ports/callbacks.ts';
import type { Clock } from '../ports/clock.ts';
import type { Random } from '../ports/random.ts';
import type { Address, Streams } from '../ports/streams.ts';
import type {
  GossipCommand,
  GossipStatistics,
  KeyOperation,
  Member,
  QueryKey,
} from '../swim/api.ts';
import { type Coordinate, estimateRoundTripMs } from '../swim/coordinate.ts';
import { validText } from '../swim/wire/text.ts';
import { formatAddress } from './address.ts';
import type {
  CloseReason,
  ClusterKeys,
  EventsOptions,
  Gossip,
  JoinOptions,
  JoinResult,
  Members,
  QueryAnswer,
  QueryHandler,
  QueryOptions,
} from './api.ts';
import { joinOptionNames } from './call-options.ts';
import { keyBytes, type ResolvedConfig, readTags } from './config.ts';
import type { Driver, OwnEffect } from './driver.ts';
import { EventHub } from './event-hub.ts';
import type { AgentEvent, UserEvent } from './events.ts';
import { type JoinAttempt, joinResult, resolveAddresses } from './joining.ts';
import type { LogTail } from './log-tail.ts';
import { MembersView } from './members-view.ts';
import { PendingCommands } from './pending-commands.ts';
import { bytesOf, Queries } from './queries.ts';
import type { KeysOutcome } from './rpc/reply.ts';
import { ValuesService } from './values/service.ts';
import type { SharedMap, SharedValue } from './values/shared.ts';

/** The tag that marks members that share values. */
const valuesTag = 'quorate-values';

/** The dependencies of an {@link Agent}. */
export interface AgentOptions {
  readonly config: ResolvedConfig;
  readonly address: Address;
  readonly clock: Clock;
  readonly random: Random;
  readonly streams: Streams;
  readonly log: LogTail;
  /** Callbacks that let the agent's owner persist the keyring and the snapshot. */
  readonly saveKeys: (keys: readonly Uint8Array[]) => Promise<Error | null>;
  readonly stateChanged: () => void;
  /** Releases the agent's resources. `left` is true after a graceful leave. */
  readonly release: (left: boolean) => Promise<void>;
}

/** Implements {@link Gossip}. */
export class Agent implements Gossip {
  readonly name: string;
  readonly address: Address;
  readonly members: Members;
  readonly keys: ClusterKeys;
  readonly closed: Promise<CloseReason>;
  rpcAddress: Address | undefined;
  readonly #options: AgentOptions;
  readonly #view: MembersView;
  readonly #values: ValuesService;
  readonly #hub: EventHub;
  readonly #requests: PendingCommands;
  readonly #queries: Queries;
  /** Members that have exchanged values with us since they last changed. Their tag may be late. */
  readonly #contacted = new Set<string>();
  /** The joins in flight. */
  readonly #joins = new Set<Promise<unknown>>();
  #driver: Driver | undefined;
  #tags: ReadonlyMap<string, string>;
  #closing: Promise<void> | undefined;
  #leaving: Promise<void> | undefined;
  #resolveClosed: (reason: CloseReason) => void = () => {};

  constructor(options: AgentOptions) {
    const { config } = options;
    this.#options = options;
    this.name = config.name;
    this.address = options.address;
    this.#tags = config.tags;
    this.#hub = new EventHub(!config.ignoreOldEvents);
    this.#view = new MembersView(() => this.#running().core);
    this.members = this.#view;
    this.keys = {
      install: async (key) => this.changeKeys({ kind: 'install', key: keyBytes(key) }),
      use: async (key) => this.changeKeys({ kind: 'use', key: keyBytes(key) }),
      remove: async (key) => this.changeKeys({ kind: 'remove', key: keyBytes(key) }),
      list: async () => this.changeKeys({ kind: 'list' }),
    };
    this.#requests = new PendingCommands((command) => this.#command(command));
    this.#queries = new Queries({
      requests: this.#requests,
      command: (command) => this.#command(command),
      failed: (name, err) =>
        options.log.write('warn', 'could not respond to a gossip query', { name, err }),
    });
    this.closed = new Promise((resolve) => {
      this.#resolveClosed = resolve;
    });
    this.#values = new ValuesService({
      ...config.values,
      name: config.name,
      clock: options.clock,
      random: options.random,
      fanout: config.settings.gossipNodes,
      retransmitMult: config.settings.retransmitMult,
      gossipIntervalMs: config.settings.gossipIntervalMs,
      peers: () => this.#valuesPeers(),
      joins: () => [...this.#joins],
      handOverMs: config.settings.broadcastTimeoutMs,
      send: ({ to, bytes }) => this.#sendValues(to, bytes),
      awake: () => this.#announceTags(true),
      warn: (message, fields) => options.log.write('warn', message, fields),
    });
  }

  /** Connects the agent to its driver. Call it once, before any other method. */
  attach(driver: Driver): void {
    this.#driver = driver;
  }

  async join(addresses: readonly string[], options: JoinOptions = {}): Promise<JoinResult> {
    return joinResult(await this.tryJoin(addresses, readOptions(options, joinOptionNames)));
  }

  /** Like {@link join}, but resolves if all fail. It skips the `known` addresses. */
  tryJoin(
    addresses: readonly string[],
    options: JoinOptions,
    known: ReadonlySet<string> = new Set(),
  ): Promise<JoinAttempt> {
    const attempt = this.#join(addresses, options, known).finally(() =>
      this.#joins.delete(attempt),
    );
    this.#joins.add(attempt);
    return attempt;
  }

  async leave(): Promise<void> {
    if (this.#closing !== undefined) return this.#closing;
    await this.leaveCluster();
    await this.stop({ reason: 'left' });
  }

  /** The first half of {@link leave}: notifies the cluster but does not stop the agent. */
  leaveCluster(): Promise<void> {
    this.#leaving ??= this.#leaveCluster();
    return this.#leaving;
  }

  close(): Promise<void> {
    return this.stop({ reason: 'closed' });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.leave();
  }

  setTags(tags: Readonly<Record<string, string>>): void {
    this.replaceTags(readTags(tags));
  }

  event(
    name: string,
    payload: Uint8Array | string = '',
    options: { coalesce?: boolean } = {},
  ): void {
    options = readOptions(options, { coalesce: 'boolean' });
    const { coalesce = false } = options;
    this.#command({
      type: 'user-event',
      name: validText(name),
      payload: bytesOf(payload),
      coalesce,
    });
  }

  events(options: EventsOptions = {}): AsyncIterableIterator<UserEvent> {
    this.#running();
    return this.#hub.events(options);
  }

  query(
    name: string,
    payload: Uint8Array | string = '',
    options: QueryOptions = {},
  ): AsyncIterableIterator<QueryAnswer> {
    this.#running();
    return this.#queries.ask(name, payload, options);
  }

  answer(name: string, handler: QueryHandler): () => void {
    this.#running();
    return this.#queries.answer(name, handler);
  }

  async forceLeave(name: string, options: { prune?: boolean } = {}): Promise<void> {
    options = readOptions(options, { prune: 'boolean' });
    if (this.members.get(name) === undefined) {
      throw new QuorateError('gossip-unknown', `unknown member "${name}"`);
    }
    const { prune = false } = options;
    await this.#requests.ask((request) => ({ type: 'force-leave', request, name, prune }));
  }

  value<T>(name: string): SharedValue<T> {
    return this.#values.shared.value<T>(name);
  }

  map<T>(name: string): SharedMap<T> {
    return this.#values.shared.map<T>(name);
  }

  async pullValues(options: { signal?: AbortSignal } = {}): Promise<string | undefined> {
    options = readOptions(options, { signal: 'signal' });
    return this.#values.pull(options.signal);
  }

  roundTripMs(name: string): number | undefined {
    const ours = this.coordinate();
    const theirs = this.coordinate(name);
    if (ours === undefined || theirs === undefined || name === this.name) return undefined;
    return estimateRoundTripMs(ours, theirs);
  }

  coordinate(name?: string): Coordinate | undefined {
    return this.#running().core.coordinate(name);
  }

  statistics(): GossipStatistics {
    return this.#running().core.statistics();
  }

  /** Returns this member's tags, without the internal tag for shared values. */
  ownTags(): ReadonlyMap<string, string> {
    return this.#tags;
  }

  replaceTags(tags: ReadonlyMap<string, string>): void {
    const before = this.#tags;
    this.#tags = new Map([...tags].filter(([name]) => name !== valuesTag));
    try {
      this.#announceTags(this.members.get(this.name)?.tags.has(valuesTag) ?? false);
    } catch (error) {
      this.#tags = before;
      throw error;
    }
  }

  async changeKeys(operation: KeyOperation): Promise<KeysOutcome> {
    if (operation.kind === 'use') await this.#installWhereMissing(operation.key);
    const outcome = await this.#requests.ask((request) => ({ type: 'keys', request, operation }));
    assert(outcome.type === 'keys', 'unexpected result type for a keyring operation');
    return outcome;
  }

  respond(query: QueryKey, payload: Uint8Array): void {
    this.#command({ type: 'respond', query, payload });
  }

  /** Calls `listener` for each event that `wants` accepts, until cancelled. */
  listen(listener: (event: AgentEvent) => void, wants?: (event: AgentEvent) => boolean): Cancel {
    return this.#hub.listen(listener, wants);
  }

  /** Stops the agent. A second call waits for the first. */
  stop(reason: CloseReason): Promise<void> {
    this.#closing ??= this.#stop(reason);
    return this.#closing;
  }

  /** Handles an output of the gossip protocol core that is not network I/O. */
  effect(effect: OwnEffect): void {
    switch (effect.type) {
      case 'member':
        this.#memberChanged(effect);
        return;
      case 'user-event':
        // The Lamport times have advanced, and they are persisted in the snapshot file.
        this.#options.stateChanged();
        this.#options.log.write('info', `event received: ${effect.name}`);
        this.#hub.emit(effect);
        return;
      case 'query':
        this.#options.stateChanged();
        this.#asked(effect);
        return;
      case 'query-ack':
      case 'query-response':
        this.#queries.answered(effect);
        return;
      case 'done':
        this.#requests.settle(effect.request, effect.outcome);
        return;
      case 'direct':
        this.#values.receive(effect.payload);
        return;
      case 'shared-state':
        // Shared values sync through their own messages, not through push/pull.
        return;
      case 'keyring':
        void this.#options.saveKeys(effect.keys).then((error) => {
          this.#driver?.handle({
            type: 'keyring-saved',
            change: effect.change,
            error: error?.message,
          });
        });
        return;
      case 'shutdown':
        this.#options.log.write('error', 'stopping the gossip agent after a fatal error', {
          reason: effect.reason,
        });
        void this.stop({
          reason: 'failed',
          error: new QuorateError('gossip-name-conflict', effect.reason),
        });
        return;
      case 'log':
        this.#options.log.write(effect.level, effect.message);
        return;
    }
  }

  async #join(
    addresses: readonly string[],
    options: JoinOptions,
    known: ReadonlySet<string>,
  ): Promise<JoinAttempt> {
    options.signal?.throwIfAborted();
    this.#running();
    const { found, failures } = await resolveAddresses(
      this.#options.streams,
      addresses,
      this.address,
    );
    const unknown = found.filter((address) => !known.has(formatAddress(address)));
    if (unknown.length === 0) return { joined: 0, failures };
    const ignoreOldEvents = options.ignoreOldEvents ?? this.#options.config.ignoreOldEvents;
    const outcome = await this.#requests.ask(
      (request) => ({ type: 'join', request, addresses: unknown, ignoreOldEvents }),
      options.signal,
    );
    assert(outcome.type === 'join', 'unexpected result type for a join');
    const later = outcome.failures.map((each) => ({
      ...each,
      address: formatAddress(each.address),
    }));
    return { joined: outcome.joined, failures: [...failures, ...later] };
  }

  /** A member that started after the key was installed would be cut off once the others use it. */
  async #installWhereMissing(key: Uint8Array): Promise<void> {
    const { keys, responses } = await this.changeKeys({ kind: 'list' });
    const holders = keys.get(key.toBase64()) ?? 0;
    if (holders > 0 && holders < responses) await this.changeKeys({ kind: 'install', key });
  }

  async #leaveCluster(): Promise<void> {
    if (this.#values.isAwake) await this.#values.handOver();
    this.#values.close();
    await this.#requests.ask((request) => ({ type: 'leave', request }));
  }

  async #stop(reason: CloseReason): Promise<void> {
    this.#values.close();
    const gone = new QuorateError('gossip-stopped', 'the agent is closed');
    this.#queries.close();
    this.#requests.failAll(gone);
    this.#view.close();
    this.#hub.close();
    await this.#options.release(reason.reason === 'left');
    this.#resolveClosed(reason);
  }

  #running(): Driver {
    if (this.#driver === undefined || this.#closing !== undefined) {
      throw new QuorateError('gossip-stopped', 'the agent is closed');
    }
    return this.#driver;
  }

  #command(command: GossipCommand): void {
    this.#running().handle(command);
  }

  /**
   * Sends a shared-values message, by UDP if it fits. Does nothing once the protocol core has
   * stopped.
   */
  #sendValues(to: string, payload: Uint8Array): void {
    const driver = this.#running();
    if (driver.core.state !== 'running' || !isPresent(driver.core.member(to))) return;
    this.#contacted.add(to);
    const reliable = payload.length > this.#options.config.values.packetBytesMax;
    driver.handle({ type: 'send-direct', to, payload, reliable });
  }

  #announceTags(sharesValues: boolean): void {
    const tags = sharesValues ? new Map([...this.#tags, [valuesTag, '1']]) : this.#tags;
    this.#command({ type: 'set-tags', tags });
  }

  #memberChanged(event: Extract<OwnEffect, { type: 'member' }>): void {
    const { change, member } = event;
    const { log } = this.#options;
    const level = change === 'update' ? 'debug' : 'info';
    log.write(level, `member ${change}: ${member.name} ${formatAddress(member.address)}`);
    this.#options.stateChanged();
    this.#contacted.delete(member.name);
    if (this.#isValuesPeer(member)) this.#values.peerChanged(member.name);
    this.#view.publish({ change, member });
    this.#hub.emit(event);
  }

  /** Returns the other members that share values. One that seems to be leaving may have returned. */
  #valuesPeers(): string[] {
    const members = this.#driver?.core.members() ?? [];
    return members.filter((member) => this.#isValuesPeer(member)).map(({ name }) => name);
  }

  #isValuesPeer(member: Member): boolean {
    const shares = member.tags.has(valuesTag) || this.#contacted.has(member.name);
    return shares && member.name !== this.name && isPresent(member);
  }

  #asked(effect: Extract<OwnEffect, { type: 'query' }>): void {
    const timeLeftMs = Math.max(0, effect.deadlineMs - this.#running().nowMs());
    const { query: key, name, payload, from } = effect;
    const query = { key, name, payload, from, timeLeftMs };
    this.#hub.emit({ type: 'query', ...query });
    this.#queries.received(query);
  }
}

function isPresent(member: Member | undefined): boolean {
  return member?.status === 'alive' || member?.status === 'leaving';
}

/** Routes the bus's messages and failures to the adapters of this instance's namespaces. */
import { MessageType } from 'socket.io-adapter';
import { isQuorateError } from '../../base/has-code.ts';
import type { Channel } from '../../store/channels/channel.ts';
import type { Core } from '../../store/runtime/core.ts';
import type { Topic } from '../../store/topics/topic.ts';
import { Bus, type BusListener, type BusMessage, type MessageBus, type PastBatch } from './bus.ts';
import { ChannelBus } from './channel-bus.ts';
import { anonymousUid, Discovery } from './discovery.ts';
import { Presence } from './presence.ts';
import { SocketProgress } from './resume-points.ts';

const warnEveryMs = 30_000;

export interface RoutedAdapter extends BusListener {
  /** Sends a heartbeat now. */
  greet(): void;
}

/** The store may come from another copy of this package, so `instanceof` cannot tell these apart. */
export type Medium =
  | { readonly isDurable: true; readonly topic: Topic<Uint8Array> }
  | { readonly isDurable: false; readonly channel: Channel<Uint8Array> };

interface Peer {
  readonly nsp: string;
  readonly seenMs: number;
  /** The id under which the peer's server holds a key while it is alive. */
  readonly server: string | undefined;
}

export class Router implements BusListener {
  readonly bus: MessageBus;
  readonly discovery: Discovery;
  readonly progress = new SocketProgress(() => this.bus.deliveredUpTo);
  readonly #core: Core;
  readonly #topic: string;
  #presence: Presence | undefined;
  readonly #heartbeatTimeoutMs: number;
  readonly #adapters = new Map<string, Set<RoutedAdapter>>();
  /** Live adapters by id, so that a namespace created later knows its peers from the start. */
  readonly #peers = new Map<string, Peer>();
  readonly #warnedMs = new Map<string, number>();

  constructor(
    core: Core,
    medium: Medium,
    options: { readonly timeoutMs: number; readonly heartbeatTimeout: number },
  ) {
    this.#core = core;
    this.#heartbeatTimeoutMs = options.heartbeatTimeout;
    // Servers on a channel cannot answer those on the topic of the same name.
    this.#topic = medium.isDurable ? medium.topic.name : `${medium.channel.name}/channel`;
    this.discovery = new Discovery(core.clock, options.heartbeatTimeout, () =>
      this.#awaitsServer(),
    );
    this.bus = medium.isDurable
      ? new Bus(core, medium.topic, options.timeoutMs, this)
      : new ChannelBus(core, medium.channel, options.timeoutMs, this);
  }

  add(nsp: string, adapter: RoutedAdapter): void {
    this.#adapters.set(nsp, (this.#adapters.get(nsp) ?? new Set<RoutedAdapter>()).add(adapter));
    this.bus.subscribe();
    this.#presence ??= this.#newPresence();
    this.#forgetSilentPeers();
    for (const [uid, peer] of this.#peers)
      if (peer.nsp === nsp) adapter.received({ type: MessageType.HEARTBEAT, uid, nsp }, '');
  }

  remove(nsp: string, adapter: RoutedAdapter): void {
    const adapters = this.#adapters.get(nsp);
    if (adapters?.delete(adapter) && adapters.size === 0) this.#adapters.delete(nsp);
    if (this.#adapters.size > 0) return;
    this.bus.unsubscribe();
    this.#presence?.stop();
    this.#presence = undefined;
    this.#peers.clear();
  }

  /** The id that this server's heartbeats carry. */
  get server(): string | undefined {
    return this.#presence?.id;
  }

  /** Whether the adapter's server is known to be alive, however long it has been silent. */
  isPresent(uid: string): boolean {
    return this.#presence?.has(this.#peers.get(uid)?.server) === true;
  }

  /** Heartbeats are needed unless every server has a presence key, which shows that it is alive. */
  get needsHeartbeats(): boolean {
    this.#forgetSilentPeers();
    if (this.#presence?.has(this.server) !== true) return true;
    for (const uid of this.#peers.keys()) if (!this.isPresent(uid)) return true;
    return false;
  }

  /**
   * Forgets and rediscovers the peers after messages may have been lost. Without heartbeats, an
   * adapter whose closing was missed would otherwise be counted for as long as its server lives.
   */
  resumed(): void {
    if (this.#presence === undefined) return;
    this.#presence.stop();
    this.#presence = this.#newPresence();
    for (const [uid, peer] of this.#peers) this.#peers.set(uid, { ...peer, server: undefined });
    this.#forEach((adapter) => adapter.resumed());
  }

  received(message: BusMessage, offset: string): void {
    const { type, uid, nsp } = message;
    if (type === MessageType.ADAPTER_CLOSE) this.#peers.delete(uid);
    else if (uid !== anonymousUid) this.#receive(message);
    for (const adapter of this.#adapters.get(nsp) ?? [])
      this.guard(() => adapter.received(message, offset));
    this.discovery.received(message);
  }

  recalled(batch: PastBatch): void {
    this.discovery.recall(batch);
  }

  failed(err: unknown): void {
    const code = isQuorateError(err) ? err.code : '';
    const text = 'the Socket.IO adapter could not exchange a message with the other instances';
    if (code === 'closing') this.#core.logger.debug({ err }, text);
    else this.#warn(code, err, text);
    this.#forEach((adapter) => adapter.failed(err));
  }

  dropped(err: unknown): void {
    const text =
      'the store closed before it had confirmed Socket.IO messages, so other instances may miss them: close the store last';
    this.#warn('closing', err, text);
  }

  fellBehind(): void {
    this.#forEach((adapter) => adapter.fellBehind());
    this.resumed();
  }

  /** An exception in the application's listener must not stop the delivery of other messages. */
  guard(callListeners: () => void): void {
    try {
      callListeners();
    } catch (err) {
      this.#core.logger.error({ err }, 'a Socket.IO listener threw an exception');
    }
  }

  #warn(kind: string, err: unknown, text: string): void {
    const { clock, logger } = this.#core;
    const nowMs = clock.monotonicMs();
    const warns = nowMs - (this.#warnedMs.get(kind) ?? -warnEveryMs) >= warnEveryMs;
    if (warns) this.#warnedMs.set(kind, nowMs);
    logger[warns ? 'warn' : 'debug']({ err }, text);
  }

  #receive(message: BusMessage): void {
    const { type, uid, nsp } = message;
    const known = this.#peers.get(uid);
    if (known === undefined) this.#forgetSilentPeers();
    const isInitial = type === MessageType.INITIAL_HEARTBEAT;
    const isHeartbeat = isInitial || type === MessageType.HEARTBEAT;
    const { server } = isHeartbeat ? Object(Reflect.get(message, 'data')) : (known ?? {});
    // All namespaces answer a new server, because it may create any of them later.
    if (isInitial && server !== this.server && (server === undefined || !this.#knows(server)))
      this.#forEach((adapter) => adapter.greet());
    this.#peers.set(uid, { nsp, server, seenMs: this.#core.clock.monotonicMs() });
  }

  #knows(server: string): boolean {
    for (const peer of this.#peers.values()) if (peer.server === server) return true;
    return false;
  }

  #awaitsServer(): boolean {
    if (this.#presence === undefined) return false;
    const { isKnown, servers, id } = this.#presence;
    return !isKnown || [...servers].some((server) => server !== id && !this.#knows(server));
  }

  #newPresence(): Presence {
    // A presence key outlives a crashed server by the session's TTL, so use one only if that
    // detects the crash no later than heartbeats would.
    const holdsKey = this.#core.sessionTtlMs <= this.#heartbeatTimeoutMs;
    // With neither keys nor history, only waiting reveals the other servers.
    if (!holdsKey && !this.bus.isDurable)
      this.recalled({ messages: [], sentMs: this.#core.clock.wallMs(), followsGap: true });
    return new Presence(this.#core, this.#topic, holdsKey, {
      acquired: () => this.#forEach((adapter) => adapter.greet()),
      changed: () => this.discovery.recheck(),
    });
  }

  #forEach(notify: (adapter: RoutedAdapter) => void): void {
    for (const adapters of this.#adapters.values())
      for (const adapter of adapters) this.guard(() => notify(adapter));
  }

  #forgetSilentPeers(): void {
    const oldestMs = this.#core.clock.monotonicMs() - this.#heartbeatTimeoutMs;
    for (const [uid, { seenMs }] of this.#peers)
      if (seenMs < oldestMs && !this.isPresent(uid)) this.#peers.delete(uid);
  }
}

/**
 * The adapter of one namespace. Socket.IO's base class applies an operation locally as soon as it
 * is published. This one applies it when it comes back from the shared topic (the bus), which gives
 * one order on all instances.
 */

import {
  Adapter,
  type BroadcastOptions,
  type ClusterAdapterOptions,
  ClusterAdapterWithHeartbeat,
  type ClusterMessage,
  type ClusterResponse,
  MessageType,
  type Session,
} from 'socket.io-adapter';
import { whenFired } from '../../base/cancel-signal.ts';
import { has } from '../../base/prototypes.ts';
import type { SealedBoxes } from '../../ports/sealed-box.ts';
import { after } from '../../ports/sleep.ts';
import type { Keyspace } from '../../store/keys/keyspace.ts';
import type { Core } from '../../store/runtime/core.ts';
import type { BusMessage } from './bus.ts';
import type { Encoded } from './codec.ts';
import { anonymousUid } from './discovery.ts';
import { type LocalSocket, Outbox, type Overrides } from './outbox.ts';
import { isRecoverable, type Packet, Recovery, type SavedSession } from './recovery.ts';
import type { RoutedAdapter, Router } from './router.ts';
import { ListCollector, type ListedSocket, type ListPart, partsOf } from './socket-lists.ts';

export interface AdapterInit {
  readonly router: Router;
  readonly core: Core;
  readonly boxes: SealedBoxes;
  readonly sessions: Keyspace<Uint8Array>;
  readonly timeoutMs: number;
  readonly heartbeat: ClusterAdapterOptions;
}

/** A broadcast that waits for acknowledgements. */
interface AckRequest {
  deliverLocally(packet: Packet, targets: BroadcastOptions, isPublished: boolean): void;
  counted(clients: number): void;
  acknowledged(response: unknown): void;
  /**
   * The servers whose acknowledgements Socket.IO waits for. Servers that joined later are ignored,
   * because Socket.IO only counts responses.
   */
  peers?: ReadonlySet<string>;
  cancelExpiry?: () => void;
}

/**
 * A `fetchSockets()` request. One without a `publicKey` goes to the base class.
 */
interface ListRequest {
  readonly opts: { readonly rooms: string[]; readonly except: string[] };
  readonly requestId: string;
  readonly publicKey: Uint8Array;
}

/** A pending request, as Socket.IO's base adapter stores it. */
interface PendingRequest {
  readonly timeout: { refresh?(): void };
}

type ForEachTarget = (opts: BroadcastOptions, visit: (socket: LocalSocket) => void) => void;

const appliedBySender: ReadonlySet<MessageType> = new Set([
  MessageType.BROADCAST,
  MessageType.SOCKETS_JOIN,
  MessageType.SOCKETS_LEAVE,
  MessageType.DISCONNECT_SOCKETS,
]);

export class QuorateAdapter extends ClusterAdapterWithHeartbeat implements RoutedAdapter {
  readonly #router: Router;
  readonly #core: Core;
  readonly #boxes: SealedBoxes;
  /** Keyed by the base class's request record, so that collectors are freed with it. */
  readonly #collectors = new WeakMap<object, ListCollector>();
  /** The offset of the recoverable event that is being delivered. */
  #delivering: string | undefined;
  /**
   * True while handling a message. A heartbeat sent then is a reply to a peer, so it is never
   * skipped.
   */
  #isGreeting = false;
  readonly #recovery: Recovery;
  readonly #acks = new Map<string, AckRequest>();
  readonly #outbox = new Outbox();
  /**
   * Per-socket exceptions to a broadcast's recipients. Keyed by the broadcast's flags, the only
   * object that the base class passes on unchanged.
   */
  readonly #overrides = new WeakMap<object, Overrides>();
  /** Pending until this adapter has learned which other servers exist. Never rejects. */
  #discovering: Promise<void> | undefined;
  #isCountingLocally = false;
  #lastRequest = 0;
  #closing: Promise<void> | undefined;
  readonly #unwatchStore: () => void;

  constructor(
    nsp: { readonly name: string },
    { router, core, boxes, sessions, timeoutMs, heartbeat }: AdapterInit,
  ) {
    super(nsp, heartbeat);
    this.#router = router;
    this.#core = core;
    this.#boxes = boxes;
    const { bus, progress } = router;
    this.#recovery = new Recovery({ bus, progress, sessions, timeoutMs, nsp: nsp.name });
    router.add(nsp.name, this);
    this.#overrideTargets();
    this.#keepPresentPeers();
    this.#announce();
    // Older Socket.IO servers never call `close()`, and the base class's timers keep a process alive.
    this.#unwatchStore = whenFired([core.client.closed], () => {
      clearTimeout(Reflect.get(this, 'heartbeatTimer'));
      clearInterval(Reflect.get(this, 'cleanupTimer'));
    });
  }

  /**
   * Does nothing: the constructor announces the adapter, because older Socket.IO never calls
   * `init()`.
   */
  override init(): void {}

  /** Resolves when earlier messages and sessions are stored, or have failed and been reported. */
  override close(): Promise<void> {
    if (this.#closing !== undefined) return this.#closing;
    super.close();
    this.#unwatchStore();
    const leave = (): void => {
      this.#router.remove(this.nsp.name, this);
      for (const { cancelExpiry } of this.#acks.values()) cancelExpiry?.();
    };
    const { bus } = this.#router;
    // Socket.IO discards unwritten packets once this resolves. A second round trip gives the
    // transports time to write them.
    const flushed = this.#outbox.isDraining ? bus.sync().then(() => bus.sync()) : bus.sync();
    this.#closing = flushed.then(leave, () => {
      leave();
      this.#router.resumed();
    });
    return this.#closing;
  }

  override async serverCount(): Promise<number> {
    const isLocal = this.#isCountingLocally;
    this.#isCountingLocally = false;
    if (isLocal) return 1;
    if (this.#discovering !== undefined) await this.#discovering;
    return super.serverCount();
  }

  override broadcast(packet: Packet, opts: BroadcastOptions): Promise<void> {
    if (opts.flags?.local) return super.broadcast(packet, opts);
    return this.#sendBroadcast(packet, opts);
  }

  override broadcastWithAck(
    packet: Packet,
    opts: BroadcastOptions,
    counted: AckRequest['counted'],
    acknowledged: AckRequest['acknowledged'],
  ): void {
    if (opts.flags?.local) {
      super.broadcastWithAck(packet, opts, counted, acknowledged);
      // Socket.IO calls `serverCount()` next and waits for that many servers, so make it return 1.
      this.#isCountingLocally = true;
      return;
    }
    const requestId = `${this.uid}.${++this.#lastRequest}`;
    const forget = (): void => void this.#acks.delete(requestId);
    const request: AckRequest = {
      counted,
      acknowledged,
      deliverLocally: (sent, targets, isPublished) => {
        request.cancelExpiry = after(this.#core.clock, opts.flags?.timeout ?? 0, forget);
        // If the broadcast was not published, withhold this server's client count. Socket.IO then
        // times out instead of reporting success.
        Adapter.prototype.broadcastWithAck.call(
          this,
          sent,
          targets,
          isPublished ? counted : () => {},
          acknowledged,
        );
        // Copy the packet id back, because Socket.IO uses it to remove unanswered callbacks.
        packet.id = sent.id;
      },
    };
    const fixPeers = (): void => {
      request.peers = new Set((Reflect.get(this, 'nodesMap') as Map<string, number>).keys());
    };
    if (this.#discovering === undefined) fixPeers();
    else void this.#discovering.then(fixPeers);
    this.#acks.set(requestId, request);
    this.#sendBroadcast(packet, opts, requestId).catch(() => {
      request.cancelExpiry?.();
      forget();
    });
  }

  override addSockets(opts: BroadcastOptions, rooms: string[]): Promise<void> {
    if (opts.flags?.local) return super.addSockets(opts, rooms);
    return this.#outbox.trackRoomChange(
      this.#send(MessageType.SOCKETS_JOIN, { opts: targetsOf(opts), rooms }),
    );
  }

  override delSockets(opts: BroadcastOptions, rooms: string[]): Promise<void> {
    if (opts.flags?.local) return super.delSockets(opts, rooms);
    return this.#outbox.trackRoomChange(
      this.#send(MessageType.SOCKETS_LEAVE, { opts: targetsOf(opts), rooms }),
    );
  }

  override disconnectSockets(opts: BroadcastOptions, close: boolean): Promise<void> {
    if (opts.flags?.local) return super.disconnectSockets(opts, close);
    return this.#send(MessageType.DISCONNECT_SOCKETS, { opts: targetsOf(opts), close });
  }

  /**
   * Catches up with the shared topic first, so that a disconnected instance fails instead of
   * listing only its own sockets.
   */
  override async fetchSockets(opts: BroadcastOptions): Promise<unknown[]> {
    if (opts.flags?.local) return Adapter.prototype.fetchSockets.call(this, opts);
    await this.#router.bus.sync();
    if (!this.#router.bus.isDurable) await this.#discovering;
    // Socket.IO 4.5 passes no flags, which the base class needs.
    return super.fetchSockets({ ...opts, flags: opts.flags ?? {} });
  }

  override async serverSideEmit(packet: unknown[]): Promise<void> {
    const callback = packet.at(-1);
    if (typeof callback !== 'function') return super.serverSideEmit(packet);
    if (this.#discovering !== undefined) await this.#discovering;
    const answered = new Promise<unknown[]>((resolve) => {
      void super.serverSideEmit([...packet.slice(0, -1), (...args: unknown[]) => resolve(args)]);
    });
    const args = await this.#router.bus.sync().then(
      () => answered,
      (error: unknown) => [error, []],
    );
    this.#router.guard(() => callback(...args));
  }

  override persistSession(session: SavedSession): void {
    const { maxDisconnectionDuration } = this.nsp.server.opts.connectionStateRecovery;
    const socket = this.nsp.sockets.get(session.sid);
    this.#core.tasks
      .run(() => this.#recovery.save(session, socket, maxDisconnectionDuration), true)
      .catch((error: unknown) => this.#router.failed(error));
  }

  /** Socket.IO starts a new session if there is no result, although its types do not say so. */
  override restoreSession(pid: string, offset: string): Promise<Session> {
    return this.#recovery
      .restore(pid, offset)
      .catch((error: unknown) => this.#router.failed(error)) as Promise<Session>;
  }

  /** A socket joins its own room when it connects. */
  override addAll(id: string, rooms: Set<string>): void {
    const socket = this.nsp.sockets.get(id);
    if (socket !== undefined) {
      if (!this.#outbox.watch(socket))
        for (const room of rooms) this.#outbox.changingRoom(socket, room);
      else if (this.nsp.server.opts.connectionStateRecovery) this.#recovery.connected(socket);
    }
    super.addAll(id, rooms);
  }

  override del(id: string, room: string): void {
    const socket = this.nsp.sockets.get(id);
    if (socket !== undefined) this.#outbox.changingRoom(socket, room);
    super.del(id, room);
  }

  override delAll(id: string): void {
    this.#recovery.forget(id);
    super.delAll(id);
  }

  override onResponse(response: ClusterResponse): void {
    const request = this.#acks.get(response.data.requestId);
    if (request?.peers?.has(response.uid) === false) return;
    if (response.type === MessageType.BROADCAST_CLIENT_COUNT)
      request?.counted(response.data.clientCount);
    else if (response.type === MessageType.BROADCAST_ACK)
      request?.acknowledged(response.data.packet);
    else if (has(response.data, 'sealed'))
      this.#collect(response, response.data as object as ListPart);
    else super.onResponse(response);
  }

  received(message: BusMessage, offset: string): void {
    const isOwn = message.uid === this.uid;
    const isEvent = message.type === MessageType.BROADCAST && message.data.requestId === undefined;
    if (isOwn ? !appliedBySender.has(message.type) : this.#closing !== undefined && !isEvent)
      return;
    if (message.type === MessageType.FETCH_SOCKETS && has(message.data, 'publicKey')) {
      this.onMessage({ ...message, type: MessageType.HEARTBEAT });
      this.#listSockets(message.data as ListRequest).catch((error: unknown) =>
        this.#router.failed(error),
      );
      return;
    }
    const copy = { ...message, uid: isOwn ? anonymousUid : message.uid } as ClusterMessage;
    if (copy.type === MessageType.BROADCAST) {
      this.#recovery.hold(message, offset);
      // Work on a copy: delivery modifies the packet, and several servers may share the original.
      const shared = copy.data.packet as Packet;
      const packet = { ...shared, data: [...shared.data] };
      const { opts, outboxId } = copy.data as typeof copy.data & { outboxId: number };
      const flags = { ...opts.flags };
      const targets = { rooms: new Set(opts.rooms), except: new Set(opts.except), flags };
      const overrides = this.#outbox.take(isOwn ? outboxId : 0, targets, !isEvent);
      if (overrides.size > 0) this.#overrides.set(flags, overrides);
      copy.data = { ...copy.data, packet, opts: { ...opts, flags } };
      if (isOwn && copy.data.requestId !== undefined) {
        this.#acks.get(copy.data.requestId)?.deliverLocally(packet, targets, offset !== '');
        return;
      }
    }
    this.#outbox.isApplying = copy.type !== MessageType.BROADCAST && appliedBySender.has(copy.type);
    this.#delivering = isRecoverable(copy) ? offset : undefined;
    this.#isGreeting = true;
    try {
      this.onMessage(copy, offset);
    } finally {
      this.#outbox.isApplying = false;
      this.#delivering = undefined;
      this.#isGreeting = false;
    }
  }

  greet(): void {
    if (this.#closing === undefined)
      void this.#send(MessageType.HEARTBEAT, { server: this.#router.server });
  }

  failed(error: unknown): void {
    if (this.listenerCount('error') > 0) this.emit('error', error);
  }

  resumed(): void {
    if (this.#closing === undefined) this.#announce();
  }

  /**
   * Disconnects the clients after this instance missed messages. When they reconnect,
   * `socket.recovered` tells them that they missed events.
   */
  fellBehind(): void {
    this.#recovery.interrupt();
    for (const socket of this.nsp.sockets.values()) {
      // Forget how far this socket has got now. The connection may close after this instance has
      // skipped the missed messages, and its session must not record the missed events as received.
      this.#router.progress.forget(socket);
      socket.conn.close();
    }
  }

  /** The result is unused: offsets are assigned on delivery. */
  protected override async doPublish(message: ClusterMessage): Promise<string> {
    let data: object | undefined = has(message, 'data') ? message.data : undefined;
    const { type } = message;
    if (type === MessageType.HEARTBEAT && !this.#isGreeting && !this.#router.needsHeartbeats)
      return '';
    if (type === MessageType.HEARTBEAT || type === MessageType.INITIAL_HEARTBEAT)
      data = { server: this.#router.server };
    if (message.type === MessageType.FETCH_SOCKETS) {
      const collector = new ListCollector(this.#boxes, Boolean(message.data.opts.flags.timeout));
      this.#collectors.set(this.#pendingRequest(message.data.requestId)!, collector);
      data = { ...data, publicKey: collector.publicKey };
    }
    await this.#send(type, data);
    return '';
  }

  protected override doPublishResponse(_: string, { type, data }: ClusterResponse): Promise<void> {
    return this.#send(type, data);
  }

  #announce(): void {
    super.init();
    const { bus, discovery } = this.#router;
    const done = (): void => {
      if (this.#discovering === discovering) this.#discovering = undefined;
    };
    // Errors are ignored here: the bus reports them, and `resumed()` announces the adapter again.
    const discovering = bus
      .sync()
      // Servers that start together have not seen each other's messages yet, so wait another round
      // trip.
      .then(() => bus.sync())
      .then(() => discovery.answered(this.nsp.name))
      .then(done, done);
    this.#discovering = discovering;
  }

  /** The base class selects sockets in `apply()`, which its types declare private. */
  #overrideTargets(): void {
    const byRooms: ForEachTarget = Reflect.get(Adapter.prototype, 'apply').bind(this);
    const apply: ForEachTarget = (opts, deliver) => {
      // Read and clear the offset, because an outgoing-packet listener can call `apply` again.
      const offset = this.#delivering;
      this.#delivering = undefined;
      const visit = (socket: LocalSocket): void => {
        if (offset !== undefined) this.#router.progress.sent(socket, offset);
        deliver(socket);
      };
      const overrides = opts.flags && this.#overrides.get(opts.flags);
      if (overrides === undefined) return byRooms(opts, visit);
      byRooms(opts, (socket) => overrides.has(socket) || visit(socket));
      for (const [socket, isRecipient] of overrides) if (isRecipient) visit(socket);
    };
    Reflect.set(this, 'apply', apply);
  }

  /** The base class drops a silent peer in `removeNode()`, which its types declare private. */
  #keepPresentPeers(): void {
    const remove: (uid: string) => void = Reflect.get(this, 'removeNode').bind(this);
    Reflect.set(this, 'removeNode', (uid: string) => this.#router.isPresent(uid) || remove(uid));
  }

  #pendingRequest(requestId: string): PendingRequest | undefined {
    return (Reflect.get(this, 'customRequests') as Map<string, PendingRequest>).get(requestId);
  }

  async #listSockets(request: ListRequest): Promise<void> {
    const { opts, requestId, publicKey } = request;
    const targets = { rooms: new Set(opts.rooms), except: new Set(opts.except) };
    const sockets: ListedSocket[] = await Adapter.prototype.fetchSockets.call(this, targets);
    for (const part of partsOf(sockets, (bytes) => this.#boxes.seal(publicKey, bytes))) {
      // Stop after a failed send. The bus reports the error, and the requester times out.
      const sent = this.#send(MessageType.FETCH_SOCKETS_RESPONSE, { requestId, ...part });
      if (
        await sent.then(
          () => false,
          () => true,
        )
      )
        return;
    }
  }

  #collect(response: ClusterResponse, part: ListPart): void {
    const { requestId } = response.data;
    const request = this.#pendingRequest(requestId);
    const collector = request && this.#collectors.get(request);
    if (request === undefined || collector === undefined) return;
    // Unless the caller has set a timeout, a long list may take as long as its parts keep arriving.
    if (!part.isLast && !collector.hasDeadline) request.timeout.refresh?.();
    const sockets = collector.add(response.uid, part);
    if (sockets === undefined) return;
    const type = MessageType.FETCH_SOCKETS_RESPONSE;
    super.onResponse({ ...response, type, data: { requestId, sockets } });
  }

  #sendBroadcast(packet: Packet, opts: BroadcastOptions, requestId?: string): Promise<void> {
    const outboxId = this.#outbox.nextId();
    const data = { packet, requestId, outboxId, opts: targetsOf(opts) };
    return this.#send(MessageType.BROADCAST, data, (encoded) => {
      if (this.#closing === undefined)
        this.#outbox.add(outboxId, requestId === undefined ? encoded : undefined, opts);
    });
  }

  /**
   * After `close()`, messages are sent anonymously, so that peers do not count this adapter again.
   * `disconnect` listeners can still emit after an empty dynamic namespace has closed.
   */
  #send(
    type: MessageType,
    data: object | undefined,
    accepted?: (part: Encoded) => void,
  ): Promise<void> {
    const uid = this.#closing === undefined ? this.uid : anonymousUid;
    return this.#router.bus.send({ type, uid, nsp: this.nsp.name, data } as BusMessage, accepted);
  }
}

function targetsOf({ rooms, except, flags = {} }: BroadcastOptions) {
  return { rooms: [...rooms], except: [...(except ?? [])], flags };
}

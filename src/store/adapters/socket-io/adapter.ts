/**
 * The adapter of one namespace. Socket.IO's base class applies an operation locally as soon as it is
 * published. This one waits until it comes back from the bus, which gives one order on all instances.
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
import type { Clock } from '../../../ports/clock.ts';
import type { Keyspace } from '../../keys/keyspace.ts';
import { after } from '../../runtime/deadline.ts';
import type { BusListener, BusMessage } from './bus.ts';
import type { Encoded } from './codec.ts';
import { anonymousUid } from './discovery.ts';
import { type LocalSocket, Outbox, type Overrides } from './outbox.ts';
import { type Packet, Recovery, type SavedSession } from './recovery.ts';
import type { Router } from './router.ts';

export interface AdapterInit {
  readonly router: Router;
  readonly clock: Clock;
  readonly sessions: Keyspace<Uint8Array>;
  readonly timeoutMs: number;
  readonly heartbeat: ClusterAdapterOptions;
}

/** A broadcast that waits for acknowledgements. */
interface AckRequest {
  deliverLocally(packet: Packet, targets: BroadcastOptions, isPublished: boolean): void;
  counted(clients: number): void;
  acknowledged(response: unknown): void;
  /** The servers that Socket.IO waits for. An answer from a newer one would upset its count. */
  peers?: ReadonlySet<string>;
  cancelExpiry?: () => void;
}

type ForEachTarget = (opts: BroadcastOptions, visit: (socket: LocalSocket) => void) => void;

const appliedBySender: ReadonlySet<MessageType> = new Set([
  MessageType.BROADCAST,
  MessageType.SOCKETS_JOIN,
  MessageType.SOCKETS_LEAVE,
  MessageType.DISCONNECT_SOCKETS,
]);

export class QuorateAdapter extends ClusterAdapterWithHeartbeat implements BusListener {
  readonly #router: Router;
  readonly #clock: Clock;
  readonly #recovery: Recovery;
  readonly #acks = new Map<string, AckRequest>();
  readonly #outbox = new Outbox();
  /** By a broadcast's flags, the only object that the base class passes on unchanged. */
  readonly #overrides = new WeakMap<object, Overrides>();
  /** Set while the peers are unknown. Never rejects. */
  #discovering: Promise<void> | undefined;
  #isCountingLocally = false;
  #lastRequest = 0;
  #closing: Promise<void> | undefined;

  constructor(
    nsp: { readonly name: string },
    { router, clock, sessions, timeoutMs, heartbeat }: AdapterInit,
  ) {
    super(nsp, heartbeat);
    this.#router = router;
    this.#clock = clock;
    this.#recovery = new Recovery({ bus: router.bus, sessions, timeoutMs, nsp: nsp.name });
    router.add(nsp.name, this);
    this.#overrideTargets();
    this.#announce();
  }

  /** The constructor does this, because older Socket.IO servers never call it. */
  override init(): void {}

  /** Resolves when earlier messages and sessions are stored, or have failed and been reported. */
  override close(): Promise<void> {
    if (this.#closing !== undefined) return this.#closing;
    super.close();
    const leave = (): void => {
      this.#router.remove(this.nsp.name, this);
      for (const { cancelExpiry } of this.#acks.values()) cancelExpiry?.();
    };
    const { bus } = this.#router;
    // Socket.IO discards unwritten packets next. A second round trip lets the transports write them.
    const flushed = this.#outbox.isDraining ? bus.sync().then(() => bus.sync()) : bus.sync();
    this.#closing = flushed.then(leave, leave);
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
      // Socket.IO calls `serverCount()` next and waits for that many, even for a local broadcast.
      this.#isCountingLocally = true;
      return;
    }
    const requestId = `${this.uid}.${++this.#lastRequest}`;
    const forget = (): void => void this.#acks.delete(requestId);
    const request: AckRequest = {
      counted,
      acknowledged,
      deliverLocally: (sent, targets, isPublished) => {
        request.cancelExpiry = after(this.#clock, opts.flags?.timeout ?? 0, forget);
        // Without this server's count, Socket.IO never reports success.
        Adapter.prototype.broadcastWithAck.call(
          this,
          sent,
          targets,
          isPublished ? counted : () => {},
          acknowledged,
        );
        // Socket.IO removes unanswered callbacks by this id.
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

  /** An isolated instance must fail instead of concluding that it is the only one. */
  override async fetchSockets(opts: BroadcastOptions): Promise<unknown[]> {
    if (opts.flags?.local) return Adapter.prototype.fetchSockets.call(this, opts);
    await this.#router.bus.sync();
    return super.fetchSockets(opts);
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
    this.#recovery
      .save(session, maxDisconnectionDuration)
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
      if (this.#outbox.watch(socket)) this.#recovery.connected(socket);
      else for (const room of rooms) this.#outbox.changingRoom(socket, room);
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
    else super.onResponse(response);
  }

  received(message: BusMessage, offset: string): void {
    const isOwn = message.uid === this.uid;
    const isEvent = message.type === MessageType.BROADCAST && message.data.requestId === undefined;
    if (isOwn ? !appliedBySender.has(message.type) : this.#closing !== undefined && !isEvent)
      return;
    const copy = { ...message, uid: isOwn ? anonymousUid : message.uid } as ClusterMessage;
    if (copy.type === MessageType.BROADCAST) {
      this.#recovery.hold(message, offset);
      // Delivery modifies the packet, and several servers may share one bus.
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
    try {
      this.onMessage(copy, offset);
    } finally {
      this.#outbox.isApplying = false;
    }
  }

  failed(error: unknown): void {
    if (this.listenerCount('error') > 0) this.emit('error', error);
  }

  resumed(): void {
    if (this.#closing === undefined) this.#announce();
  }

  /** The clients reconnect, and learn from `recovered` that they have missed events. */
  fellBehind(): void {
    for (const socket of this.nsp.sockets.values()) socket.conn.close();
  }

  /** The result is unused: offsets are assigned on delivery. */
  protected override async doPublish(message: ClusterMessage): Promise<string> {
    await this.#send(message.type, 'data' in message ? message.data : undefined);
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
    // The bus reports a failure, and `resumed()` tries again.
    const discovering = bus
      .sync()
      // Servers that start together are not in each other's history: allow them a round trip.
      .then(() => bus.sync())
      .then(() => discovery.answered(this.nsp.name))
      .then(done, done);
    this.#discovering = discovering;
  }

  /** The base class selects sockets in `apply()`, which its types declare private. */
  #overrideTargets(): void {
    const byRooms: ForEachTarget = Reflect.get(Adapter.prototype, 'apply').bind(this);
    const apply: ForEachTarget = (opts, visit) => {
      const overrides = opts.flags && this.#overrides.get(opts.flags);
      if (overrides === undefined) return byRooms(opts, visit);
      byRooms(opts, (socket) => overrides.has(socket) || visit(socket));
      for (const [socket, isRecipient] of overrides) if (isRecipient) visit(socket);
    };
    Reflect.set(this, 'apply', apply);
  }

  #sendBroadcast(packet: Packet, opts: BroadcastOptions, requestId?: string): Promise<void> {
    const outboxId = this.#outbox.nextId();
    const data = { packet, requestId, outboxId, opts: targetsOf(opts) };
    return this.#send(MessageType.BROADCAST, data, (encoded) => {
      if (this.#closing === undefined)
        this.#outbox.add(outboxId, requestId === undefined ? encoded : undefined, opts);
    });
  }

  /** `disconnect` listeners still emit after an empty dynamic namespace has closed. */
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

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
  deliverLocally(packet: Packet, isPublished: boolean): void;
  counted(clients: number): void;
  acknowledged(response: unknown): void;
  cancelExpiry?: () => void;
}

/** The base class accepts messages from this sender without counting it as a server. */
const anonymousUid = 'emitter';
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
    super.init();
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
    this.#closing = this.#router.bus.sync().then(leave, leave);
    return this.#closing;
  }

  override broadcast(packet: Packet, opts: BroadcastOptions): Promise<void> {
    if (opts.flags?.local) return super.broadcast(packet, opts);
    return this.#send(MessageType.BROADCAST, { packet, opts: targetsOf(opts) });
  }

  override broadcastWithAck(
    packet: Packet,
    opts: BroadcastOptions,
    counted: AckRequest['counted'],
    acknowledged: AckRequest['acknowledged'],
  ): void {
    if (opts.flags?.local) {
      super.broadcastWithAck(packet, opts, counted, acknowledged);
      // Socket.IO waits for a count from every server, even for a local broadcast.
      void this.serverCount().then((servers) => {
        for (let others = 1; others < servers; others++) counted(0);
      });
      return;
    }
    const requestId = `${this.uid}.${++this.#lastRequest}`;
    const forget = (): void => void this.#acks.delete(requestId);
    const request: AckRequest = {
      counted,
      acknowledged,
      deliverLocally: (sent, isPublished) => {
        request.cancelExpiry = after(this.#clock, opts.flags?.timeout ?? 0, forget);
        // Without this server's count, Socket.IO never reports success.
        Adapter.prototype.broadcastWithAck.call(
          this,
          sent,
          opts,
          isPublished ? counted : () => {},
          acknowledged,
        );
        // Socket.IO removes unanswered callbacks by this id.
        packet.id = sent.id;
      },
    };
    this.#acks.set(requestId, request);
    this.#send(MessageType.BROADCAST, { packet, requestId, opts: targetsOf(opts) }).catch(() => {
      request.cancelExpiry?.();
      forget();
    });
  }

  override addSockets(opts: BroadcastOptions, rooms: string[]): Promise<void> {
    if (opts.flags?.local) return super.addSockets(opts, rooms);
    return this.#send(MessageType.SOCKETS_JOIN, { opts: targetsOf(opts), rooms });
  }

  override delSockets(opts: BroadcastOptions, rooms: string[]): Promise<void> {
    if (opts.flags?.local) return super.delSockets(opts, rooms);
    return this.#send(MessageType.SOCKETS_LEAVE, { opts: targetsOf(opts), rooms });
  }

  override disconnectSockets(opts: BroadcastOptions, close: boolean): Promise<void> {
    if (opts.flags?.local) return super.disconnectSockets(opts, close);
    return this.#send(MessageType.DISCONNECT_SOCKETS, { opts: targetsOf(opts), close });
  }

  /** An isolated instance must fail instead of concluding that it is the only one. */
  override async fetchSockets(opts: BroadcastOptions): Promise<unknown[]> {
    if (!opts.flags?.local) await this.#router.bus.sync();
    return super.fetchSockets(opts);
  }

  override async serverSideEmit(packet: unknown[]): Promise<void> {
    const callback = packet.at(-1);
    if (typeof callback !== 'function') return super.serverSideEmit(packet);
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
    if (socket !== undefined) this.#recovery.connected(socket);
    super.addAll(id, rooms);
  }

  override delAll(id: string): void {
    this.#recovery.forget(id);
    super.delAll(id);
  }

  override onResponse(response: ClusterResponse): void {
    const request = this.#acks.get(response.data.requestId);
    if (response.type === MessageType.BROADCAST_CLIENT_COUNT)
      request?.counted(response.data.clientCount);
    else if (response.type === MessageType.BROADCAST_ACK)
      request?.acknowledged(response.data.packet);
    else super.onResponse(response);
  }

  received(message: BusMessage, offset: string): void {
    const isOwn = message.uid === this.uid;
    if (isOwn ? !appliedBySender.has(message.type) : this.#closing !== undefined) return;
    const copy = { ...message, uid: isOwn ? anonymousUid : message.uid } as ClusterMessage;
    if (copy.type === MessageType.BROADCAST) {
      this.#recovery.hold(message, offset);
      // Delivery modifies the packet, and several servers may share one bus.
      const shared = copy.data.packet as Packet;
      const packet = { ...shared, data: [...shared.data] };
      copy.data = { ...copy.data, packet };
      if (isOwn && copy.data.requestId !== undefined) {
        this.#acks.get(copy.data.requestId)?.deliverLocally(packet, offset !== '');
        return;
      }
    }
    this.onMessage(copy, offset);
  }

  failed(error: unknown): void {
    if (this.listenerCount('error') > 0) this.emit('error', error);
  }

  resumed(): void {
    if (this.#closing === undefined) super.init();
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

  /** `disconnect` listeners still emit after an empty dynamic namespace has closed. */
  #send(type: MessageType, data: object | undefined): Promise<void> {
    const uid = this.#closing === undefined ? this.uid : anonymousUid;
    return this.#router.bus.send({ type, uid, nsp: this.nsp.name, data } as BusMessage);
  }
}

function targetsOf({ rooms, except, flags = {} }: BroadcastOptions) {
  return { rooms: [...rooms], except: [...(except ?? [])], flags };
}

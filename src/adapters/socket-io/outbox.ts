/**
 * Tracks an adapter's broadcasts from `emit()` until they are read back from the shared topic. A
 * local socket that changes rooms or is disconnected in that time receives what was addressed to it
 * at `emit()`.
 */
import type { BroadcastOptions } from 'socket.io-adapter';
import { type Encoded, pack, unpack } from './codec.ts';
import type { Packet } from './recovery.ts';

export interface LocalSocket {
  readonly id: string;
  readonly connected: boolean;
  readonly rooms: Set<string>;
  disconnect(close?: boolean): unknown;
  once(event: 'disconnecting', listener: (reason: string) => void): unknown;
  notifyOutgoingListeners?(packet: Packet): void;
  packet(packet: Packet, flags: object): void;
}

/** Whether a socket is a recipient, regardless of its current rooms. */
export type Overrides = Map<LocalSocket, boolean>;

interface Broadcast {
  /**
   * The packet. Undefined if it needs acknowledgements, which a disconnected socket cannot send.
   */
  readonly encoded: Encoded | undefined;
  readonly opts: BroadcastOptions;
  /**
   * Whether the recipients depend on a `socketsJoin()` or `socketsLeave()` that is still pending.
   */
  readonly followsRoomChange: boolean;
  overrides?: Overrides;
}

export class Outbox {
  /**
   * True while a room change or disconnect from the bus is applied. Such a change is ordered before
   * all pending broadcasts, so it must affect their recipients.
   */
  isApplying = false;
  readonly #pending = new Map<number, Broadcast>();
  /** Sockets closed by `io.close()`. Their connections stay open until the adapter has closed. */
  readonly #draining = new Map<LocalSocket, { rooms: Set<string>; lastId: number }>();
  readonly #watched = new WeakSet<LocalSocket>();
  #lastId = 0;
  #roomChanges = 0;

  get isDraining(): boolean {
    return this.#draining.size > 0;
  }

  nextId(): number {
    return ++this.#lastId;
  }

  add(id: number, encoded: Encoded | undefined, opts: BroadcastOptions): void {
    this.#pending.set(id, { encoded, opts, followsRoomChange: this.#roomChanges > 0 });
  }

  trackRoomChange(applied: Promise<void>): Promise<void> {
    const done = (): void => void this.#roomChanges--;
    this.#roomChanges++;
    applied.then(done, done);
    return applied;
  }

  /** Call it before the socket joins or leaves the room. */
  changingRoom(socket: LocalSocket, room: string): void {
    if (this.isApplying) return;
    for (const broadcast of this.#pending.values()) {
      const { opts, followsRoomChange } = broadcast;
      if (followsRoomChange || !(opts.rooms.has(room) || opts.except?.has(room))) continue;
      broadcast.overrides ??= new Map();
      if (!broadcast.overrides.has(socket))
        broadcast.overrides.set(socket, isAddressed(socket.rooms, opts));
    }
  }

  /** @returns false if the socket is already watched */
  watch(socket: LocalSocket): boolean {
    if (this.#watched.has(socket)) return false;
    this.#watched.add(socket);
    // Wrap `disconnect()` to send pending broadcasts first. The client ignores events after the
    // disconnect packet, and Socket.IO has no hook before it.
    const { disconnect } = socket;
    socket.disconnect = (close) => {
      if (socket.connected && !this.isApplying) this.#sendEarly(socket);
      return disconnect.call(socket, close);
    };
    socket.once('disconnecting', (reason) => {
      if (reason === 'server shutting down' && this.#pending.size > 0)
        this.#draining.set(socket, { rooms: new Set(socket.rooms), lastId: this.#lastId });
    });
    return true;
  }

  /**
   * Ends a broadcast that has come back from the bus, and returns the sockets whose current rooms
   * do not decide whether they get it. `id` is 0 if it comes from another server.
   */
  take(id: number, opts: BroadcastOptions, needsAck: boolean): Overrides {
    const own = this.#pending.get(id);
    const overrides: Overrides = new Map();
    for (const [socket, isRecipient] of own?.overrides ?? [])
      if (socket.connected) overrides.set(socket, isRecipient);
    // Send other servers' events to closing sockets too. Otherwise a client's last offset could be
    // past those events, and recovery would skip them.
    for (const [socket, { rooms, lastId }] of this.#draining) {
      if (!needsAck)
        overrides.set(socket, own ? isCertain(own, socket, rooms) : isAddressed(rooms, opts));
      if (id >= lastId) this.#draining.delete(socket);
    }
    this.#pending.delete(id);
    return overrides;
  }

  /**
   * Sends a socket its pending broadcasts just before it is disconnected. That cannot break their
   * order, because the socket receives nothing afterwards and cannot recover its session.
   */
  #sendEarly(socket: LocalSocket): void {
    for (const broadcast of this.#pending.values()) {
      const { encoded, opts } = broadcast;
      if (encoded === undefined || !isCertain(broadcast, socket, socket.rooms)) continue;
      broadcast.overrides ??= new Map();
      broadcast.overrides.set(socket, false);
      const { packet } = (unpack(pack([encoded]))[0] as { data: { packet: Packet } }).data;
      socket.notifyOutgoingListeners?.(packet);
      socket.packet(packet, { ...opts.flags });
    }
  }
}

/** Whether the socket is a recipient, whatever the pending room changes do. */
function isCertain(broadcast: Broadcast, socket: LocalSocket, rooms: Set<string>): boolean {
  const { opts, overrides, followsRoomChange } = broadcast;
  if (followsRoomChange && opts.except?.size) return false;
  return overrides?.get(socket) ?? isAddressed(followsRoomChange ? [socket.id] : rooms, opts);
}

function isAddressed(joined: Iterable<string>, { rooms, except }: BroadcastOptions): boolean {
  let isTarget = rooms.size === 0;
  for (const room of joined) {
    if (except?.has(room)) return false;
    isTarget ||= rooms.has(room);
  }
  return isTarget;
}

/**
 * Connection state recovery for one namespace. Missed events are replayed from the topic up to the
 * instance's current offset. Later ones are held until the socket has passed its middleware and connects.
 */
import { MessageType, type Session } from 'socket.io-adapter';
import type { Keyspace } from '../../store/keys/keyspace.ts';
import type { BusMessage, MessageBus } from './bus.ts';
import { encode, pack, unpack } from './codec.ts';
import {
  type Connection,
  completeUpTo,
  type ResumePoints,
  type SocketProgress,
} from './resume-points.ts';

export type SavedSession = Omit<Session, 'missedPackets'>;

export interface Packet {
  readonly type: number;
  readonly data: unknown[];
  id?: number | undefined;
}

export interface RecoveryInit {
  readonly bus: MessageBus;
  readonly progress: SocketProgress;
  readonly sessions: Keyspace<Uint8Array>;
  readonly timeoutMs: number;
  readonly nsp: string;
}

/**
 * A saved session. `points` are the offsets where a replay can start; release 0.3 did not save
 * them.
 */
type StoredSession = SavedSession & { readonly points?: ResumePoints | undefined };

interface Connecting {
  readonly rooms: string[];
  readonly held: unknown[][];
  lastSent: string;
  /** Some events for this socket were missed or dropped while it was connecting. */
  hasGap?: true;
}

interface Socket {
  readonly id: string;
  readonly conn: Connection & { close(): void };
  packet(packet: Packet): void;
}

const eventPacketType = 2;
const heldEventsMax = 100_000;
/** How often to look for a session: a client can reconnect before another instance has saved it. */
const sessionReadsMax = 4;

export class Recovery {
  readonly #init: RecoveryInit;
  readonly #connecting = new Map<string, Connecting>();

  constructor(init: RecoveryInit) {
    this.#init = init;
  }

  async save(session: SavedSession, socket: object, ttlMs: number): Promise<void> {
    const { progress, sessions, timeoutMs, nsp } = this.#init;
    const stored: StoredSession = { ...session, points: progress.pointsOf(socket) };
    await sessions.put(session.pid + nsp, pack([encode(stored)]), { ttlMs, timeoutMs });
  }

  /** Returns undefined if the session or the offset is unknown. Both come from the client. */
  async restore(pid: string, from: string): Promise<Session | undefined> {
    const { bus, nsp } = this.#init;
    const stored = /^[\w-]{1,64}$/.test(pid) ? await this.#take(pid + nsp, from) : undefined;
    if (stored === undefined) return undefined;
    const { points, ...session } = stored;
    const { sid, rooms } = session;
    const missedPackets: unknown[][] = [];
    const connecting: Connecting = { rooms, held: [], lastSent: from };
    const visit = (message: BusMessage, offset: string): void => {
      const event = eventFor(rooms, message, offset);
      if (event === undefined) return;
      missedPackets.push(event);
      connecting.lastSent = offset;
    };
    let isComplete = false;
    this.#connecting.set(sid, connecting);
    try {
      isComplete = await bus.replay(from, completeUpTo(from, points), { nsp, rooms, visit });
    } finally {
      if (!isComplete) this.forget(sid);
    }
    return isComplete ? { ...session, missedPackets } : undefined;
  }

  hold(message: BusMessage, offset: string): void {
    for (const connecting of this.#connecting.values()) {
      const event = !connecting.hasGap && eventFor(connecting.rooms, message, offset);
      if (event && connecting.held.push(event) === heldEventsMax) connecting.hasGap = true;
    }
  }

  /** This instance has missed events, and so have the sockets that are connecting. */
  interrupt(): void {
    for (const connecting of this.#connecting.values()) connecting.hasGap = true;
  }

  connected(socket: Socket): void {
    const { held = [], lastSent, hasGap } = this.#connecting.get(socket.id) ?? {};
    this.forget(socket.id);
    // Events were missed, so make the client reconnect. No progress is recorded for this socket, so
    // the next replay starts at the client's own offset.
    if (hasGap) {
      socket.conn.close();
      return;
    }
    this.#init.progress.connected(socket, (held.at(-1)?.at(-1) as string) ?? lastSent);
    for (const data of held) socket.packet({ type: eventPacketType, data });
  }

  forget(sid: string): void {
    this.#connecting.delete(sid);
  }

  /**
   * Reads and deletes a saved session. If several callers race, the one that deletes it gets it.
   * `bus.sync()`, which catches up with the topic, is called only when needed: it publishes a
   * message, which lengthens the replay for every other returning client.
   */
  async #take(key: string, from: string): Promise<StoredSession | undefined> {
    const { bus, sessions, timeoutMs } = this.#init;
    for (let reads = 0; reads < sessionReadsMax; reads++) {
      if (reads > 0) await bus.sync();
      const stored = await sessions.get(key, { timeoutMs });
      if (stored === undefined) continue;
      const session = unpack(stored)[0] as StoredSession;
      if (!bus.hasReached(from, completeUpTo(from, session.points))) await bus.sync();
      if (await sessions.delete(key, { timeoutMs })) return session;
    }
    return undefined;
  }
}

/** The event's arguments, if it is recoverable and addressed to a socket in these rooms. */
function eventFor(
  rooms: readonly string[],
  message: BusMessage,
  offset: string,
): unknown[] | undefined {
  if (message.type !== MessageType.BROADCAST || !isRecoverable(message)) return undefined;
  const { opts } = message.data;
  const { data } = message.data.packet as Packet;
  const isJoined = (room: string): boolean => rooms.includes(room);
  const isTarget = opts.rooms.length === 0 || opts.rooms.some(isJoined);
  return isTarget && !opts.except.some(isJoined) ? [...data, offset] : undefined;
}

/** Whether clients get the message's offset with it. */
export function isRecoverable(message: BusMessage): boolean {
  if (message.type !== MessageType.BROADCAST) return false;
  const { opts, requestId } = message.data;
  const { type, id } = message.data.packet as Packet;
  return type === eventPacketType && (id ?? requestId) === undefined && !opts.flags.volatile;
}

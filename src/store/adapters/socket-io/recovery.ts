/**
 * Connection state recovery for one namespace. Missed events are replayed from the topic up to the
 * instance's current offset. Later ones are held until the socket has passed its middleware and connects.
 */
import { MessageType, type Session } from 'socket.io-adapter';
import type { Keyspace } from '../../keys/keyspace.ts';
import type { Bus, BusMessage } from './bus.ts';
import { encode, pack, unpack } from './codec.ts';

export type SavedSession = Omit<Session, 'missedPackets'>;

export interface Packet {
  readonly type: number;
  readonly data: unknown[];
  id?: number | undefined;
}

export interface RecoveryInit {
  readonly bus: Bus;
  readonly sessions: Keyspace<Uint8Array>;
  readonly timeoutMs: number;
  readonly nsp: string;
}

interface Socket {
  readonly id: string;
  readonly conn: { close(): void };
  packet(packet: Packet): void;
}

const eventPacketType = 2;
const heldEventsMax = 100_000;
/** A client can reconnect here before another instance has finished saving its session. */
const sessionReadsMax = 3;

export class Recovery {
  readonly #init: RecoveryInit;
  readonly #connecting = new Map<
    string,
    { readonly rooms: string[]; readonly held: unknown[][] }
  >();

  constructor(init: RecoveryInit) {
    this.#init = init;
  }

  async save(session: SavedSession, ttlMs: number): Promise<void> {
    const { sessions, timeoutMs, nsp } = this.#init;
    await sessions.put(session.pid + nsp, pack([encode(session)]), { ttlMs, timeoutMs });
  }

  /** Returns undefined if the session or the offset is unknown. Both come from the client. */
  async restore(pid: string, from: string): Promise<Session | undefined> {
    const { bus, nsp } = this.#init;
    const session = /^[\w-]{1,64}$/.test(pid) ? await this.#take(pid + nsp) : undefined;
    if (session === undefined) return undefined;
    const { sid, rooms } = session;
    const missedPackets: unknown[][] = [];
    let isComplete = false;
    this.#connecting.set(sid, { rooms, held: [] });
    try {
      isComplete = await bus.replay(from, (message, offset) => {
        const event = message.nsp === nsp && eventFor(rooms, message, offset);
        if (event) missedPackets.push(event);
      });
    } finally {
      if (!isComplete) this.forget(sid);
    }
    return isComplete ? { ...session, missedPackets } : undefined;
  }

  hold(message: BusMessage, offset: string): void {
    for (const { rooms, held } of this.#connecting.values()) {
      const event = held.length < heldEventsMax && eventFor(rooms, message, offset);
      if (event) held.push(event);
    }
  }

  connected(socket: Socket): void {
    const held = this.#connecting.get(socket.id)?.held;
    if (held === undefined) return;
    this.forget(socket.id);
    if (held.length === heldEventsMax) socket.conn.close();
    else for (const data of held) socket.packet({ type: eventPacketType, data });
  }

  forget(sid: string): void {
    this.#connecting.delete(sid);
  }

  /** Only the caller that deletes a session gets it. */
  async #take(key: string): Promise<SavedSession | undefined> {
    const { bus, sessions, timeoutMs } = this.#init;
    for (let reads = 0; reads < sessionReadsMax; reads++) {
      await bus.sync();
      const stored = await sessions.get(key, { timeoutMs });
      if (stored !== undefined && (await sessions.delete(key, { timeoutMs })))
        return unpack(stored)[0] as SavedSession;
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
  if (message.type !== MessageType.BROADCAST) return undefined;
  const { opts, requestId } = message.data;
  const { type, id, data } = message.data.packet as Packet;
  if (type !== eventPacketType || (id ?? requestId) !== undefined || opts.flags.volatile)
    return undefined;
  const isJoined = (room: string): boolean => rooms.includes(room);
  const isTarget = opts.rooms.length === 0 || opts.rooms.some(isJoined);
  return isTarget && !opts.except.some(isJoined) ? [...data, offset] : undefined;
}

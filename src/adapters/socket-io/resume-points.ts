/**
 * Works out where the replay for a returning client can start. A client only reports its last event,
 * which may be far back in the topic or already removed. The server knows two later points: the
 * client has received everything up to its last answered ping, and everything up to the disconnect
 * if its last event is the last one that was sent to it.
 */

/** Saved with a session. Numbers are topic offsets. */
export interface ResumePoints {
  readonly lastSent: string | undefined;
  readonly disconnectedAt: number;
  readonly confirmed: number;
}

export interface Connection {
  on(event: 'packetCreate', listener: (packet: { readonly type: string }) => void): unknown;
  on(event: 'heartbeat', listener: () => void): unknown;
}

interface Ping {
  readonly number: number;
  readonly offset: number;
}

interface Pings {
  sent: Ping;
  answered: Ping;
}

interface Progress {
  lastSent: string | undefined;
  readonly pings: Pings;
  /**
   * The number of the first ping sent after this socket connected. An answer to an earlier one does
   * not prove that the client received the events replayed to this socket.
   */
  readonly firstPing: number;
}

/** Tracks which events each connected socket, in any namespace, is known to have received. */
export class SocketProgress {
  readonly #deliveredUpTo: () => number;
  readonly #pings = new WeakMap<Connection, Pings>();
  readonly #sockets = new WeakMap<object, Progress>();

  constructor(deliveredUpTo: () => number) {
    this.#deliveredUpTo = deliveredUpTo;
  }

  connected(socket: { readonly conn: Connection }, lastSent: string | undefined): void {
    const pings = this.#pings.get(socket.conn) ?? this.#follow(socket.conn);
    this.#sockets.set(socket, { lastSent, pings, firstPing: pings.sent.number + 1 });
  }

  sent(socket: object, offset: string): void {
    const progress = this.#sockets.get(socket);
    if (progress !== undefined) progress.lastSent = offset;
  }

  forget(socket: object): void {
    this.#sockets.delete(socket);
  }

  pointsOf(socket: object): ResumePoints | undefined {
    const progress = this.#sockets.get(socket);
    if (progress === undefined) return undefined;
    const { number, offset } = progress.pings.answered;
    return {
      lastSent: progress.lastSent,
      disconnectedAt: this.#deliveredUpTo(),
      confirmed: number >= progress.firstPing ? offset : 0,
    };
  }

  /** Tracks a connection's pings. The server sends one only after the previous one was answered. */
  #follow(connection: Connection): Pings {
    const none = { number: 0, offset: 0 };
    const pings = { sent: none, answered: none };
    connection.on('packetCreate', ({ type }) => {
      if (type === 'ping')
        pings.sent = { number: pings.sent.number + 1, offset: this.#deliveredUpTo() };
    });
    connection.on('heartbeat', () => {
      pings.answered = pings.sent;
    });
    this.#pings.set(connection, pings);
    return pings;
  }
}

/** The topic offset up to which a client whose last event is `from` has missed nothing; 0 if unknown. */
export function completeUpTo(from: string, points: ResumePoints | undefined): number {
  if (points === undefined) return 0;
  return from === points.lastSent ? points.disconnectedAt : points.confirmed;
}

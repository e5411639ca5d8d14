/** Limits and timeouts of peer links, with their rationale. */

/** Limits and timeouts of peer connections. @inline */
export interface PeerSettings {
  /** The largest message between members. Default 64 MiB. */
  readonly frameBytesMax: number;
  /** Bytes queued for one peer before Raft messages to it are dropped. Default 64 MiB. */
  readonly queueBytesMax: number;
  /** Messages queued for one peer, which bounds many small heartbeats. Default 65,536. */
  readonly queueMessagesMax: number;
  /** Pings a connection that has been silent for this long. Default 1,000. */
  readonly pingAfterMs: number;
  /** Closes a connection that has been silent for this long, as it may be half-open. Default 4,000. */
  readonly silenceMsMax: number;
  /** The handshake timeout. Default 5,000. */
  readonly handshakeMsMax: number;
  /** The first reconnect delay, which then doubles. Default 50. */
  readonly dialBackoffMsMin: number;
  /** The longest reconnect delay. Default 2,000. */
  readonly dialBackoffMsMax: number;
  /** Outgoing calls in flight. Default 10,000. */
  readonly callsMax: number;
  /** Incoming calls in flight per peer. Default 10,000. */
  readonly callsInMax: number;
  /** Accepted connections that are not identified yet. Default 256. */
  readonly strangersMax: number;
  /** Connections from clients and joining members. Default 1,024. */
  readonly guestsMax: number;
  /** Incoming calls in flight per client. Default 256. */
  readonly guestCallsInMax: number;
  /** Disconnects a client that has made no call for this long. Default 30,000. */
  readonly guestIdleMsMax: number;
}

export const peerDefaults: PeerSettings = {
  frameBytesMax: 64 * 2 ** 20,
  queueBytesMax: 64 * 2 ** 20,
  queueMessagesMax: 65_536,
  pingAfterMs: 1000,
  silenceMsMax: 4000,
  handshakeMsMax: 5000,
  dialBackoffMsMin: 50,
  dialBackoffMsMax: 2000,
  callsMax: 10_000,
  callsInMax: 10_000,
  strangersMax: 256,
  guestsMax: 1024,
  guestCallsInMax: 256,
  guestIdleMsMax: 30_000,
};

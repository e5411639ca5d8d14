/** Limits and timeouts of peer links, with their rationale. */

export interface PeerSettings {
  /** The largest frame, and so the largest message between members. */
  readonly frameBytesMax: number;
  /** The queued bytes per peer above which Raft messages to it are dropped. */
  readonly queueBytesMax: number;
  /** The same limit as a message count, because heartbeats are small. */
  readonly queueMessagesMax: number;
  /** A link is pinged after receiving nothing for this long. */
  readonly pingAfterMs: number;
  /**
   * A link is closed after receiving nothing for this long, which detects half-open connections.
   */
  readonly silenceMsMax: number;
  /** The timeout from connecting to completing the handshake. */
  readonly handshakeMsMax: number;
  /** The first wait before dialing again; it doubles up to the maximum. */
  readonly dialBackoffMsMin: number;
  readonly dialBackoffMsMax: number;
  /** The maximum number of pending outgoing calls. */
  readonly callsMax: number;
  /** The maximum number of pending incoming calls per peer. */
  readonly callsInMax: number;
  /** The maximum number of accepted links that have not identified themselves. */
  readonly strangersMax: number;
  /** The maximum number of links from clients and joining processes. */
  readonly guestsMax: number;
  /** The maximum number of pending calls per client. */
  readonly guestCallsInMax: number;
  /** A client is disconnected after making no call for this long. */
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

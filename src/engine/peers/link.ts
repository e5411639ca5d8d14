/** The state of one peer connection: the remote identity, and the receive and send buffers. */
import type { QuorateError } from '../../base/errors.ts';
import type { MemberId } from '../../raft/entry.ts';
import { type Frame, FrameReader } from './frame.ts';
import { GREETING_BYTES_MAX, type Hello, magic } from './hello.ts';
import { Outbox } from './outbox.ts';

export type LinkId = number;

/**
 * `dialing`: the driver is connecting. `greeting`: the handshake is in progress. `up`: the
 * handshake is complete. `closed`: the link no longer processes data.
 */
export type LinkState = 'dialing' | 'greeting' | 'up' | 'closed';

/** The initial properties of a link. */
export interface LinkInit {
  readonly id: LinkId;
  /** Whether this side dialed. */
  readonly dialed: boolean;
  /** The member being dialed, or 0 for any member. */
  readonly peer: MemberId;
  /** The dialed address or the remote host; empty if unknown. */
  readonly address: string;
  readonly nowMs: number;
}

export class Link {
  readonly id: LinkId;
  /** The driver's id for its connection, which differs from `id` after {@link Link.restart}. */
  stream: LinkId;
  /** The index of the secret in use. */
  secret = 0;
  /** The member name that was dialed, for its certificate. */
  dialedName: string | undefined = undefined;
  readonly dialed: boolean;
  /** Whether it was dialed by address alone, for calls to any member and not for Raft. */
  readonly byAddress: boolean;
  readonly address: string;
  /** The dialed member, or 0 on an accepted link. Once up, the actual peer (0 for a non-member). */
  peer: MemberId;
  state: LinkState;
  reader: FrameReader;
  readonly outbox = new Outbox();
  /** The names in the peer's certificate; undefined without TLS. */
  certifiedNames: readonly string[] | undefined = undefined;

  canEncrypt = false;
  /** `due` until the driver is told to switch to TLS, and `starting` until it has. */
  encryption: 'off' | 'due' | 'starting' | 'on' = 'off';
  /** Once encryption is on: the fingerprint of the listener's certificate. */
  fingerprint: string | undefined = undefined;
  /** The welcome that a dialer responds to once encryption is on. */
  heldWelcome: Frame | undefined = undefined;

  /** The handshake state: both hellos as sent, and the peer's hello decoded. */
  helloSent: Uint8Array | undefined = undefined;
  helloReceived: Uint8Array | undefined = undefined;
  hello: Hello | undefined = undefined;
  /** Whether the peer has proven that it knows the secret, if there is one. */
  proven = false;
  /** On an accepted link, the bytes before the first frame: the magic, or another protocol's. */
  preamble: Uint8Array;

  /** When the handshake began. Shifted forward by any time that this process was stalled. */
  openedMs: number;
  /** When the handshake completed; undefined if it never did. */
  upMs: number | undefined = undefined;
  /** When bytes were last received. */
  receivedMs: number;
  /** When a call was last received. */
  calledMs: number;
  /** When the outstanding ping was sent; undefined if there is none. */
  pingedMs: number | undefined = undefined;
  roundTripMs: number | undefined = undefined;
  /** Pongs arrive in order, so these counts tell which ping a pong responds to. */
  pingsSent = 0;
  pongsReceived = 0;

  /** Whether the peer claims to have joined after all known members, which is not confirmed yet. */
  isUnverified = false;
  /** Whether the link is up and the peer may send Raft messages on it. */
  carriesMessages = false;
  /** Whether the stream signals backpressure. Writes are deferred while it does. */
  blocked = false;
  bytesIn = 0;
  bytesOut = 0;
  /** The number of incoming calls that have no response yet. */
  callsIn = 0;
  /** Why the link was closed. */
  fault: QuorateError | undefined = undefined;

  constructor({ id, dialed, peer, address, nowMs }: LinkInit) {
    this.id = id;
    this.stream = id;
    this.dialed = dialed;
    this.byAddress = dialed && peer === 0;
    this.peer = peer;
    this.address = address;
    this.preamble = dialed ? magic : new Uint8Array(0);
    this.state = dialed ? 'dialing' : 'greeting';
    this.openedMs = nowMs;
    this.receivedMs = nowMs;
    this.calledMs = nowMs;
    this.reader = new FrameReader(GREETING_BYTES_MAX);
  }

  /** Begins the handshake again on another connection, with the next secret. */
  restart(stream: LinkId, nowMs: number): void {
    this.stream = stream;
    this.secret++;
    this.state = 'dialing';
    this.openedMs = nowMs;
    this.blocked = false;
    this.helloSent = undefined;
    this.helloReceived = undefined;
    this.hello = undefined;
    this.encryption = 'off';
    this.fingerprint = undefined;
    this.isUnverified = false;
    this.reader = new FrameReader(GREETING_BYTES_MAX);
    this.outbox.take();
  }

  /** Whether it is between plain text and TLS, when nothing may be sent or received. */
  get isSwitching(): boolean {
    return this.encryption === 'due' || this.encryption === 'starting';
  }

  /**
   * Whether the link carries only calls: its peer is unconfirmed or not a member, or it was dialed
   * by address.
   */
  get callsOnly(): boolean {
    const isAsked = this.byAddress || this.isUnverified;
    return isAsked || this.peer === 0 || (this.hello?.callsOnly ?? false);
  }
}

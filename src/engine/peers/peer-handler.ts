/** The callbacks from {@link file://./peers.ts Peers} to the engine. */
import type { QuorateError } from '../../base/errors.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { Message } from '../../raft/message.ts';
import type { GroupId } from '../ids.ts';
import type { CallResult, IncomingRequest } from './calls.ts';
import type { LinkId } from './link.ts';

/** Which side rejected a link. */
export interface RejectionOrigin {
  readonly by: 'self' | 'peer';
  /**
   * Whether the peer has proven that it knows the join secret, if there is one. Act on its
   * rejection only if so. Always true for this side's own rejections.
   */
  readonly proven: boolean;
  /** Whether this side had dialed. */
  readonly dialed: boolean;
  /** The dialed address or the remote host; empty if unknown. */
  readonly address: string;
}

/** Receives Raft messages. Throwing closes the link, as with {@link PeerHandler.call}. */
export interface MessageHandler {
  message(from: MemberId, group: GroupId, message: Message): void;
}

/** Receives calls and connection events. */
export interface PeerHandler {
  /**
   * Handles a request. Call `answer` once, now or later. Throwing a QuorateError closes the link
   * with that error, so throw only for protocol violations, not for ordinary failures.
   */
  call(call: IncomingRequest, answer: (result: CallResult) => void): void;
  peerUp(peer: MemberId): void;
  /** The link is down, and recently sent messages may be lost. */
  peerDown(peer: MemberId): void;
  /** The peer or the network closed a link or failed a dial, and no other link to the peer is up. */
  linkBroke?(peer: MemberId, error: QuorateError): void;
  /**
   * An authenticated member of this cluster has connected, with an id higher than any known one. It
   * can be called, but its own calls and messages are not accepted until it is among the peers.
   * `refuse` closes the link if it still is not. Without this callback, such members are rejected.
   */
  unknownMember?(link: LinkId, refuse: () => void): void;
  /** Messages of these groups were dropped, because the queue to this peer is full. */
  dropped(peer: MemberId, groups: ReadonlySet<GroupId>): void;
  /** A link was rejected or found broken. `peer` is 0 if the other side did not identify itself. */
  refused(peer: MemberId, error: QuorateError, origin: RejectionOrigin): void;
}

/** A peer's connection status. Times use the clock of the ticks. */
export interface PeerStatus {
  readonly peer: MemberId;
  readonly connected: boolean;
  readonly sinceMs: number | undefined;
  readonly receivedMs: number | undefined;
  /** Measured by the last ping, at tick resolution. Only idle links are pinged. */
  readonly roundTripMs: number | undefined;
  /** The total bytes received and sent, across all links. */
  readonly bytesIn: number;
  readonly bytesOut: number;
  /** The bytes queued for sending. */
  readonly queueBytes: number;
  /** Why the last link, or attempt, failed. */
  readonly lastError: QuorateError | undefined;
}

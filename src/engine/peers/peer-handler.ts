/** The callbacks from {@link file://./peers.ts Peers} to the engine. */
import type { QuorateError } from '../../base/errors.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { Message } from '../../raft/message.ts';
import type { GroupId } from '../ids.ts';
import type { CallResult, Question } from './calls.ts';
import type { LinkId } from './link.ts';

/** Who refused a link. */
export interface RefusalOrigin {
  readonly by: 'self' | 'peer';
  /**
   * The other side has shown that it knows the join secret, if there is one: only then should
   * anything be done on its word. Always true for our own refusals.
   */
  readonly proven: boolean;
  /** Whether this side had dialed. */
  readonly dialed: boolean;
  /** Where the other side is: what was dialed, or the host that it came from; empty if unknown. */
  readonly address: string;
}

/** Who takes Raft's messages. What it throws closes the link, as with {@link PeerHandler.call}. */
export interface MessageHandler {
  message(from: MemberId, group: GroupId, message: Message): void;
}

/** Who is told of all else. */
export interface PeerHandler {
  /**
   * A question; `answer` is called once, now or later. A QuorateError that this throws closes the
   * link by its name: for what breaks the protocol, not for what merely fails.
   */
  call(call: Question, answer: (result: CallResult) => void): void;
  peerUp(peer: MemberId): void;
  /** What was sent lately may be lost. */
  peerDown(peer: MemberId): void;
  /**
   * A link has come up to a member that is newer than all that are known here, and has proven that it
   * knows the cluster. It may be asked; nothing else it says is heard before it is among the peers.
   * `refuse` ends the link if it is not. Where this is left out such members are refused.
   */
  newcomer?(link: LinkId, refuse: () => void): void;
  /** Messages of these groups to this peer were dropped, because too much waits for it. */
  dropped(peer: MemberId, groups: ReadonlySet<GroupId>): void;
  /** A link was refused, or found broken. `peer` is 0 where nobody has said who it is. */
  refused(peer: MemberId, error: QuorateError, origin: RefusalOrigin): void;
}

/** What is known of a peer; times are those of the ticks. */
export interface PeerStatus {
  readonly peer: MemberId;
  readonly connected: boolean;
  readonly sinceMs: number | undefined;
  readonly heardMs: number | undefined;
  /** Of the last ping: only idle links are pinged. No finer than the ticks. */
  readonly roundTripMs: number | undefined;
  /** All that was ever received, and sent. */
  readonly bytesIn: number;
  readonly bytesOut: number;
  /** What waits to be sent. */
  readonly queueBytes: number;
  /** Why the last link, or attempt, failed. */
  readonly lastError: QuorateError | undefined;
}

/**
 * Raft messages: a discriminated union with one type for each RPC and reply.
 *
 * Every message has `from`, `to` and the sender's `term`. Any member may relay `forward`,
 * `read-index` and `transfer` to the leader; like local inputs, they are valid in any term. For the
 * rest, a higher term makes the receiver a follower, and a lower one is rejected or ignored (§5.1).
 */
import type { Entry, MemberId, Position, Proposal, Snapshot } from './entry.ts';

export interface Envelope {
  readonly from: MemberId;
  readonly to: MemberId;
  /** The sender's term or, for votes and pre-votes, the term of the campaign. */
  readonly term: number;
  /**
   * Set on messages to a leader if the sender lost log entries, and so must not count towards a
   * quorum; see recovering.ts.
   */
  readonly suspect?: true;
}

/** AppendEntries (§5.3): `entries` follow the entry at (`previousTerm`, `previousIndex`). */
export interface Append extends Envelope {
  readonly type: 'append';
  readonly previousIndex: number;
  readonly previousTerm: number;
  readonly entries: readonly Entry[];
  /** The leader's commit index. */
  readonly commit: number;
}

/**
 * The response to an append or snapshot, sent once the acknowledged state is durable. If accepted,
 * `index` is the last entry known to match. If rejected, `index` is the append's previous index,
 * and the hint is the highest position at which the follower's log may match.
 */
export interface AppendReply extends Envelope {
  readonly type: 'append-reply';
  readonly index: number;
  readonly rejected: boolean;
  readonly hintIndex: number;
  readonly hintTerm: number;
}

/** RequestVote (§5.2, §5.4.1). `pre-vote` asks the same without raising a term (thesis §9.6). */
export interface Vote extends Envelope {
  readonly type: 'vote' | 'pre-vote';
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** Set if the leader requested this election, which overrides vote stickiness (thesis §3.10). */
  readonly transfer: boolean;
  /** The candidate's priority; see `RaftOptions.priority`. */
  readonly priority: number;
  /**
   * A random id chosen when the candidate's instance starts. A vote is valid only for that
   * incarnation. A request may be sent before the candidate's log and term are durable, and a
   * candidate that restarts with a shorter log must not win with votes cast for the longer one.
   */
  readonly incarnation: number;
}

export interface VoteReply extends Envelope {
  readonly type: 'vote-reply' | 'pre-vote-reply';
  readonly granted: boolean;
  /** The candidate's incarnation, copied from the request. */
  readonly incarnation: number;
  /**
   * In a rejection, the last entry that the voter knows to be committed; otherwise {@link
   * noPosition}. The candidate may have that entry without knowing that it is committed, and so
   * still count removed members.
   */
  readonly commit: Position;
}

/** A heartbeat. `commit` never exceeds the receiver's match index. */
export interface Heartbeat extends Envelope {
  readonly type: 'heartbeat';
  readonly commit: number;
  /** The leader's latest read confirmation round. It never decreases within a term. */
  readonly round: number;
}

export interface HeartbeatReply extends Envelope {
  readonly type: 'heartbeat-reply';
  /** The acknowledged heartbeat's round. It also confirms all earlier rounds. */
  readonly round: number;
}

/** InstallSnapshot (§7), answered by an {@link AppendReply}. */
export interface InstallSnapshot extends Envelope {
  readonly type: 'snapshot';
  readonly snapshot: Snapshot;
}

/** Leadership transfer (thesis §3.10): the receiver should campaign immediately. */
export interface TimeoutNow extends Envelope {
  readonly type: 'timeout-now';
}

/** Proposals that a follower forwards to the leader. `term` is 0. */
export interface Forward extends Envelope {
  readonly type: 'forward';
  readonly entries: readonly Proposal[];
  /** If not 0, the entries may only be appended in this term. */
  readonly requiredTerm: number;
}

/** A follower asks for a read index (thesis §6.4). `term` is 0. */
export interface ReadIndex extends Envelope {
  readonly type: 'read-index';
  /** As in {@link Vote}: replies to an earlier incarnation are ignored. */
  readonly incarnation: number;
  /** Increases within an incarnation and is never reused. */
  readonly readId: number;
}

export interface ReadIndexReply extends Envelope {
  readonly type: 'read-index-reply';
  readonly incarnation: number;
  readonly readId: number;
  readonly index: number;
}

/** A forwarded request to transfer leadership to `target`. */
export interface Transfer extends Envelope {
  readonly type: 'transfer';
  readonly target: MemberId;
}

/** The leader's proposal to quiesce an idle group. It also serves as a heartbeat. */
export interface Quiesce extends Envelope {
  readonly type: 'quiesce';
  /** The leader's last index, which is committed, and which the receiver is known to match. */
  readonly commit: number;
}

export interface QuiesceReply extends Envelope {
  readonly type: 'quiesce-reply';
  readonly agreed: boolean;
}

/** A message between members. */
export type Message =
  | Append
  | AppendReply
  | Vote
  | VoteReply
  | Heartbeat
  | HeartbeatReply
  | InstallSnapshot
  | TimeoutNow
  | Forward
  | ReadIndex
  | ReadIndexReply
  | Transfer
  | Quiesce
  | QuiesceReply;

/** The names of the messages, one for each request and reply of the protocol. */
export type MessageType = Message['type'];

/**
 * The state of one Raft instance, grouped as in the paper's figure 2, and its two output queues.
 * `step.ts` dispatches to the transition rules in the sibling files.
 */
import { assert } from '../base/assert.ts';
import { isJoint, type Membership, restoreMembership } from './change.ts';
import type { ConfigurationState } from './configuration.ts';
import { type MemberId, NO_MEMBER } from './entry.ts';
import { Lease } from './lease.ts';
import { Log } from './log.ts';
import type { Message } from './message.ts';
import type { Settings } from './options.ts';
import type { Progress } from './progress.ts';
import { jointVote } from './quorum.ts';
import { ReadQueue } from './read-queue.ts';
import type { Role } from './ready.ts';

/** The recovery state of a member that lost log entries; see recovering.ts. */
export interface Recovering {
  /** The id of its read index request and the tick when it was sent; 0 until then. */
  requestId: number;
  requestedAtTick: number;
  /** The read index that a leader returned. */
  confirmed: number | undefined;
  /** Whether the member may have forgotten votes that it cast. */
  votesLost: boolean;
}

export class Core {
  readonly settings: Settings;
  readonly id: MemberId;
  /** Identifies this run of the instance; see `Vote.incarnation`. */
  readonly incarnation: number;

  // Persistent state on all servers: durable before any message that depends on it is sent.

  /** The latest term seen; it only grows. */
  term = 0;
  /** The member voted for in `term`. Once set, it is fixed for the term. */
  vote: MemberId = NO_MEMBER;
  /** The entries, and how far they are committed and applied. */
  readonly log: Log;

  // Volatile state on all servers.

  role: Role = 'follower';
  /** The leader of `term`, if known. A term has at most one leader (§5.2). */
  leader: MemberId = NO_MEMBER;
  /** The last applied configuration and its members' progress. */
  membership: Membership;
  /**
   * While a snapshot awaits installation: the membership that the state machine still has. Entries
   * that are still being applied change this membership, not the snapshot's.
   */
  replacedMembership: Membership | undefined;
  /** Ticks since the last leader contact, granted vote or, on a leader, quorum check. */
  electionElapsedTicks = 0;
  /** The election timeout, randomized on every timer restart (§5.2). */
  electionTimeoutTicks = 0;
  /** Ticks since this instance started, for leases and read expiry. */
  ticksSinceStart = 0;
  /**
   * Ticks since the last leader contact or since startup, because the previous incarnation may have
   * heard from a leader. Used only for leases. Unlike the election timer, nothing else resets it.
   */
  ticksSinceLeader = 0;

  // Volatile state on candidates.

  /** The responses to the current campaign, by voter. */
  votes = new Map<MemberId, boolean>();

  // Volatile state on leaders.

  heartbeatElapsedTicks = 0;
  /** The leadership transfer target, or {@link NO_MEMBER}. Proposals are rejected while it is set. */
  transferTarget: MemberId = NO_MEMBER;
  /**
   * No configuration change may be proposed until this index is applied: it is the index of the
   * last one proposed, or, conservatively, the last index when the term began (§4.1).
   */
  pendingChangeIndex = 0;
  /** The payload size of entries not known to be applied, bounded by `uncommittedBytesMax`. */
  uncommittedBytes = 0;
  readonly lease: Lease;

  /** Pending reads, on both leaders and followers. */
  readonly reads = new ReadQueue();

  /** Set while this member recovers lost entries. It must not vote or count towards a quorum. */
  suspicion: Recovering | undefined;

  /** Set if the host has barred this member from campaigning; see `Raft.renounce`. */
  renounced = false;

  // Quiescence: an idle group stops its timers; see quiescence.ts.

  /** While quiesced, ticks do not advance the timers. The next message or request clears this. */
  quiet = false;
  /** Ticks since the group last had work. */
  idleTicks = 0;

  // Output queues.

  /** Messages that may be sent immediately. */
  messages: Message[] = [];
  /** Messages that acknowledge state. They are sent once all state so far is durable. */
  messagesAfterAppend: Message[] = [];
  /** Set after a cache miss for the next entries to apply, until `storage-ready` arrives. */
  awaitingStorage = false;

  constructor(settings: Settings) {
    this.settings = settings;
    this.id = settings.id;
    const { random, storage } = settings;
    this.incarnation = (random.uint32() % 2 ** 21) * 2 ** 32 + random.uint32();
    this.log = new Log(storage, settings.applyingBytesMax);
    this.lease = new Lease(settings);
    const { hardState, configuration } = storage.initialState();
    this.membership = restoreMembership(configuration, this.changeContext());
    const { log } = this;
    this.term = hardState.term;
    this.vote = hardState.vote;
    // The stored commit index may lag, because it is written without an fsync and concurrently with
    // applying. Anything applied, compacted or installed is committed regardless. `commitTo`
    // asserts that the index is within the log.
    const applied = settings.applied ?? 0;
    log.commitTo(Math.max(hardState.commit, applied));
    if (applied > 0) log.markApplied(applied, 0);
    this.restartElectionTimer();
    const { suspect } = settings;
    if (suspect !== undefined) {
      const votesLost = suspect === 'log-and-votes';
      this.suspicion = { requestId: 0, requestedAtTick: 0, confirmed: undefined, votesLost };
    }
  }

  get configuration(): ConfigurationState {
    return this.membership.configuration;
  }

  progressOf(member: MemberId): Progress | undefined {
    return this.membership.progress.get(member);
  }

  isLearner(member: MemberId): boolean {
    return this.configuration.learners.includes(member);
  }

  isVoter(member: MemberId): boolean {
    const { voters, votersOutgoing } = this.configuration;
    return voters.includes(member) || votersOutgoing.includes(member);
  }

  /** Whether this member is the only voter, and so forms a quorum alone. */
  get isOnlyVoter(): boolean {
    const { voters } = this.configuration;
    return voters.length === 1 && voters[0] === this.id && !isJoint(this.configuration);
  }

  /** Whether this member and another form a quorum. */
  isQuorumWith(member: MemberId): boolean {
    const { voters, votersOutgoing } = this.configuration;
    const agrees = (voter: MemberId): boolean => voter === this.id || voter === member;
    return jointVote(voters, votersOutgoing, agrees) === 'won';
  }

  /** Whether this member may campaign: it is a voter with an intact log and has not renounced. */
  get promotable(): boolean {
    return (
      this.isVoter(this.id) &&
      !this.log.installing &&
      this.suspicion === undefined &&
      !this.renounced
    );
  }

  /** Whether an entry of this term is committed, so a leader's commit index is current (§8). */
  get committedInTerm(): boolean {
    return this.log.term(this.log.committed) === this.term;
  }

  changeContext(): { lastIndex: number; inflightMessagesMax: number; inflightBytesMax: number } {
    const { inflightMessagesMax, inflightBytesMax } = this.settings;
    return { lastIndex: this.log.lastIndex(), inflightMessagesMax, inflightBytesMax };
  }

  restartElectionTimer(): void {
    const { electionTicks, random } = this.settings;
    this.electionElapsedTicks = 0;
    this.electionTimeoutTicks = electionTicks + random.below(electionTicks);
  }

  /** Queues a message that may be sent before the current state is durable. */
  send(message: Message): void {
    assert(message.to !== this.id, () => `a ${message.type} is addressed to its sender`);
    this.messages.push(this.#marked(message));
  }

  /**
   * Queues a message that acknowledges a vote or entries, to be sent once they are durable (thesis
   * §3.8). Rejections use this queue too, because they may also depend on unpersisted state.
   */
  sendAfterAppend(message: Message): void {
    this.messagesAfterAppend.push(this.#marked(message));
  }

  #marked(message: Message): Message {
    return this.suspicion === undefined ? message : { ...message, suspect: true };
  }
}

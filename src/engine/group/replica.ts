/**
 * The local replica of a group: its Raft core, state machine and pending requests. It buffers work
 * and marks itself busy, and is flushed at the end of the turn (turn.ts).
 */
import { assert } from '../../base/assert.ts';
import { type ErrorCode, QuorateError } from '../../base/errors.ts';
import type { Random } from '../../ports/random.ts';
import type { ConfigurationState } from '../../raft/configuration.ts';
import { type Entry, entryBytes, type MemberId, type Proposal } from '../../raft/entry.ts';
import type { AppendTask, ApplyTask, Input } from '../../raft/input.ts';
import type { Proposed } from '../../raft/proposals.ts';
import type { Raft } from '../../raft/raft.ts';
import type { Role } from '../../raft/ready.ts';
import type { GroupId, Ticket } from '../ids.ts';
import type { ReplicaLimits } from '../settings.ts';
import type { Machine, Position } from './machine.ts';
import { type Answer, Proposals } from './proposals.ts';
import { Reads } from './reads.ts';
import type { AwaitApplied, Propose, Read } from './request.ts';
import type { GroupState } from './state.ts';

export class Replica {
  readonly id: GroupId;
  readonly raft: Raft;
  readonly machine: Machine;
  /** The group's time and sessions: replicated, like what the machine holds. */
  readonly state: GroupState;
  readonly proposals: Proposals;
  readonly reads: Reads;
  /** Why this replica answers nothing; see guards/hash-checks.ts. */
  diverged: QuorateError | undefined;
  /** Nothing may happen to it now, and no time passes for it; see guards/lost-logs.ts. */
  isHeld = false;
  /** The machine takes in a snapshot: its state is in pieces. */
  isInstalling = false;
  /** The last turn left its committed entries for this one. */
  wasApplyDeferred = false;
  readonly #obstacle: () => string;
  /** Where it notes that something has happened to it. */
  readonly #busy: Set<Replica>;
  /** Handed out by the core for applying and not yet applied, in order. */
  #applying: ApplyTask[] = [];
  /** How many entries of the first task are applied already. */
  #appliedOfFirst = 0;
  #appliedIndex: number;
  #appliedTerm: number;
  /** Bytes of entries applied since the last snapshot was begun. */
  #bytesSinceSnapshot = 0;

  constructor(init: {
    readonly id: GroupId;
    readonly self: MemberId;
    readonly raft: Raft;
    readonly machine: Machine;
    readonly state: GroupState;
    readonly random: Random;
    readonly limits: ReplicaLimits;
    readonly busy: Set<Replica>;
    readonly answer: Answer;
    readonly applied: Position;
    /** Why it decides nothing at present, as the end of a sentence; empty if nothing is known. */
    readonly obstacle: (replica: Replica) => string;
  }) {
    const { self, random, limits, answer, applied } = init;
    this.id = init.id;
    this.raft = init.raft;
    this.machine = init.machine;
    this.state = init.state;
    this.#busy = init.busy;
    this.#appliedIndex = applied.index;
    this.#appliedTerm = applied.term;
    this.proposals = new Proposals(self, random, limits.pendingProposalsMax, answer);
    this.reads = new Reads(limits.pendingReadsMax, answer);
    this.#obstacle = () => init.obstacle(this);
  }

  /** The last entry that the machine has applied. */
  get appliedIndex(): number {
    return this.#appliedIndex;
  }

  get appliedTerm(): number {
    return this.#appliedTerm;
  }

  get bytesSinceSnapshot(): number {
    return this.#bytesSinceSnapshot;
  }

  snapshotBegun(): void {
    this.#bytesSinceSnapshot = 0;
  }

  get role(): Role {
    return this.raft.core.role;
  }

  /** The leader as far as known, or 0. */
  get leader(): MemberId {
    return this.raft.core.leader;
  }

  get configuration(): ConfigurationState {
    return this.raft.core.configuration;
  }

  /** Entries up to here are applied and, where this member leads, everybody has them. */
  get settledIndex(): number {
    let settled = this.#appliedIndex;
    if (this.role !== 'leader') return settled;
    for (const { match } of this.raft.core.membership.progress.values()) {
      if (match < settled) settled = match;
    }
    return settled;
  }

  /** Whether something waits for the end of a turn, or for a leader. */
  get hasQueued(): boolean {
    return this.proposals.hasQueued || this.reads.hasQueued;
  }

  propose(request: Propose): void {
    this.#busy.add(this);
    this.proposals.add(request);
  }

  read({ ticket, deadlineMs }: Read): void {
    this.#busy.add(this);
    this.reads.add(ticket, deadlineMs);
  }

  awaitApplied({ ticket, deadlineMs, index: wanted }: AwaitApplied): void {
    this.#busy.add(this);
    const applied = this.#appliedIndex;
    // While a snapshot is taken in there is no state to be seen: the one that comes is waited for.
    const index = this.isInstalling ? Math.max(wanted, applied + 1) : wanted;
    this.reads.waitFor(ticket, deadlineMs, { index, applied });
  }

  cancel(ticket: Ticket): void {
    this.proposals.cancel(ticket);
    this.reads.cancel(ticket);
  }

  /** Whoever waits is told why nothing comes any more. */
  failAll(code: ErrorCode, message: string): void {
    this.proposals.failAll(code, message);
    this.reads.failAll(code, message);
  }

  /** The machine's state is not what the others have: nothing is told of it any more. */
  quarantine(error: QuorateError): void {
    this.#busy.add(this);
    this.diverged = error;
    this.raft.renounce();
    this.failAll(error.code, error.message);
  }

  /** A tick has passed. */
  tick(nowMs: number): void {
    this.inform({ type: 'tick', nowMs });
    this.standAlone();
    this.proposals.expire(nowMs, this.#obstacle);
    this.reads.expire(nowMs, this.#obstacle);
    if (this.raft.hasReady() || this.hasQueued) this.#busy.add(this);
  }

  /**
   * A lone voter has nobody to wait for: it leads as soon as it has applied what was committed, for
   * until then it does not know for certain that it is alone.
   */
  standAlone(): void {
    const { isOnlyVoter, role } = this.raft.core;
    if (isOnlyVoter && role === 'follower') this.inform({ type: 'campaign' });
  }

  /** Steps an input, and reports as an error value what the core refuses. */
  step(input: Input): Proposed | QuorateError | undefined {
    this.#busy.add(this);
    return this.inform(input);
  }

  /** As {@link step}, for what calls for nothing in this turn: the next tick goes on from there. */
  inform(input: Input): Proposed | QuorateError | undefined {
    try {
      return this.raft.step(input);
    } catch (error) {
      if (error instanceof QuorateError) return error;
      throw error;
    }
  }

  /** Appends entries as the leader: where they stand now, or why not. */
  append(entries: readonly Proposal[], requiredTerm: number): Proposed | QuorateError {
    if (this.role !== 'leader') {
      return new QuorateError('no-leader', `this member is not the leader of group ${this.id}`, {
        details: { leader: this.leader },
      });
    }
    const placed = this.inform({ type: 'propose', entries, requiredTerm });
    assert(placed !== undefined, 'a leader must not forward proposals');
    return placed;
  }

  /** {@link append} for somebody else than this member's application. */
  appendFor(entries: readonly Proposal[], requiredTerm: number): Proposed | QuorateError {
    this.#busy.add(this);
    return this.append(entries, requiredTerm);
  }

  /** An append task is durable; its replies to others have been sent. */
  appended({ replies, done }: AppendTask, self: MemberId): void {
    for (const reply of replies) if (reply.to === self) this.raft.step(reply);
    if (done !== undefined) this.raft.step(done);
    // A mere note of the commit index is durable at once and leads to nothing.
    if (this.raft.hasReady()) this.#busy.add(this);
  }

  /** The machine was restored from a snapshot, as part of an append task. */
  restored(applied: Position): void {
    assert(
      this.#applying.length === 0,
      'a snapshot was installed while entries were being applied',
    );
    this.#busy.add(this);
    this.#appliedIndex = applied.index;
    this.#appliedTerm = applied.term;
    this.#bytesSinceSnapshot = 0;
    this.proposals.skipped(applied.term);
    this.reads.advance(applied.index);
  }

  /** A snapshot or a flush of the machine's store is done: what has waited may go on. */
  goOn(): void {
    this.#busy.add(this);
  }

  /** A store that is behind is waited for: whoever flushes it lets a turn follow. */
  get storeIsFull(): boolean {
    return this.machine.kept?.pressure?.() === 'full';
  }

  /** Whether the core has handed out entries that are not applied yet. */
  get hasUnapplied(): boolean {
    return this.#applying.length > 0;
  }

  /** The core hands out entries to be applied. */
  handOut(task: ApplyTask): void {
    this.#applying.push(task);
  }

  /** The next entry to apply; undefined if there is none. */
  get upcoming(): Entry | undefined {
    return this.#applying[0]?.entries[this.#appliedOfFirst];
  }

  /** {@link upcoming} counts as applied from now on. */
  next(entry: Entry): void {
    assert(
      entry.index === this.#appliedIndex + 1,
      () => `entry ${entry.index} was applied out of order, after ${this.#appliedIndex}`,
    );
    this.#appliedOfFirst++;
    this.#bytesSinceSnapshot += entryBytes(entry);
    this.#appliedIndex = entry.index;
    if (entry.term !== this.#appliedTerm) {
      this.#appliedTerm = entry.term;
      this.proposals.termBegan(entry.term);
    }
  }

  /** What {@link next} gave is applied: the core hears of it once all that it handed out is. */
  applied(): void {
    const task = this.#applying[0]!;
    if (this.#appliedOfFirst < task.entries.length) return;
    this.#applying.shift();
    this.#appliedOfFirst = 0;
    this.raft.step(task.done);
  }
}

/**
 * Tracks this member's proposals to one group, from request to response.
 *
 *     queued ──▶ offered to a leader, for its term ──▶ applied here: answered
 *
 * Queued proposals wait for a leader and are sent together at the end of the turn, to be appended
 * only in the locally known term. Two kinds can never commit: those that the leader rejected, and
 * those still unapplied when a later term's first entry is applied, even if the leader's response
 * was lost. Both are requeued unless the caller requires that term. Proposals with an unknown
 * outcome at their deadline fail with `maybeApplied`.
 */
import { assert } from '../../base/assert.ts';
import { ByteSlab } from '../../base/byte-slab.ts';
import { ChurnMap } from '../../base/churn-map.ts';
import { type ErrorCode, QuorateError } from '../../base/errors.ts';
import type { Random } from '../../ports/random.ts';
import type { MemberId, Proposal } from '../../raft/entry.ts';
import type { Ticket } from '../ids.ts';
import { type Envelope, noGuards, SEQUENCE_LIMIT, type SessionMark, wrap } from './envelope.ts';
import type { Outcome } from './machine.ts';

/** An in-flight proposal: the entry for the leader, plus local bookkeeping. */
export interface Pending extends Proposal {
  readonly ticket: Ticket;
  readonly sequence: number;
  readonly requiredTerm: number;
  readonly deadlineMs: number;
  /** Whether its session deduplicates it, which makes it safe to offer again. */
  readonly repeatable: boolean;
  /**
   * `queued`: waiting for a leader, and in no log unless `mayBeBehind` is set. `offered`: sent to a
   * leader. `placed`: appended by it.
   */
  state: 'queued' | 'offered' | 'placed';
  /** Whether an earlier attempt may already have been applied within a snapshot installed here. */
  mayBeBehind: boolean;
  /** The only term in which the proposal can have been appended. Meaningless while `queued`. */
  term: number;
}

/** Delivers the outcome of the request with this id. */
export type Answer = (ticket: Ticket, outcome: Outcome) => void;

export class Proposals {
  readonly #self: MemberId;
  readonly #answer: Answer;
  readonly #limit: number;
  readonly #slab = new ByteSlab();
  #nextSequence: number;
  /** Proposals waiting for a leader, in sending order. */
  #queue: Pending[] = [];
  /** All in-flight proposals, by sequence. */
  readonly #pending = new ChurnMap<number, Pending>();
  /** A lower bound on all deadlines. `expire` skips its scan until then. */
  #earliestMs = Number.POSITIVE_INFINITY;

  constructor(self: MemberId, random: Random, limit: number, answer: Answer) {
    this.#self = self;
    this.#answer = answer;
    this.#limit = limit;
    // A random start distinguishes these proposals from those made before a restart.
    this.#nextSequence = random.uint32() * 2 ** 15 + (random.uint32() >>> 17);
    assert(
      this.#nextSequence < SEQUENCE_LIMIT / 2,
      'the initial proposal sequence number is too large',
    );
  }

  get size(): number {
    return this.#pending.size;
  }

  get hasQueued(): boolean {
    return this.#queue.length > 0;
  }

  /** Queues a command, or rejects it immediately if too many are in flight. */
  add(request: {
    readonly ticket: Ticket;
    readonly command: Uint8Array;
    readonly timeMs: number;
    readonly requiredTerm: number;
    readonly session?: SessionMark | undefined;
    readonly deadlineMs: number;
  }): void {
    const { ticket, command, timeMs, requiredTerm, session, deadlineMs } = request;
    if (this.size >= this.#limit) {
      const text = `too many proposals in flight (${this.size})`;
      this.#answer(ticket, { ok: false, error: new QuorateError('over-quota', text) });
      return;
    }
    const sequence = this.#nextSequence++;
    const unguarded = requiredTerm === 0 && session === undefined;
    const guards = unguarded ? noGuards : { requiredTerm, session };
    const origin = this.#self;
    const envelope: Envelope = { kind: 'command', origin, sequence, timeMs, guards, body: command };
    const data = wrap(envelope, this.#slab);
    const state = 'queued';
    const repeatable = session !== undefined && requiredTerm === 0;
    const type = 'normal';
    const pending: Pending = {
      type,
      data,
      ticket,
      sequence,
      requiredTerm,
      deadlineMs,
      repeatable,
      state,
      mayBeBehind: false,
      term: 0,
    };
    this.#pending.set(sequence, pending);
    if (deadlineMs < this.#earliestMs) this.#earliestMs = deadlineMs;
    this.#queue.push(pending);
  }

  /** Dequeues all proposals, to be offered to the leader of `term` only. */
  offer(term: number): readonly Pending[] {
    const offered = this.#queue;
    this.#queue = [];
    for (const pending of offered) {
      pending.state = 'offered';
      pending.term = pending.requiredTerm || term;
    }
    return offered;
  }

  /** Records that the leader appended these proposals in `term`. */
  placed(offered: readonly Pending[], term: number): void {
    for (const pending of offered) {
      if (pending.state !== 'offered' || pending.term !== term) continue;
      pending.state = 'placed';
    }
  }

  /**
   * The leader of `term` rejected these, so no log holds them. They are requeued or fail with
   * `error`. A late rejection does not affect proposals that were since offered to a newer leader.
   */
  refused(offered: readonly Pending[], term: number, error: QuorateError): void {
    const again: Pending[] = [];
    for (const pending of offered) {
      const same = pending.state === 'offered' && pending.term === term;
      if (!same || this.#pending.get(pending.sequence) !== pending) continue;
      if (waitsForLeader(error.code, pending.requiredTerm)) {
        pending.state = 'queued';
        again.push(pending);
      } else {
        this.#end(pending, error);
      }
    }
    this.#queue = again.concat(this.#queue);
  }

  /** Resolves an applied proposal. An unknown sequence predates a restart or was abandoned. */
  applied(sequence: number, outcome: Outcome): void {
    const pending = this.#pending.take(sequence);
    if (pending === undefined) return;
    if (pending.state === 'queued') {
      // The proposal was requeued after a snapshot, but its first attempt committed after all. That
      // is only possible for one with a session, which deduplicates retries.
      assert(pending.repeatable, 'a proposal was applied without having been appended to a log');
      this.#queue = this.#queue.filter((queued) => queued !== pending);
    }
    this.#answer(pending.ticket, outcome);
  }

  /**
   * Called when the first entry of `term` is applied. Unapplied proposals from earlier terms can no
   * longer commit, so they can be offered to the new leader.
   */
  termBegan(term: number): void {
    const again: Pending[] = [];
    for (const pending of this.#offered()) {
      if (pending.term >= term) continue;
      if (pending.requiredTerm === 0) {
        pending.state = 'queued';
        again.push(pending);
        continue;
      }
      const text = `the leader of term ${pending.term} was replaced before it could commit`;
      this.#end(pending, new QuorateError('leadership-lost', text));
    }
    this.#queue = again.concat(this.#queue);
  }

  /**
   * Called when an installed snapshot skips entries up to `term`, which may include these
   * proposals. Those with a session are offered again: if they took effect, the snapshot has their
   * results.
   */
  skipped(term: number): void {
    const text = "the proposal's outcome is unknown, because this member caught up from a snapshot";
    const again: Pending[] = [];
    for (const pending of this.#offered()) {
      if (pending.term > term) continue;
      if (pending.repeatable) {
        pending.state = 'queued';
        pending.mayBeBehind = true;
        again.push(pending);
      } else {
        this.#end(pending, unknown('leadership-lost', text));
      }
    }
    this.#queue = again.concat(this.#queue);
  }

  /**
   * Fails the proposals that are past their deadline.
   * @param obstacle returns the cause of the delay, as an error message suffix
   */
  expire(nowMs: number, obstacle: () => string = unknownObstacle): void {
    if (nowMs < this.#earliestMs) return;
    this.#earliestMs = Number.POSITIVE_INFINITY;
    let queueIsOld = false;
    let why: string | undefined;
    for (const pending of this.#pending.values()) {
      if (pending.deadlineMs > nowMs) {
        this.#earliestMs = Math.min(this.#earliestMs, pending.deadlineMs);
        continue;
      }
      why ??= obstacle();
      if (pending.state === 'queued') {
        queueIsOld = true;
        const text = `no leader accepted the proposal before its deadline${why}`;
        this.#end(pending, new QuorateError('no-leader', text));
      } else {
        const text = `the proposal did not complete before its deadline${why}`;
        this.#end(pending, unknown('timeout', text));
      }
    }
    if (queueIsOld) this.#queue = this.#queue.filter(({ deadlineMs }) => deadlineMs > nowMs);
  }

  /** Forgets a proposal without responding to it. */
  cancel(ticket: Ticket): void {
    const canceled = this.#pending.find((pending) => pending.ticket === ticket);
    if (canceled === undefined) return;
    this.#pending.take(canceled.sequence);
    if (canceled.state === 'queued') {
      this.#queue = this.#queue.filter((pending) => pending !== canceled);
    }
  }

  /** Fails all proposals, because the member is stopping or the group was removed. */
  failAll(code: ErrorCode, message: string): void {
    for (const pending of this.#pending.values()) {
      const queued = pending.state === 'queued';
      this.#end(pending, queued ? new QuorateError(code, message) : unknown(code, message));
    }
    this.#queue = [];
  }

  /** The proposals that may be in some member's log. */
  #offered(): readonly Pending[] {
    if (this.size === this.#queue.length) return [];
    return this.#pending.values().filter(({ state }) => state !== 'queued');
  }

  #end({ sequence, ticket, mayBeBehind }: Pending, error: QuorateError): void {
    this.#pending.take(sequence);
    const isUnknown = mayBeBehind && !error.maybeApplied;
    const reported = isUnknown ? unknown(error.code, error.message) : error;
    this.#answer(ticket, { ok: false, error: reported });
  }
}

export const unknownObstacle = (): string => '';

function unknown(code: ErrorCode, message: string): QuorateError {
  return new QuorateError(code, message, { maybeApplied: true });
}

const waiting: ReadonlySet<ErrorCode> = new Set([
  'no-leader',
  'transferring',
  'forwarding-disabled',
  'unreachable',
  'too-many-calls',
  // The leader was removed from the group, and has not stepped down yet.
  'removed',
]);

/** Whether a rejection only means that the leader or term has changed, or is about to. */
function waitsForLeader(code: ErrorCode, requiredTerm: number): boolean {
  return waiting.has(code) || (code === 'stale-term' && requiredTerm === 0);
}

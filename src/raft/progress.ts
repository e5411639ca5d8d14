/**
 * The leader's view of one member's log, and the flow control for it.
 *
 * A member is *probed* with one append at a time while the leader does not know where the logs
 * match; then *replicated* to, with appends pipelined up to a window (thesis §10.2.1); and given a
 * *snapshot* when the entries that it needs are compacted away.
 *
 *     probe ──accepted──▶ replicate ──rejected or unreachable──▶ probe
 *       └─ entries are gone ─▶ snapshot ─ caught up ─▶ replicate, reported ─▶ probe
 *
 * Invariants: match < next; in `snapshot` next = pendingSnapshot + 1; commitSent < next.
 */
import { assert } from '../base/assert.ts';
import type { MemberId } from './entry.ts';
import type { Inflights } from './inflights.ts';

export type ProgressState = 'probe' | 'replicate' | 'snapshot';

export class Progress {
  readonly member: MemberId;
  state: ProgressState = 'probe';
  /** The highest index known to be durable on the member and to match the leader's log. */
  match: number;
  /** The index of the next entry to send. Entries between `match` and `next` are in flight. */
  next: number;
  /** The largest commit index that was sent to the member; it may have been lost. */
  commitSent = 0;
  /** In the `snapshot` state, the index of the in-flight snapshot; otherwise 0. */
  pendingSnapshot = 0;
  /** Set by any message of this term, and cleared by each quorum check (§6.2). */
  active = false;
  /** The value of `active` at the last quorum check. */
  wasActive = false;
  /** Blocks appends until the member responds to an append or heartbeat. */
  appendsPaused = false;
  /** The latest read confirmation round that the member has acknowledged. It only increases. */
  roundConfirmed = 0;
  /** Whether the member agreed to quiesce and has received nothing since. */
  quiet = false;
  /** Whether the member reports that it must not count towards a quorum; see recovering.ts. */
  suspect = false;
  readonly inflights: Inflights;

  constructor(init: {
    readonly member: MemberId;
    readonly match: number;
    readonly next: number;
    readonly inflights: Inflights;
  }) {
    this.member = init.member;
    this.match = init.match;
    this.next = init.next;
    this.inflights = init.inflights;
  }

  /** The match index used in quorum calculations. */
  get countedMatch(): number {
    return this.suspect ? 0 : this.match;
  }

  /** Whether appends must wait for a snapshot or a response. */
  get paused(): boolean {
    return this.state === 'snapshot' || this.appendsPaused;
  }

  becomeProbe(): void {
    // After a snapshot, assume that the member has it and probe from the next index.
    const next = Math.max(this.match, this.pendingSnapshot) + 1;
    this.#enter('probe');
    this.next = next;
    this.commitSent = Math.min(this.commitSent, next - 1);
  }

  becomeReplicate(): void {
    this.#enter('replicate');
    this.next = this.match + 1;
  }

  becomeSnapshot(index: number): void {
    this.#enter('snapshot');
    this.pendingSnapshot = index;
    this.next = index + 1;
    this.commitSent = index;
  }

  #enter(state: ProgressState): void {
    this.state = state;
    this.appendsPaused = false;
    this.pendingSnapshot = 0;
    this.inflights.reset();
  }

  /** Records a sent append with `count` entries and `bytes` of payload. */
  sentEntries(count: number, bytes: number): void {
    if (this.state === 'replicate') {
      if (count > 0) {
        this.next += count;
        this.inflights.add(this.next - 1, bytes);
      }
      // A full window blocks even empty appends until an append or heartbeat response arrives. The
      // heartbeat response is what recovers from a lost window.
      this.appendsPaused = this.inflights.full;
    } else {
      assert(this.state === 'probe', 'entries were sent while a snapshot was in flight');
      if (count > 0) this.appendsPaused = true;
    }
  }

  /** Whether an append sent now could advance the member's commit index. */
  canBumpCommit(commit: number): boolean {
    return commit > this.commitSent && this.commitSent < this.next - 1;
  }

  /** Records an accepted append. Returns false if `index` was already acknowledged. */
  advance(index: number): boolean {
    if (index <= this.match) return false;
    this.match = index;
    this.next = Math.max(this.next, index + 1);
    this.appendsPaused = false;
    return true;
  }

  /**
   * Records the rejection of an append whose previous index was `rejected`. Returns false if it is
   * stale: the member has since accepted more, or it refers to an earlier probe.
   */
  retreat(rejected: number, hint: number): boolean {
    if (this.state === 'replicate') {
      if (rejected <= this.match) return false;
      this.next = this.match + 1;
    } else {
      if (this.next - 1 !== rejected) return false;
      this.next = Math.max(Math.min(rejected, hint + 1), this.match + 1);
      this.appendsPaused = false;
    }
    this.commitSent = Math.min(this.commitSent, this.next - 1);
    return true;
  }

  /** Discards the state of an earlier term. */
  reset(match: number, next: number): void {
    this.#enter('probe');
    this.match = match;
    this.next = next;
    this.commitSent = 0;
    this.active = false;
    this.wasActive = false;
    this.roundConfirmed = 0;
    this.quiet = false;
    this.suspect = false;
  }
}

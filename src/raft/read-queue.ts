/**
 * Pending ReadIndex requests (thesis §6.4). The rules are in `reads.ts`.
 *
 * On the leader, a read is *postponed* until the term's first commit, then waits for a quorum to
 * acknowledge a *round* of heartbeats sent after it arrived. On a follower, it is forwarded to the
 * leader under an id that is never reused.
 */
import type { MemberId } from './entry.ts';
import type { ReadState } from './ready.ts';

/** A read requested by another member or by the host, in which case `from` is this member. */
export interface ReadRequest {
  readonly from: MemberId;
  readonly incarnation: number;
  readonly readId: number;
  readonly context: number;
  readonly suspect?: true | undefined;
}

interface Round {
  readonly round: number;
  /** The read index at the time when the last read joined this heartbeat round. */
  index: number;
  readonly requests: ReadRequest[];
}

interface ForwardedRead {
  readonly context: number;
  /** The value of `Core.ticksSinceStart` when the request was sent. */
  readonly atTick: number;
}

export class ReadQueue {
  /** Leader: reads that came before the first commit of the term. */
  postponed: ReadRequest[] = [];
  /** Leader: rounds not yet acknowledged by a quorum, in ascending order. */
  rounds: Round[] = [];
  /** Leader: the latest round for which heartbeats were created. It increases within a term. */
  latestRound = 0;
  /** Leader: the latest round's heartbeats are still unsent, so reads may join it. */
  roundOpen = false;
  /** Follower: reads forwarded to the leader, by read id, oldest first. */
  forwarded = new Map<number, ForwardedRead>();
  nextReadId = 1;
  /** Output for the host: the confirmed reads, and the contexts of the dropped ones. */
  states: ReadState[] = [];
  dropped: number[] = [];

  /** The number of pending reads. */
  get size(): number {
    let size = this.postponed.length + this.forwarded.size;
    for (const round of this.rounds) size += round.requests.length;
    return size;
  }

  /** Discards all pending reads and reports the host's as dropped. */
  drop(self: MemberId): void {
    const own = (request: ReadRequest) => {
      if (request.from === self) this.dropped.push(request.context);
    };
    this.postponed.forEach(own);
    for (const round of this.rounds) round.requests.forEach(own);
    for (const { context } of this.forwarded.values()) this.dropped.push(context);
    if (this.postponed.length > 0) this.postponed = [];
    if (this.rounds.length > 0) this.rounds = [];
    this.forwarded.clear();
    this.latestRound = 0;
    this.roundOpen = false;
  }

  /** Drops reads forwarded at or before `tick`, assuming that the request or reply was lost. */
  dropForwarded(tick: number): void {
    for (const [readId, { context, atTick }] of this.forwarded) {
      if (atTick > tick) return;
      this.forwarded.delete(readId);
      this.dropped.push(context);
    }
  }
}

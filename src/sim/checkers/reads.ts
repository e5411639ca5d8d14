/**
 * Checks ReadIndex (thesis §6.4) when the index is issued, since an observable stale read would
 * also need a well-timed write.
 *
 * - The index covers everything committed anywhere when the leader received the request.
 * - The leader issues it only after a majority has confirmed its leadership since that request.
 */
import type { Replica } from '../../engine/group/replica.ts';
import type { Core } from '../../raft/core.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { HeartbeatReply } from '../../raft/message.ts';
import { majorities } from './configurations.ts';
import type { Findings } from './findings.ts';

/** Tracks which members confirmed which leader of a group, and when. */
export class Confirmations {
  /**
   * Each member's latest confirmation per term. A paused leader may receive its confirmations long
   * after its successor was confirmed.
   */
  readonly #last = new Map<MemberId, Map<number, { leader: MemberId; logicalTime: number }>>();
  #logicalTime = 0;

  /** Returns a logical time that all later confirmations are at or after. */
  begin(): number {
    return ++this.#logicalTime;
  }

  add({ from, to, term }: HeartbeatReply): void {
    const terms =
      this.#last.get(from) ?? new Map<number, { leader: MemberId; logicalTime: number }>();
    terms.set(term, { leader: to, logicalTime: this.#logicalTime });
    this.#last.set(from, terms);
  }

  /** Whether a majority has confirmed the leader at or after the logical time `since`. */
  suffice({ id, term, configuration }: Core, since: number): boolean {
    return majorities(configuration, (voter) => {
      const last = this.#last.get(voter)?.get(term);
      return voter === id || (last?.leader === id && last.logicalTime >= since);
    });
  }
}

/** What is known about a group across all members. */
export interface ReadInfo {
  /** The highest index committed on any member. */
  readonly committed: () => number;
  readonly confirmations: Confirmations;
}

/** A batch of reads. */
interface ReadBatch {
  readonly committed: number;
  readonly logicalTime: number;
  /** This member's term, if it was the leader when the reads started. */
  readonly ledTerm: number | undefined;
}

/** Checks all reads of a replica. */
export function watchReads(
  findings: Findings,
  { id, raft: { core }, reads }: Replica,
  { name, committed, confirmations }: ReadInfo & { readonly name: string },
): void {
  const batches = new Map<number, ReadBatch>();
  const startBatch = reads.startBatch.bind(reads);
  reads.startBatch = () => {
    const ledTerm = core.role === 'leader' ? core.term : undefined;
    const batch = startBatch();
    batches.set(batch, { committed: committed(), logicalTime: confirmations.begin(), ledTerm });
    return batch;
  };
  const again = reads.again.bind(reads);
  reads.again = (batch) => {
    batches.delete(batch);
    again(batch);
  };
  const confirmed = reads.confirmed.bind(reads);
  reads.confirmed = (batch, index, applied) => {
    const started = batches.get(batch);
    batches.delete(batch);
    const violation = started && violationOf(started, index);
    if (violation !== undefined) {
      findings.report('stale-read', `${name} reads group ${id} at entry ${index}, ${violation}`);
    }
    confirmed(batch, index, applied);
  };
  const violationOf = (started: ReadBatch, index: number): string | undefined => {
    if (index < started.committed)
      return `but ${started.committed} was already committed when the read started`;
    const leads = core.role === 'leader' && core.term === started.ledTerm;
    // With a leader lease, reads need no heartbeat round.
    if (!leads || core.lease.inUse || confirmations.suffice(core, started.logicalTime))
      return undefined;
    return `but no majority has since confirmed its leadership in term ${core.term}`;
  };
}

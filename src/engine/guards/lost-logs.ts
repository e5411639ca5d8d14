/**
 * Tracks groups that lost log entries on this member, detected during repair at startup or when a
 * leader shows that acknowledged entries are missing. raft/recovering.ts restricts such a replica;
 * this module makes entering and leaving that state crash-safe.
 *
 * - Detected by a leader: without `repair`, the member stops with `log-damaged`. With it, the
 *   replica gets no messages or ticks until the mark is durable, because a replica that has
 *   responded as suspect must not restart as trusted.
 * - Recovered: the next batch clears the mark. If that batch is lost, recovery repeats.
 * - If votes may also be lost, every other voter is asked for its term.
 */

import type { QuorateError } from '../../base/errors.ts';
import type { MemberId } from '../../raft/entry.ts';
import { callKinds, decodeGroupCall, encodeGroupCall } from '../call-kinds.ts';
import type { Context } from '../context.ts';
import { noPeers } from '../errors.ts';
import type { Replica } from '../group/replica.ts';
import type { Quarantine } from './quarantine.ts';

/** The terms reported by the other voters; `undefined` while a request is in flight. */
type Terms = Map<MemberId, number | undefined>;

export class LostLogs {
  readonly #context: Context;
  readonly #quarantine: Quarantine;
  /**
   * Replicas that may have lost entries (suspect), with the terms that their peers have reported.
   */
  readonly #suspect = new Map<Replica, Terms>();
  /** Replicas that are paused until the record that they lost entries is durable. */
  readonly #held = new Set<Replica>();

  constructor(context: Context, quarantine: Quarantine) {
    this.#context = context;
    this.#quarantine = quarantine;
  }

  started(replica: Replica): void {
    if (replica.raft.core.suspicion === undefined) return;
    this.#suspect.set(replica, new Map());
    const { id: group } = replica;
    this.#context.logLine(
      'warn',
      { group },
      'part of the log is lost; repairing it from the other members',
    );
  }

  removed(replica: Replica): void {
    this.#suspect.delete(replica);
    this.#held.delete(replica);
  }

  /** Called when a leader's message shows that the replica lost the end of its log. */
  found(replica: Replica, error: QuorateError): void {
    const { log, repair } = this.#context;
    if (!repair) return this.#context.stop(error);
    this.#context.logLine('warn', { group: replica.id, err: error }, 'the end of the log is lost');
    log.markSuspect(replica.id);
    replica.isHeld = true;
    this.#held.add(replica);
  }

  /** Advances the recovery of all replicas that have lost entries. */
  tick(): void {
    if (this.#held.size > 0 && this.#context.log.votesSettled) {
      for (const replica of this.#held) {
        replica.isHeld = false;
        replica.raft.becomeSuspect();
        this.started(replica);
      }
      this.#held.clear();
    }
    for (const [replica, terms] of this.#suspect) this.#advance(replica, terms);
  }

  #advance(replica: Replica, terms: Terms): void {
    const { suspicion, isOnlyVoter, log } = replica.raft.core;
    const { id: group } = replica;
    if (suspicion === undefined) {
      this.#suspect.delete(replica);
      this.#context.log.clearSuspect(group);
      this.#quarantine.remove(group);
      this.#context.logLine(
        'info',
        { group },
        'the log was repaired; this member counts towards the quorum again',
      );
    } else if (isOnlyVoter) {
      this.#context.stop(noPeers());
    } else if (suspicion.votesLost && log.committed >= (suspicion.confirmed ?? Infinity)) {
      this.#requestTerms(replica, terms);
    }
  }

  #requestTerms(replica: Replica, terms: Terms): void {
    const { self } = this.#context;
    const { voters, votersOutgoing } = replica.configuration;
    const others = [...new Set([...voters, ...votersOutgoing])].filter((id) => id !== self);
    const payload = encodeGroupCall(replica.id);
    for (const peer of others) {
      if (terms.has(peer)) continue;
      terms.set(peer, undefined);
      this.#context.call(peer, callKinds.term, payload, (result) => {
        if (result.ok) terms.set(peer, decodeTerm(result.value));
        else terms.delete(peer);
      });
    }
    const known = others.map((peer) => terms.get(peer));
    if (known.some((term) => term === undefined)) return;
    replica.raft.settleVotes(Math.max(0, ...known.map((term) => term!)));
  }
}

/** The response to a term call has the same encoding as the call: a single number. */
export const encodeTerm: (term: number) => Uint8Array = encodeGroupCall;
const decodeTerm: (answer: Uint8Array) => number = decodeGroupCall;

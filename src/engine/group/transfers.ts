/** Tracks leadership transfer requests until a new leader is known (thesis §3.10). */
import { QuorateError } from '../../base/errors.ts';
import { type MemberId, NO_MEMBER } from '../../raft/entry.ts';
import type { Status } from '../../raft/status.ts';
import type { Context } from '../context.ts';
import type { GroupId, Ticket } from '../ids.ts';
import type { Peers } from '../peers/peers.ts';
import type { Replica } from './replica.ts';
import type { TransferLeadership } from './request.ts';

/** Whether there is a link to a member. */
export type Links = Pick<Peers, 'isUp'>;

export class Transfers {
  readonly #context: Context;
  readonly #waiting = new Map<Ticket, { group: GroupId; target: MemberId; deadlineMs: number }>();

  constructor(context: Context) {
    this.#context = context;
  }

  /** Resolves when another member becomes leader, or immediately if the target already is. */
  begin(replica: Replica, { ticket, target, deadlineMs }: TransferLeadership): void {
    const { peers } = this.#context;
    const { leader, id: group } = replica;
    if (target !== NO_MEMBER && leader === target) {
      return this.#context.answer(ticket, { ok: true, value: leader });
    }
    const chosen = target === NO_MEMBER ? bestSuccessor(replica.raft.status(), peers) : target;
    if (chosen === undefined) {
      const error = new QuorateError(
        'not-a-voter',
        'no other voter is available to take over leadership',
      );
      return this.#context.answer(ticket, { ok: false, error });
    }
    const refused = replica.step({ type: 'transfer-leadership', target: chosen });
    if (refused instanceof QuorateError)
      return this.#context.answer(ticket, { ok: false, error: refused });
    this.#waiting.set(ticket, { group, target: chosen, deadlineMs });
  }

  leadershipChanged({ id, leader }: Replica, self: MemberId): void {
    if (leader === NO_MEMBER) return;
    for (const [ticket, { group, target }] of this.#waiting) {
      if (group !== id || (leader === self && target !== self)) continue;
      this.#waiting.delete(ticket);
      this.#context.answer(ticket, { ok: true, value: leader });
    }
  }

  /** Fails the pending transfers of a removed group. */
  removed(gone: GroupId, error: QuorateError): void {
    for (const [ticket, { group }] of this.#waiting) {
      if (group !== gone) continue;
      this.#waiting.delete(ticket);
      this.#context.answer(ticket, { ok: false, error });
    }
  }

  expire(nowMs: number): void {
    for (const [ticket, { deadlineMs, target }] of this.#waiting) {
      if (nowMs < deadlineMs) continue;
      this.#waiting.delete(ticket);
      const error = new QuorateError(
        'timeout',
        `the leadership transfer to member ${target} timed out`,
      );
      this.#context.answer(ticket, { ok: false, error });
    }
  }
}

/**
 * Transfers leadership to the best successor, unless a transfer to a connected member is already in
 * progress. Returns false if no member can take over.
 */
export function handOver(replica: Replica, links: Links): boolean {
  if (links.isUp(replica.raft.core.transferTarget)) return true;
  const target = bestSuccessor(replica.raft.status(), links);
  if (target === undefined) return false;
  replica.step({ type: 'transfer-leadership', target });
  return true;
}

/** The most up-to-date voter among those that are responsive and connected. */
export function bestSuccessor(
  { progress, configuration }: Status,
  links: Links,
): MemberId | undefined {
  const candidates = progress.filter(
    ({ member, active, wasActive, suspect }) =>
      // Accept `wasActive` too: a quorum check clears `active` for all members until they next
      // respond.
      (active || wasActive) &&
      !suspect &&
      configuration.voters.includes(member) &&
      links.isUp(member),
  );
  candidates.sort((a, b) => Number(b.active) - Number(a.active) || b.match - a.match);
  return candidates[0]?.member;
}

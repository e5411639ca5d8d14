/**
 * Responds in place of a voter that was evicted when the other of two voters took over. The
 * member's own messages are dropped, so it can neither commit nor confirm a read again. The
 * stand-in grants every vote and accepts every entry, which lets ordinary Raft elect the survivor
 * and remove the evicted member.
 *
 * This is safe only if the survivor has every committed entry, and the evicted member can never do
 * the same. src/cluster/record/takeover.ts has the argument.
 */
import { type MemberId, noPosition } from '../../raft/entry.ts';
import type { Message } from '../../raft/message.ts';
import type { Context } from '../context.ts';
import type { Replica } from '../group/replica.ts';

export class StandIn {
  readonly #context: Context;
  /**
   * The evicted members. Never cleared, because leaders here believe that they hold entries which
   * they never received.
   */
  readonly #evicted = new Set<MemberId>();
  #replies: { readonly replica: Replica; readonly reply: Message }[] = [];

  constructor(context: Context) {
    this.#context = context;
  }

  replaces(member: MemberId): boolean {
    return this.#evicted.size > 0 && this.#evicted.has(member);
  }

  evict(member: MemberId): void {
    if (this.#evicted.has(member)) return;
    this.#evicted.add(member);
    for (const replica of this.#context.replicas.values()) replica.step({ type: 'campaign' });
  }

  /** Takes a message that was addressed to an evicted member. */
  take(replica: Replica, message: Message): void {
    const reply = replyTo(message);
    if (reply === undefined) return;
    this.#replies.push({ replica, reply });
    this.#context.emit({ type: 'turn' });
  }

  /** Delivers the previous turn's replies. */
  respond(): void {
    if (this.#replies.length === 0) return;
    const replies = this.#replies;
    this.#replies = [];
    for (const { replica, reply } of replies) {
      if (this.#context.replicas.get(replica.id) === replica) replica.step(reply);
    }
  }
}

function replyTo(message: Message): Message | undefined {
  const envelope = { from: message.to, to: message.from, term: message.term };
  const accepted = { type: 'append-reply', rejected: false, hintIndex: 0, hintTerm: 0 } as const;
  switch (message.type) {
    case 'pre-vote':
    case 'vote': {
      const type = message.type === 'vote' ? 'vote-reply' : 'pre-vote-reply';
      const { incarnation } = message;
      return { ...envelope, type, granted: true, incarnation, commit: noPosition };
    }
    case 'append':
      return { ...envelope, ...accepted, index: message.previousIndex + message.entries.length };
    case 'snapshot':
      return { ...envelope, ...accepted, index: message.snapshot.index };
    case 'heartbeat':
      return { ...envelope, type: 'heartbeat-reply', round: message.round };
    case 'quiesce':
      return { ...envelope, type: 'quiesce-reply', agreed: true };
    default:
      return undefined;
  }
}

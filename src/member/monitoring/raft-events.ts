/**
 * A stream of this member's Raft events: elections, replication, commits and configuration changes.
 * It is for observation and debugging; the protocol does not depend on it.
 */
import type { Engine } from '../../engine/engine.ts';
import type { Replica } from '../../engine/group/replica.ts';
import type { GroupId } from '../../engine/ids.ts';
import type { EngineObserver } from '../../engine/observer.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { AppendTask } from '../../raft/input.ts';
import type { Message } from '../../raft/message.ts';
import type { Role } from '../../raft/ready.ts';

/** The payload of a Raft event. Vote events cover requests and responses for any candidate. */
export type RaftFact =
  | { readonly type: 'role'; readonly role: Role; readonly term: number; readonly leader: MemberId }
  | { readonly type: 'term'; readonly term: number }
  /** This member's vote in a term, before it is durable. */
  | { readonly type: 'vote'; readonly term: number; readonly candidate: MemberId }
  | {
      readonly type: 'vote-asked' | 'vote-request';
      /** The candidate. */
      readonly from: MemberId;
      readonly to: MemberId;
      readonly term: number;
      readonly lastIndex: number;
      readonly lastTerm: number;
      /** Whether this is a pre-vote. */
      readonly pre: boolean;
    }
  | {
      readonly type: 'vote-given' | 'vote-answer';
      /** The voter. */
      readonly from: MemberId;
      readonly to: MemberId;
      readonly term: number;
      readonly granted: boolean;
      readonly pre: boolean;
    }
  /** Entries from `first` to `last` were appended, but are not durable yet. */
  | {
      readonly type: 'append';
      readonly first: number;
      readonly last: number;
      readonly term: number;
    }
  | { readonly type: 'commit'; readonly index: number }
  | { readonly type: 'apply'; readonly index: number }
  | {
      readonly type: 'configuration';
      readonly voters: readonly MemberId[];
      readonly learners: readonly MemberId[];
    }
  /** Reported only with the `messages` option. */
  | { readonly type: 'sent' | 'received'; readonly message: Message };

/** A Raft event with the id of its group. */
export type RaftEvent = RaftFact & { readonly group: GroupId };

/** Options of `onRaft()`. */
export interface RaftEventOptions {
  /** Also reports every message sent or received. Default false. */
  readonly messages?: boolean;
}

type Listener = (event: RaftEvent) => void;

interface Seen {
  term: number;
  vote: MemberId;
  commit: number;
  applied: number;
}

/** Converts the engine's observer callbacks to events. */
export class RaftEvents implements EngineObserver {
  #engine: Engine | undefined;
  readonly #listeners = new Map<Listener, RaftEventOptions>();
  readonly #seen = new Map<GroupId, Seen>();

  /** Called once the engine exists. Listeners may have subscribed earlier. */
  begin(engine: Engine): void {
    this.#engine = engine;
    this.#observe();
  }

  /** Returns a function that unsubscribes. */
  listen(listener: Listener, options: RaftEventOptions): () => void {
    this.#listeners.set(listener, options);
    this.#observe();
    return () => {
      this.#listeners.delete(listener);
      this.#observe();
    };
  }

  /** Observes the engine only while there are listeners. */
  #observe(): void {
    if (this.#engine === undefined) return;
    this.#engine.observer = this.#listeners.size === 0 ? undefined : this;
  }

  sent(group: GroupId, message: Message): void {
    this.#message(group, message, true);
  }

  received(group: GroupId, message: Message): void {
    this.#message(group, message, false);
  }

  appending(group: GroupId, { hardState, entries }: AppendTask): void {
    const seen = this.#of(group);
    if (hardState !== undefined) {
      const { term, vote } = hardState;
      if (term !== seen.term) this.#emit({ group, type: 'term', term });
      const newVote = vote !== 0 && (term !== seen.term || vote !== seen.vote);
      if (newVote) this.#emit({ group, type: 'vote', term, candidate: vote });
      seen.term = term;
      seen.vote = vote;
    }
    const last = entries.at(-1);
    if (last === undefined) return;
    const { index: first } = entries[0]!;
    this.#emit({ group, type: 'append', first, last: last.index, term: last.term });
  }

  led({ id: group, role, leader, raft }: Replica): void {
    this.#emit({ group, type: 'role', role, term: raft.core.term, leader });
  }

  configured({ id: group, configuration: { voters, learners } }: Replica): void {
    this.#emit({ group, type: 'configuration', voters, learners });
  }

  turned({ id: group, appliedIndex, raft }: Replica): void {
    const seen = this.#of(group);
    const commit = raft.core.log.committed;
    if (commit > seen.commit) this.#emit({ group, type: 'commit', index: commit });
    if (appliedIndex > seen.applied) this.#emit({ group, type: 'apply', index: appliedIndex });
    seen.commit = commit;
    seen.applied = appliedIndex;
  }

  #message(group: GroupId, message: Message, sent: boolean): void {
    const { from, to, term } = message;
    if (message.type === 'vote' || message.type === 'pre-vote') {
      const { lastIndex, lastTerm } = message;
      const pre = message.type === 'pre-vote';
      const type = sent ? 'vote-request' : 'vote-asked';
      this.#emit({ group, type, from, to, term, lastIndex, lastTerm, pre });
    } else if (message.type === 'vote-reply' || message.type === 'pre-vote-reply') {
      const { granted } = message;
      const pre = message.type === 'pre-vote-reply';
      const type = sent ? 'vote-given' : 'vote-answer';
      this.#emit({ group, type, from, to, term, granted, pre });
    }
    for (const [listener, { messages = false }] of this.#listeners) {
      if (messages) listener({ group, type: sent ? 'sent' : 'received', message });
    }
  }

  #of(group: GroupId): Seen {
    return this.#seen.getOrInsertComputed(group, () => ({
      term: 0,
      vote: 0,
      commit: 0,
      applied: 0,
    }));
  }

  #emit(event: RaftEvent): void {
    for (const listener of this.#listeners.keys()) listener(event);
  }
}

/** Reports the changes to a replica since it was last polled. */
import type { Replica } from '../../engine/group/replica.ts';
import { type Entry, type MemberId, noPosition, type Position } from '../../raft/entry.ts';
import type { Fact, ReplicaFact } from '../../recording/recording.ts';
import type { EntryDescriptions } from './entry-descriptions.ts';

/** Entries are read in chunks of this size. */
const readBytesMax = 2 ** 20;

type ReplicaState = Required<Omit<ReplicaFact, 'type' | 'member'>>;

export interface WatchedReplica {
  readonly member: string;
  readonly add: (changes: Fact) => void;
  readonly nameOf: (id: MemberId) => string;
  readonly descriptions: EntryDescriptions;
}

export class ReplicaWatch {
  readonly #init: WatchedReplica;
  #before: Partial<ReplicaState> = {};
  #configuration: unknown;
  /** The terms of the reported entries. */
  readonly #terms = new Map<number, number>();
  #last: Position = noPosition;

  constructor(init: WatchedReplica) {
    this.#init = init;
  }

  observe(replica: Replica): void {
    this.#reportLogChanges(replica);
    const { core } = replica.raft;
    const { configuration } = core;
    const { nameOf, member, add } = this.#init;
    const named = (id: MemberId): string | null => (id === 0 ? null : nameOf(id));
    const isLearner = core.role === 'follower' && configuration.learners.includes(core.id);
    const current: Partial<ReplicaState> = {
      role: isLearner ? 'learner' : core.role,
      term: core.term,
      vote: named(core.vote),
      leader: named(core.leader),
      commit: core.log.committed,
      applied: replica.appliedIndex,
    };
    const changed: Partial<ReplicaState> = Object.fromEntries(
      Object.entries(current).filter(([name, value]) => {
        return this.#before[name as keyof ReplicaState] !== value;
      }),
    );
    const members =
      configuration === this.#configuration
        ? {}
        : {
            voters: configuration.voters.map(nameOf),
            learners: configuration.learners.map(nameOf),
          };
    this.#configuration = configuration;
    this.#before = current;
    const changes = { ...changed, ...members };
    if (Object.keys(changes).length > 0) add({ type: 'replica', member, ...changes });
  }

  /**
   * Reports the entries after the last one that is unchanged. Comparing terms is enough: entries
   * with the same index and term are identical, as are all before them (§5.3).
   */
  #reportLogChanges({ raft }: Replica): void {
    const { log } = raft.core;
    const last = log.last();
    if (last.index === this.#last.index && last.term === this.#last.term) return;
    const firstIndex = log.firstIndex();
    let matchIndex = Math.min(last.index, this.#last.index);
    while (matchIndex >= firstIndex && this.#terms.get(matchIndex) !== log.term(matchIndex))
      matchIndex--;
    const from = Math.max(matchIndex + 1, firstIndex);
    const found = log.slice(from, last.index + 1, readBytesMax) ?? [];
    this.#rememberTerms(from, found);
    this.#last = last;
    const entries = found.map((entry) => ({
      term: entry.term,
      text: this.#init.descriptions.of(entry),
    }));
    this.#init.add({ type: 'entries', member: this.#init.member, from, entries });
  }

  #rememberTerms(from: number, entries: readonly Entry[]): void {
    for (let index = from; index <= this.#last.index; index++) this.#terms.delete(index);
    for (const { index, term } of entries) this.#terms.set(index, term);
  }
}

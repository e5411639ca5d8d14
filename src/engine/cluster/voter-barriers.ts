/**
 * Proves that a group has moved to its assigned voters permanently. After applying the
 * configuration, the leader appends an empty entry. Once that is applied, a majority of the new
 * voters has all earlier entries and knows of the change, and votes only for members that know of
 * it too. So no quorum of an earlier configuration can commit again.
 */
import { QuorateError } from '../../base/errors.ts';
import { emptyBytes } from '../../raft/entry.ts';
import type { Context } from '../context.ts';
import type { Replica } from '../group/replica.ts';
import type { GroupId } from '../ids.ts';
import { hasAssignedVoters } from './assigned-voters.ts';
import type { SystemMachine } from './system-machine.ts';

interface Barrier {
  readonly revision: number;
  readonly term: number;
  readonly index: number;
}

export class VoterBarriers {
  readonly #context: Context;
  readonly #system: SystemMachine;
  readonly #barriers = new WeakMap<Replica, Barrier>();

  constructor(context: Context, system: SystemMachine) {
    this.#context = context;
    this.#system = system;
  }

  /**
   * The groups led by this member that have provably moved to the voters of this assignment. Starts
   * the proof for its other groups.
   */
  confirm(revision: number): GroupId[] {
    const { roles } = this.#system;
    const { members } = this.#system.state;
    if (roles?.revision !== revision || roles.voters === undefined) return [];
    const assignment = { voters: roles.voters, members: new Set(members.map(({ id }) => id)) };
    const confirmed: GroupId[] = [];
    for (const replica of this.#context.replicas.values()) {
      if (replica.role !== 'leader' || !hasAssignedVoters(replica.configuration, assignment))
        continue;
      if (this.#hasPassed(replica, revision)) confirmed.push(replica.id);
    }
    return confirmed;
  }

  #hasPassed(replica: Replica, revision: number): boolean {
    const { term, pendingChangeIndex } = replica.raft.core;
    const barrier = this.#barriers.get(replica);
    if (barrier?.revision === revision && barrier.term === term)
      return replica.appliedIndex >= barrier.index;
    // An unapplied change could still replace the configuration.
    if (pendingChangeIndex > replica.appliedIndex) return false;
    const placed = replica.appendFor([{ type: 'normal', data: emptyBytes }], term);
    if (!(placed instanceof QuorateError))
      this.#barriers.set(replica, { revision, term, index: placed.index });
    return false;
  }
}

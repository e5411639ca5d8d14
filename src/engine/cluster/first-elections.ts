/**
 * Skips the election timeout when a group starts without a leader. Once a majority of voters is
 * connected, a deterministically chosen voter campaigns. The choice rotates by group to spread
 * leadership.
 *
 * The candidate retries while others are still opening the group. If a leader already exists, its
 * followers reject the pre-vote. If the candidate's log is too old to win, the normal timeout
 * elects another.
 */
import { NO_MEMBER } from '../../raft/entry.ts';
import { majority } from '../../raft/quorum.ts';
import type { Context } from '../context.ts';
import type { Replica } from '../group/replica.ts';
import type { GroupId } from '../ids.ts';

/** Ticks between campaigns, which leaves time for a response. */
const CAMPAIGN_EVERY_TICKS = 2;

export class FirstElections {
  readonly #context: Context;
  /** Groups that have had no leader since they were opened here. */
  readonly #waiting = new Map<GroupId, { readonly term: number; ticks: number }>();

  constructor(context: Context) {
    this.#context = context;
  }

  started({ id, raft }: Replica): void {
    this.#waiting.set(id, { term: raft.core.term, ticks: 0 });
  }

  /** Campaigns in the groups for which this member is the chosen candidate. */
  tick(): void {
    if (this.#waiting.size === 0) return;
    const { peers, self, settings, replicas } = this.#context;
    const here = new Set([self, ...peers.connected()]);
    for (const [id, waiting] of this.#waiting) {
      const replica = replicas.get(id);
      // A new term means that a member has campaigned, so the normal election rules take over.
      const isOver = replica?.leader !== NO_MEMBER || replica.raft.core.term !== waiting.term;
      if (isOver || waiting.ticks >= settings.electionTicks) {
        this.#waiting.delete(id);
        continue;
      }
      const isDue = waiting.ticks++ % CAMPAIGN_EVERY_TICKS === 0 && !replica.isHeld;
      if (isDue && chosen(replica, here) === self) replica.step({ type: 'campaign' });
    }
  }
}

/** The voter that should campaign, if a majority is connected. */
function chosen({ id, configuration }: Replica, here: ReadonlySet<number>): number | undefined {
  const { voters, votersOutgoing } = configuration;
  const present = voters.filter((voter) => here.has(voter)).sort((a, b) => a - b);
  // During a joint configuration, leave it to the election timeout.
  if (votersOutgoing.length > 0 || present.length < majority(voters.length)) return undefined;
  return present[id % present.length];
}

/**
 * Elects a new leader without an election timeout when the old one's process has died. A follower
 * whose link to its leader breaks redials at once. If the connection is refused, it forgets the
 * leader and starts a pre-vote.
 *
 * Safety: this only chooses when to campaign, and delays or drops pre-votes, as a timer or the
 * network may. Terms, votes and logs follow the usual rules, and with lease reads the core ignores
 * both inputs until the lease has expired.
 *
 * Stability: the pre-vote is an ordinary one, which a voter ignores while it still has a leader. So
 * it succeeds early only if a majority was refused, each on its own connection.
 *
 * The survivors notice at the same time, so they would split the vote. Each therefore collects the
 * others' pre-votes and answers only the best, by an order that all of them share.
 */
import type { QuorateError } from '../../base/errors.ts';
import { type MemberId, NO_MEMBER } from '../../raft/entry.ts';
import type { Vote } from '../../raft/message.ts';
import type { Context } from '../context.ts';
import type { Replica } from '../group/replica.ts';
import type { GroupId } from '../ids.ts';

/**
 * The most redials per peer and election timeout. One is not enough, because a dying process may
 * still accept a connection and then reset it.
 */
const REDIALS_MAX = 4;
/** How long to wait for every connected voter's pre-vote, and the interval between campaigns. */
const ROUND_TICKS = 2;

type Candidate = Pick<Vote, 'from' | 'lastTerm' | 'lastIndex'>;

interface Election {
  /** The term of the lost leader. */
  readonly term: number;
  /** The latest pre-vote of each other candidate. */
  readonly requests: Map<MemberId, Vote>;
  ticks: number;
}

export class Failover {
  readonly #context: Context;
  readonly #elections = new Map<GroupId, Election>();
  readonly #redials = new Map<MemberId, number>();
  #ticks = 0;

  constructor(context: Context) {
    this.#context = context;
  }

  /** The last link to a peer broke, or a dial of its address failed. */
  linkBroke(peer: MemberId, { code }: QuorateError): void {
    const { replicas, peers, state } = this.#context;
    if (state !== 'running') return;
    // Skip groups in which this member cannot campaign. If it forgot a leader that is alive but
    // idle (quiesced), no heartbeat would tell it of that leader again.
    const led = [...replicas.values()].filter(
      ({ leader, isHeld, raft }) => leader === peer && !isHeld && raft.core.promotable,
    );
    if (led.length === 0) return;
    if (code === 'connection-refused') {
      this.#context.logLine(
        'info',
        { peer },
        'the leader refuses connections; starting an election',
      );
      for (const replica of led) this.#begin(replica);
      return;
    }
    const redials = this.#redials.get(peer) ?? 0;
    if (redials === REDIALS_MAX) return;
    this.#redials.set(peer, redials + 1);
    peers.redial(peer);
  }

  /**
   * Intercepts a pre-vote request if the group is failing over. Returns false if the caller must
   * deliver it.
   */
  takes(replica: Replica, request: Vote): boolean {
    const election = this.#electionOf(replica);
    if (election === undefined || request.term !== election.term + 1) return false;
    // Resend this member's pre-vote. The sender may have ignored it while it still believed in the
    // leader.
    if (!election.requests.has(request.from)) replica.step({ type: 'campaign' });
    election.requests.set(request.from, request);
    this.#respondToBest(replica, election);
    return true;
  }

  tick(): void {
    const { replicas, settings } = this.#context;
    if (++this.#ticks % settings.electionTicks === 0) this.#redials.clear();
    for (const [group, election] of this.#elections) {
      const replica = replicas.get(group);
      // Stop filtering pre-votes after half an election timeout, because the best candidate may be
      // unable to win.
      const isLate = ++election.ticks > settings.electionTicks / 2;
      if (isLate || replica === undefined || this.#electionOf(replica) === undefined) {
        this.#elections.delete(group);
      } else if (election.ticks % ROUND_TICKS === 0) {
        replica.step({ type: 'campaign' });
        this.#respondToBest(replica, election);
      }
    }
  }

  #begin(replica: Replica): void {
    const { term } = replica.raft.core;
    this.#elections.set(replica.id, { term, requests: new Map(), ticks: 0 });
    replica.step({ type: 'forget-leader' });
    replica.step({ type: 'campaign' });
  }

  /** The group's failover in progress. Undefined once there is a leader or a new term. */
  #electionOf({ id, leader, isHeld, raft }: Replica): Election | undefined {
    const election = this.#elections.get(id);
    return leader === NO_MEMBER && !isHeld && election?.term === raft.core.term
      ? election
      : undefined;
  }

  #respondToBest(replica: Replica, { requests, ticks }: Election): void {
    const { peers, self } = this.#context;
    const { voters, votersOutgoing } = replica.configuration;
    const isAwaited = (voter: MemberId): boolean => peers.isUp(voter) && !requests.has(voter);
    if (ticks < ROUND_TICKS && [...voters, ...votersOutgoing].some(isAwaited)) return;
    const byRank = (a: Candidate, b: Candidate): number => compare(replica.id, a, b);
    const [best] = [...requests.values()].sort(byRank);
    if (best === undefined) return;
    const { term: lastTerm, index: lastIndex } = replica.raft.core.log.last();
    const own = { from: self, lastTerm, lastIndex };
    if (replica.role !== 'pre-candidate' || byRank(best, own) < 0) replica.step(best);
  }
}

/**
 * Orders candidates, the most up-to-date log first. Ties go by member id, in an order that varies
 * by group to spread leaders.
 */
function compare(group: GroupId, a: Candidate, b: Candidate): number {
  const byId = group % 2 === 0 ? a.from - b.from : b.from - a.from;
  return b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex || byId;
}

/**
 * Raft's guarantees (figure 3 of the paper), checked after every event, across all members and their
 * crashes:
 *
 * - There is at most one leader per term.
 * - A member never forgets a term or vote that it has sent to a peer.
 * - A leader never truncates its log.
 * - A leader commits only entries of its own term that a quorum of voters has acknowledged (§5.4.2).
 * - An entry that a follower acknowledges matches the leader's entry at that index (§5.3).
 * - An acknowledged entry stays in the log for the rest of the term, and survives a crash.
 * - A committed entry never changes, and every later leader has it.
 * - The commit and applied indexes never decrease.
 */
import { crc32c } from '../../base/crc32c.ts';
import type { Replica } from '../../engine/group/replica.ts';
import type { ConfigurationState } from '../../raft/configuration.ts';
import type { Core } from '../../raft/core.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { AppendReply, Message } from '../../raft/message.ts';
import { ConfigurationChecker, majorities } from './configurations.ts';
import { checkDurable, type DurableLedger } from './durable.ts';
import type { Findings } from './findings.ts';
import { Confirmations, watchReads } from './reads.ts';
import { watchVotes } from './votes.ts';

/** Entries are read in chunks of this size. */
const readBytesMax = 2 ** 20;

interface Committed {
  readonly term: number;
  readonly hash: number;
  readonly by: string;
}

/** What is known about a group across all members. */
interface GroupInfo {
  /** The leader of each term. */
  readonly leaders: Map<number, string>;
  /** The Raft state of the most recently elected leader, or its last state if it has crashed. */
  latestLeader: Core | undefined;
  /** Committed entries by index, except those that were compacted before the checker saw them. */
  readonly committed: Map<number, Committed>;
  /** The highest commit index of each term with commits, in ascending order. */
  readonly commitsByTerm: { term: number; index: number }[];
  highestCommit: number;
  /** The index of the latest membership change applied on any member. */
  lastChange: number;
  /** The highest acknowledged index, by member id and term. */
  readonly acknowledged: Map<MemberId, Map<number, number>>;
  /** The heartbeat responses with which members confirmed a leader, for checking reads. */
  readonly confirmations: Confirmations;
  /** All granted votes that members have sent. */
  readonly granted: { term: number; voter: MemberId; candidate: MemberId }[];
}

/** The terms, votes and acknowledgements that a member has sent, and must honor after a crash. */
interface Commitments {
  /** The highest term in which it sent a vote or an acknowledgement. */
  term: number;
  votes: Map<number, MemberId>;
  ackedTerm: number;
  ackedIndex: number;
}

/** A replica's state after the previous event. */
interface PreviousState {
  term: number;
  role: string;
  lastIndex: number;
  commit: number;
  applied: number;
  /** The configuration whose quorum decides commits. */
  configuration: ConfigurationState;
}

/** The checker's state for a member's current process. */
export interface WatchedIncarnation {
  readonly name: string;
  readonly number: number;
  readonly before: Map<number, PreviousState>;
  readonly configurations: Map<number, ConfigurationChecker>;
  /** What the process has made durable. */
  readonly ledger: DurableLedger;
}

/** Called when a leader is elected. */
export type LeaderListener = (name: string, group: number, term: number) => void;

export class ConsensusChecker {
  readonly #findings: Findings;
  readonly #onLeader: LeaderListener;
  readonly #groups = new Map<number, GroupInfo>();
  /** By member name and group. */
  readonly #commitments = new Map<string, Map<number, Commitments>>();
  /** Members whose disk was corrupted on purpose, and may have lost durable state. */
  readonly exemptFromDurability = new Set<string>();
  /** How many committed entries were compared with another member's copy. */
  entriesChecked = 0;

  constructor(findings: Findings, onLeader: LeaderListener) {
    this.#findings = findings;
    this.#onLeader = onLeader;
  }

  /** The last index known to be committed in a group. */
  committedIndex(group: number): number {
    return this.#groups.get(group)?.highestCommit ?? 0;
  }

  /** Records that a member applied a membership change. */
  changed(group: number, index: number): void {
    const info = this.#groupInfo(group);
    info.lastChange = Math.max(info.lastChange, index);
  }

  /** The index of the latest membership change applied on any member, or 0. */
  lastChange(group: number): number {
    return this.#groups.get(group)?.lastChange ?? 0;
  }

  begin(name: string, number: number, ledger: DurableLedger): WatchedIncarnation {
    return { name, number, before: new Map(), configurations: new Map(), ledger };
  }

  /** Checks all replicas of a member after it has handled an event. */
  check(incarnation: WatchedIncarnation, replicas: Iterable<Replica>): void {
    for (const replica of replicas) {
      if (this.#checkReplica(incarnation, replica))
        incarnation.configurations.get(replica.id)?.check(replica);
    }
  }

  /** Returns whether the event changed the replica. Most events do not. */
  #checkReplica(incarnation: WatchedIncarnation, replica: Replica): boolean {
    const { core } = replica.raft;
    const { term, role, log, configuration } = core;
    const lastIndex = log.lastIndex();
    const { committed: commit, applied } = log;
    let before = incarnation.before.get(replica.id);
    if (before === undefined) {
      before = { term: 0, role: 'follower', lastIndex: 0, commit: 0, applied: 0, configuration };
      incarnation.before.set(replica.id, before);
      incarnation.ledger.begin(replica.id, { lastIndex, term, vote: core.vote });
      const { configurations, name } = incarnation;
      configurations.set(replica.id, new ConfigurationChecker(this.#findings, name, replica));
      const { confirmations } = this.#groupInfo(replica.id);
      const committed = (): number => this.committedIndex(replica.id);
      watchReads(this.#findings, replica, { name, committed, confirmations });
      watchVotes(this.#findings, replica, name);
      this.#checkRestart(incarnation, replica, lastIndex);
    } else if (
      before.term === term &&
      before.role === role &&
      before.lastIndex === lastIndex &&
      before.commit === commit &&
      before.applied === applied
    ) {
      return false;
    }
    const where = (): string => `${incarnation.name}, group ${replica.id}`;
    if (term < before.term) this.#report('term', `${where()}: term ${before.term} became ${term}`);
    if (commit < before.commit) {
      this.#report('commit', `${where()}: commit index ${before.commit} became ${commit}`);
    }
    if (applied > commit)
      this.#report('commit', `${where()}: applied index ${applied} exceeds commit index ${commit}`);
    if (role === 'leader') {
      const wasLeader = before.role === 'leader' && before.term === term;
      if (!wasLeader) this.#checkElection(incarnation, replica, lastIndex);
      else if (lastIndex < before.lastIndex) {
        const message = `${where()}: as leader of term ${term} it truncated its log to ${lastIndex}`;
        this.#report('leader-append-only', message);
      }
      if (wasLeader && commit > before.commit)
        this.#checkLeaderCommit(incarnation, replica, before.configuration);
    } else if (term === before.term && lastIndex < before.lastIndex) {
      const commitments = this.#commitments.get(incarnation.name)?.get(replica.id);
      if (commitments?.ackedTerm === term && lastIndex < commitments.ackedIndex) {
        const message = `${where()}: acknowledged entry ${commitments.ackedIndex} in term ${term}, then truncated its log to ${lastIndex}`;
        this.#report('acknowledged-cut', message);
      }
    }
    if (commit > before.commit) this.#checkCommittedEntries(incarnation, replica, before.commit);
    before.term = term;
    before.role = role;
    before.lastIndex = lastIndex;
    before.commit = commit;
    before.applied = applied;
    before.configuration = configuration;
    return true;
  }

  /** Checks that a restarted replica still has the term, vote and entries that it promised. */
  #checkRestart(incarnation: WatchedIncarnation, replica: Replica, lastIndex: number): void {
    const commitments = this.#commitments.get(incarnation.name)?.get(replica.id);
    if (commitments === undefined || this.exemptFromDurability.has(incarnation.name)) return;
    const { term, vote } = replica.raft.core;
    const where = `${incarnation.name}, group ${replica.id}, process ${incarnation.number}`;
    if (term < commitments.term) {
      this.#report(
        'durable-term',
        `${where}: restarted in term ${term} after sending messages in term ${commitments.term}`,
      );
    }
    const voted = commitments.votes.get(term);
    if (voted !== undefined && voted !== vote) {
      const message = `${where}: voted for ${voted} in term ${term}, but restarted with vote ${vote}`;
      this.#report('durable-vote', message);
    }
    if (term === commitments.ackedTerm && lastIndex < commitments.ackedIndex) {
      const message = `${where}: acknowledged entry ${commitments.ackedIndex} in term ${term}, but restarted with last index ${lastIndex}`;
      this.#report('durable-log', message);
    }
  }

  #checkElection({ name, number }: WatchedIncarnation, replica: Replica, lastIndex: number): void {
    const info = this.#groupInfo(replica.id);
    const { term, log } = replica.raft.core;
    const leaderLabel = `${name} (process ${number})`;
    const known = info.leaders.get(term);
    if (known !== undefined && known !== leaderLabel) {
      const message = `group ${replica.id}, term ${term}: ${known} and ${leaderLabel} are both leader, which violates election safety`;
      this.#report('one-leader', message);
    }
    if (known !== leaderLabel) this.#checkElectionQuorum(leaderLabel, replica, info);
    info.leaders.set(term, leaderLabel);
    info.latestLeader = replica.raft.core;
    this.#onLeader(name, replica.id, term);
    const before = info.commitsByTerm.findLast((each) => each.term < term);
    if (before === undefined) return;
    const entry = info.committed.get(before.index);
    const localTerm = log.term(before.index);
    // The terms of compacted entries are no longer available.
    const missing =
      lastIndex < before.index || (localTerm !== undefined && entry?.term !== localTerm);
    if (missing && entry !== undefined) {
      const message =
        `${leaderLabel} leads group ${replica.id} in term ${term} without entry ${before.index} of term ` +
        `${entry.term}, which ${entry.by} had committed in term ${before.term}; its log ends at ` +
        `${lastIndex}, and has term ${localTerm} there`;
      this.#report('leader-completeness', message);
    }
  }

  /** Checks that a leader has votes from a majority of each voter set. Learners do not count. */
  #checkElectionQuorum(
    leaderLabel: string,
    { id: group, raft }: Replica,
    { granted }: GroupInfo,
  ): void {
    const { id, term, configuration } = raft.core;
    const { voters, votersOutgoing } = configuration;
    const votes = granted.filter((each) => each.term === term && each.candidate === id);
    const has = (voter: MemberId): boolean =>
      voter === id || votes.some((each) => each.voter === voter);
    if (majorities({ voters, votersOutgoing }, has)) return;
    const message = `${leaderLabel} leads group ${group} in term ${term}, without the votes of a majority`;
    this.#report('election-quorum', message);
  }

  /** Checks a leader's commit against the commit rule and the old or new configuration's quorum. */
  #checkLeaderCommit(
    { name, ledger }: WatchedIncarnation,
    replica: Replica,
    before: ConfigurationState,
  ): void {
    const { id, term, log, configuration } = replica.raft.core;
    const index = log.committed;
    const where = (): string =>
      `${name} leads group ${replica.id} in term ${term} and commits entry ${index}`;
    const localTerm = log.term(index);
    if (localTerm !== undefined && localTerm !== term) {
      this.#report('commit-rule', `${where()} of term ${localTerm}`);
    }
    const { acknowledged } = this.#groupInfo(replica.id);
    const has = (voter: MemberId): boolean => {
      if (voter === id) return ledger.lastIndex(replica.id) >= index;
      // Use what the voter acknowledged in this term, even if it has since moved to a later one.
      return (acknowledged.get(voter)?.get(term) ?? 0) >= index;
    };
    const decided = [before, configuration].some((each) => majorities(each, has));
    if (!decided) this.#report('commit-quorum', `${where()}, which no majority has acknowledged`);
  }

  #checkCommittedEntries({ name }: WatchedIncarnation, replica: Replica, from: number): void {
    const info = this.#groupInfo(replica.id);
    const { core } = replica.raft;
    const { log } = core;
    const first = Math.max(from + 1, log.firstIndex());
    const found = log.slice(first, log.committed + 1, readBytesMax) ?? [];
    for (let index = first; index <= log.committed; index++) {
      const entry = found[index - first];
      // After a restart most entries are only on disk, but all their terms are known.
      const term = entry?.term ?? log.term(index);
      const hash = entry && crc32c(entry.data) ^ (entry.type === 'configuration' ? 1 : 0);
      const known = info.committed.get(index);
      if (hash !== undefined && known !== undefined) this.entriesChecked++;
      if (known === undefined) {
        if (entry && hash !== undefined)
          info.committed.set(index, { term: entry.term, hash, by: name });
      } else if ((term ?? known.term) !== known.term || (hash ?? known.hash) !== known.hash) {
        const message =
          `group ${replica.id}, entry ${index}: ${known.by} committed one of term ${known.term} ` +
          `(${hex(known.hash)}), ${name} one of term ${term} (${hex(hash ?? 0)})`;
        return this.#report('committed-changed', message);
      }
    }
    if (log.committed <= info.highestCommit) return;
    info.highestCommit = log.committed;
    const last = info.commitsByTerm.at(-1);
    // A commit is always observed first on the leader that made it, so this is the commit's term.
    if (last !== undefined && last.term >= core.term) last.index = log.committed;
    else info.commitsByTerm.push({ term: core.term, index: log.committed });
  }

  /** Checks an outgoing message: one vote per term, and none for a past term. */
  sends(
    { name, ledger }: WatchedIncarnation,
    { id: group, raft }: Replica,
    message: Message,
  ): void {
    if (!this.exemptFromDurability.has(name))
      checkDurable(this.#findings, ledger, { name, group, message });
    if (message.type === 'heartbeat-reply') {
      this.#groupInfo(group).confirmations.add(message);
      return;
    }
    const commitments = this.#commitmentsOf(name, group);
    if (message.type === 'vote-reply' && message.granted) {
      const { term, to } = message;
      const known = commitments.votes.getOrInsertComputed(term, () => to);
      this.#groupInfo(group).granted.push({ term, voter: message.from, candidate: to });
      const where = `${name}, group ${group}, term ${term}`;
      if (known !== to) this.#report('one-vote', `${where}: voted for ${known} and for ${to}`);
      if (term < commitments.term) {
        this.#report('one-vote', `${where}: voted after responding in term ${commitments.term}`);
      }
      commitments.term = Math.max(commitments.term, term);
    } else if (message.type === 'append-reply' && !message.rejected) {
      this.#checkAcknowledgement(name, { group, core: raft.core, commitments }, message);
    }
  }

  #checkAcknowledgement(
    name: string,
    { group, core, commitments }: { group: number; core: Core; commitments: Commitments },
    message: AppendReply,
  ): void {
    const { term, index, from } = message;
    const { acknowledged, latestLeader } = this.#groupInfo(group);
    if (
      latestLeader !== undefined &&
      !this.exemptFromDurability.has(name) &&
      entriesDiffer(core, latestLeader, message)
    ) {
      const where = `${name}, group ${group}, term ${term}`;
      this.#report('log-matching', `${where}: entry ${index} differs from the leader's`);
    }
    const ackedByTerm = acknowledged.getOrInsertComputed(from, () => new Map());
    ackedByTerm.set(term, Math.max(ackedByTerm.get(term) ?? 0, index));
    commitments.term = Math.max(commitments.term, term);
    if (term < commitments.ackedTerm) return;
    commitments.ackedIndex =
      term > commitments.ackedTerm ? index : Math.max(commitments.ackedIndex, index);
    commitments.ackedTerm = term;
  }

  #commitmentsOf(name: string, group: number): Commitments {
    const groups = this.#commitments.getOrInsertComputed(name, () => new Map());
    return groups.getOrInsertComputed(group, () => ({
      term: 0,
      votes: new Map(),
      ackedTerm: 0,
      ackedIndex: 0,
    }));
  }

  #groupInfo(group: number): GroupInfo {
    return this.#groups.getOrInsertComputed(group, () => ({
      leaders: new Map(),
      latestLeader: undefined,
      committed: new Map(),
      commitsByTerm: [],
      highestCommit: 0,
      lastChange: 0,
      acknowledged: new Map(),
      confirmations: new Confirmations(),
      granted: [],
    }));
  }

  #report(rule: string, message: string): void {
    this.#findings.report(rule, message);
  }
}

/** Whether a follower's entry at the acknowledged index differs from the leader's. */
function entriesDiffer(follower: Core, leader: Core, { term, index }: AppendReply): boolean {
  // Compare only within the term: either member may have moved on since, and truncated its log.
  if (follower.term !== term || leader.term !== term || leader.role !== 'leader') return false;
  const [own, expected] = [follower.log.term(index), leader.log.term(index)];
  return own !== undefined && expected !== undefined && own !== expected;
}

function hex(hash: number): string {
  return (hash >>> 0).toString(16);
}

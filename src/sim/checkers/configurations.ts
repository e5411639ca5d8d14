/**
 * Checks every membership change (Raft thesis, chapter 4):
 *
 * - Quorums of consecutive configurations intersect: at most one voter changes, or a joint
 *   configuration comes between them.
 * - Only one change is in progress at a time.
 * - Learners do not vote.
 * - No member campaigns before it has applied the changes that it knows to be committed.
 */
import type { Replica } from '../../engine/group/replica.ts';
import type { ConfigurationState } from '../../raft/configuration.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { Log } from '../../raft/log.ts';
import type { Findings } from './findings.ts';

/** Entries are read in chunks of this size. */
const readBytesMax = 2 ** 20;

/** A replica's state after the previous event. */
interface PreviousState {
  role: string;
  term: number;
  lastIndex: number;
  commit: number;
  /** While the replica is leader: the indexes of unapplied configuration changes. */
  changes: number[];
}

/** Checks one replica of one process. */
export class ConfigurationChecker {
  readonly #findings: Findings;
  readonly #label: string;
  readonly #before: PreviousState;

  constructor(findings: Findings, name: string, replica: Replica) {
    this.#findings = findings;
    this.#label = `${name}, group ${replica.id}`;
    const { role, term, log } = replica.raft.core;
    const { committed: commit } = log;
    this.#before = { role, term, lastIndex: log.lastIndex(), commit, changes: [] };
    const { raft } = replica;
    const applyChange = raft.applyChange.bind(raft);
    raft.applyChange = (change) => {
      const from = raft.core.configuration;
      const result = applyChange(change);
      // A forced change, which recovers from quorum loss, need not overlap the previous quorum.
      if (change.transition !== 'forced') this.#checkTransition(from, raft.core.configuration);
      return result;
    };
  }

  /** Checks the replica after an event. */
  check({ raft }: Replica): void {
    const before = this.#before;
    const { role, term, log } = raft.core;
    const lastIndex = log.lastIndex();
    if (role === 'leader') {
      const wasLeader = before.role === 'leader' && before.term === term;
      if (!wasLeader) before.changes = changesOf(log, log.applied, lastIndex);
      else if (lastIndex > before.lastIndex) {
        before.changes.push(...changesOf(log, before.lastIndex, lastIndex));
      }
      before.changes = before.changes.filter((index) => index > log.applied);
      if (before.changes.length > 1) {
        const message = `${this.#label}: configuration changes ${before.changes.join(' and ')} are in flight together in term ${term}`;
        this.#findings.report('one-change', message);
      }
    } else if (
      role !== 'follower' &&
      before.role === 'follower' &&
      log.committed === before.commit
    ) {
      const [unapplied] = changesOf(log, log.applied, log.committed);
      if (unapplied !== undefined) {
        const message = `${this.#label}: started an election before applying configuration change ${unapplied}`;
        this.#findings.report('unapplied-change', message);
      }
    }
    before.role = role;
    before.term = term;
    before.lastIndex = lastIndex;
    before.commit = log.committed;
  }

  #checkTransition(from: ConfigurationState, to: ConfigurationState): void {
    const violation = breaks(from, to);
    if (violation === undefined) return;
    const describe = (each: ConfigurationState): string =>
      `${each.voters} (${each.votersOutgoing}), learners ${each.learners}`;
    const message = `${this.#label}: ${describe(from)} is followed by ${describe(to)}: ${violation}`;
    this.#findings.report('quorums-apart', message);
  }
}

/** Returns why the transition between two configurations is illegal, if it is. */
export function breaks(from: ConfigurationState, to: ConfigurationState): string | undefined {
  if (to.learners.some((id) => to.voters.includes(id) || to.votersOutgoing.includes(id))) {
    return 'a learner is also a voter';
  }
  const wasJoint = from.votersOutgoing.length > 0;
  const isJoint = to.votersOutgoing.length > 0;
  if (!wasJoint && isJoint) {
    return same(from.voters, to.votersOutgoing)
      ? undefined
      : 'the outgoing voters differ from the previous voters';
  }
  if (wasJoint && isJoint) return sameState(from, to) ? undefined : 'both configurations are joint';
  if (wasJoint)
    return same(from.voters, to.voters)
      ? undefined
      : 'the voters differ from the incoming voters of the joint configuration';
  // A new group has no previous quorum to intersect with.
  const moved = from.voters.length === 0 ? 0 : differenceCount(from.voters, to.voters);
  return moved <= 1 ? undefined : `${moved} voters changed at once`;
}

/** Whether `has` holds for a majority of each voter set. */
export function majorities(
  { voters, votersOutgoing }: Pick<ConfigurationState, 'voters' | 'votersOutgoing'>,
  has: (voter: MemberId) => boolean,
): boolean {
  return [voters, votersOutgoing].every(
    (voterSet) => voterSet.length === 0 || 2 * voterSet.filter(has).length > voterSet.length,
  );
}

function changesOf(log: Log, from: number, to: number): number[] {
  const first = Math.max(from + 1, log.firstIndex());
  const entries = (first <= to ? log.slice(first, to + 1, readBytesMax) : undefined) ?? [];
  return entries.filter(({ type }) => type === 'configuration').map(({ index }) => index);
}

function differenceCount(a: readonly number[], b: readonly number[]): number {
  return a.filter((id) => !b.includes(id)).length + b.filter((id) => !a.includes(id)).length;
}

function same(a: readonly number[], b: readonly number[]): boolean {
  return differenceCount(a, b) === 0;
}

function sameState(a: ConfigurationState, b: ConfigurationState): boolean {
  return same(a.voters, b.voters) && same(a.votersOutgoing, b.votersOutgoing);
}

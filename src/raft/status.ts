/** Builds the status report of a Raft instance. */
import type { ConfigurationState } from './configuration.ts';
import type { Core } from './core.ts';
import type { MemberId } from './entry.ts';
import type { ProgressState } from './progress.ts';
import type { Role } from './ready.ts';

/** An immutable copy of the core's state. */
export interface Status {
  readonly id: MemberId;
  readonly role: Role;
  readonly term: number;
  readonly vote: MemberId;
  /** The leader of the current term, or 0 if unknown. */
  readonly leader: MemberId;
  readonly commit: number;
  readonly applied: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly configuration: ConfigurationState;
  readonly learner: boolean;
  /** The target of a pending leadership transfer, or 0. */
  readonly transferTarget: MemberId;
  readonly quiet: boolean;
  /**
   * Whether this member lost log entries and is excluded from votes and quorums until it recovers.
   */
  readonly suspect: boolean;
  /** The progress of each member, sorted by id. Empty unless this member is leader. */
  readonly progress: readonly MemberProgress[];
}

/** The leader's view of a member's replication progress; see `Progress`. */
export interface MemberProgress {
  readonly member: MemberId;
  readonly state: ProgressState;
  readonly match: number;
  readonly next: number;
  readonly paused: boolean;
  readonly active: boolean;
  /** @internal */
  readonly wasActive: boolean;
  readonly learner: boolean;
  /** The index of the in-flight snapshot, or 0. */
  readonly pendingSnapshot: number;
  readonly inflightMessages: number;
  readonly inflightBytes: number;
  readonly inflightFull: boolean;
  /** Whether the member reports lost log entries, and so does not count towards a quorum. */
  readonly suspect: boolean;
}

export function statusOf(core: Core): Status {
  const { id, role, term, vote, leader, log, configuration, transferTarget, quiet } = core;
  return {
    id,
    role,
    term,
    vote,
    leader,
    commit: log.committed,
    applied: log.applied,
    firstIndex: log.firstIndex(),
    lastIndex: log.lastIndex(),
    configuration,
    learner: core.isLearner(id),
    transferTarget,
    quiet,
    suspect: core.suspicion !== undefined,
    progress: role === 'leader' ? progressOf(core) : [],
  };
}

function progressOf(core: Core): MemberProgress[] {
  return [...core.membership.progress.values()].map((progress) => {
    const { member, state, match, next, paused, active, pendingSnapshot, inflights } = progress;
    return {
      member,
      state,
      match,
      next,
      paused,
      active,
      wasActive: progress.wasActive,
      learner: core.isLearner(member),
      pendingSnapshot,
      inflightMessages: inflights.messages,
      inflightBytes: inflights.bytes,
      inflightFull: inflights.full,
      suspect: progress.suspect,
    };
  });
}

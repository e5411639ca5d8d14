/**
 * The types of group membership (thesis chapter 4).
 *
 * A *voter* counts towards quorums. A *learner* only receives the log, so a new member can catch up
 * safely. In a *joint* configuration (§4.3), a decision needs majorities of both the incoming and
 * the outgoing voters. A voter that is being demoted stays in `learnersNext`, and keeps its
 * outgoing vote until the joint configuration ends.
 */
/** A member id in 1 … 2^53 − 1. Ids are never reused, even for the same machine. */
export type MemberId = number;

/** The placeholder for an absent member id: no leader or no vote. */
export const NO_MEMBER: MemberId = 0;

/** A configuration as stored in snapshots and reported in status. Lists are sorted ascending. */
export interface ConfigurationState {
  readonly voters: readonly MemberId[];
  /** Non-empty if and only if the configuration is joint. */
  readonly votersOutgoing: readonly MemberId[];
  readonly learners: readonly MemberId[];
  /** Voters of the outgoing half that become learners when the joint configuration is left. */
  readonly learnersNext: readonly MemberId[];
  /** The leader leaves the joint configuration by itself once it is applied. */
  readonly autoLeave: boolean;
}

/** A configuration without members: the initial state of a joining member. */
export const emptyConfiguration: ConfigurationState = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
};

/** One step of a configuration change. `update-member` changes only metadata, not the quorum. */
export interface ChangeStep {
  readonly type: 'add-voter' | 'add-learner' | 'remove-member' | 'update-member';
  readonly member: MemberId;
}

/**
 * How a change takes effect. `auto`: a single step where that is safe, else joint with automatic
 * leave. `joint-implicit`: joint with automatic leave. `joint-explicit`: joint until an empty
 * change is proposed.
 */
export type Transition = 'auto' | 'joint-implicit' | 'joint-explicit' | 'forced';

/** The payload of a configuration entry. A change without steps leaves a joint configuration. */
export interface ConfigurationChange {
  readonly transition: Transition;
  readonly steps: readonly ChangeStep[];
  /** Opaque data for the host, such as the new member's address. */
  readonly context: Uint8Array;
}

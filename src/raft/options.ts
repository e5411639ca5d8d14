/** Settings of a Raft instance, each with its range, its default and the reason for it. */

import { QuorateError } from '../base/errors.ts';
import { type NamesOf, readOptions } from '../base/known-options.ts';
import type { Random } from '../ports/random.ts';
import type { MemberId } from './entry.ts';
import type { LogStorage } from './storage.ts';

/** Options of the `Raft` constructor. */
export interface RaftOptions {
  /** This member, 1 … 2^53 − 1. */
  readonly id: MemberId;
  /** Read access to the log and state that the host has persisted. */
  readonly storage: LogStorage;
  /** Randomizes election timeouts. Each member needs a different sequence. */
  readonly random: Random;
  /**
   * The minimum election timeout in ticks. Each timeout is chosen at random from electionTicks … 2
   * × electionTicks − 1 (§5.2). Must exceed `heartbeatTicks`. Default 10, which tolerates a few
   * lost heartbeats.
   */
  readonly electionTicks?: number;
  /** Ticks between a leader's heartbeats. Default 1. */
  readonly heartbeatTicks?: number;
  /** The last index that the host has applied. Default: the start of the stored log. */
  readonly applied?: number;
  /** Runs a pre-vote before incrementing the term (thesis §9.6). Default true. */
  readonly preVote?: boolean;
  /**
   * The leader steps down after an election timeout without quorum contact (§6.2). Default true.
   */
  readonly checkQuorum?: boolean;
  /** Whether the host writes and applies asynchronously; see `Ready`. Default false. */
  readonly asyncStorageWrites?: boolean;
  /** The maximum size of the entries in a message; one entry is always allowed. Default 1 MiB. */
  readonly messageBytesMax?: number;
  /** The maximum size of the entries that the host is still applying. Default 4 MiB. */
  readonly applyingBytesMax?: number;
  /** The uncommitted payload size above which the leader rejects proposals. Default 64 MiB. */
  readonly uncommittedBytesMax?: number;
  /** The maximum payload size of a proposal. Default 8 MiB. */
  readonly entryBytesMax?: number;
  /** The maximum number of in-flight appends per follower. Default 256. */
  readonly inflightMessagesMax?: number;
  /** The maximum size of in-flight entries per follower. Default 16 MiB. */
  readonly inflightBytesMax?: number;
  /**
   * The maximum number of reads waiting for the term's first commit or a heartbeat round. Further
   * reads are rejected. Default 65,536.
   */
  readonly pendingReadsMax?: number;
  /**
   * How reads are confirmed: by a round of heartbeats, or by a lease. Default `quorum`. `'lease'`
   * needs the options `lease` and `checkQuorum`.
   */
  readonly reads?: 'quorum' | 'lease';
  /**
   * Skips the round of heartbeats for a read from a follower that forms a quorum with the leader,
   * as in a group of three. It assumes nothing about clocks. Default false, as in etcd.
   */
  readonly readerConfirms?: boolean;
  /**
   * Repeats an unanswered probe without its entries. Otherwise each heartbeat response, and so each
   * read, resends a full message to a member that is slow to acknowledge. Default false.
   */
  readonly repeatsProbesEmpty?: boolean;
  /**
   * The clock assumption of lease reads (§6.4.1): during a tick of `tickMs`, no member's monotonic
   * clock or tick timer gains more than the fraction `driftRatioMax`. A violation can cause stale
   * reads, but nothing else. Default: none.
   */
  readonly lease?: { readonly tickMs: number; readonly driftRatioMax: number };
  /** Followers reject proposals, naming the leader, instead of forwarding them. Default false. */
  readonly disableProposalForwarding?: boolean;
  /**
   * Appends configuration changes unchecked, to test hosts that validate on apply. Default false.
   */
  readonly disableChangeValidation?: boolean;
  /** A leader steps down when it applies its own removal or demotion to learner. Default true. */
  readonly stepDownOnRemoval?: boolean;
  /**
   * The election priority, an integer in 0 … 2^31 − 1. A member does not vote for a lower-priority
   * candidate unless the candidate's log is more up to date. Default 0.
   */
  readonly priority?: number;
  /** Idle ticks after which the leader proposes to quiesce; 0 disables this. Default 0. */
  readonly quiesceAfterTicks?: number;
  /**
   * Set if this member has lost log entries, and possibly votes. It neither votes nor counts
   * towards a quorum until it has recovered; see recovering.ts. Default: none.
   */
  readonly suspect?: 'log' | 'log-and-votes' | undefined;
}

/** All options with their defaults filled in. */
export type Settings = Required<Omit<RaftOptions, 'applied' | 'lease' | 'suspect'>> &
  Pick<RaftOptions, 'applied' | 'lease' | 'suspect'>;

const MIB = 2 ** 20;

const optionNames: NamesOf<RaftOptions> = {
  id: 'number',
  electionTicks: 'number',
  heartbeatTicks: 'number',
  applied: 'number',
  messageBytesMax: 'number',
  applyingBytesMax: 'number',
  uncommittedBytesMax: 'number',
  entryBytesMax: 'number',
  inflightMessagesMax: 'number',
  inflightBytesMax: 'number',
  pendingReadsMax: 'number',
  priority: 'number',
  quiesceAfterTicks: 'number',
  preVote: 'boolean',
  checkQuorum: 'boolean',
  asyncStorageWrites: 'boolean',
  readerConfirms: 'boolean',
  repeatsProbesEmpty: 'boolean',
  disableProposalForwarding: 'boolean',
  disableChangeValidation: 'boolean',
  stepDownOnRemoval: 'boolean',
  storage: 'object',
  random: 'object',
  reads: ['quorum', 'lease'],
  lease: { tickMs: 'number', driftRatioMax: 'number' },
  suspect: ['log', 'log-and-votes'],
};

/** @throws QuorateError `invalid-config` naming the setting. */
export function settingsFrom(options: RaftOptions): Settings {
  options = readOptions(options, optionNames);
  const settings: Settings = {
    electionTicks: 10,
    heartbeatTicks: 1,
    preVote: true,
    checkQuorum: true,
    asyncStorageWrites: false,
    messageBytesMax: MIB,
    applyingBytesMax: 4 * MIB,
    uncommittedBytesMax: 64 * MIB,
    entryBytesMax: 8 * MIB,
    inflightMessagesMax: 256,
    inflightBytesMax: 16 * MIB,
    pendingReadsMax: 65_536,
    reads: 'quorum',
    readerConfirms: false,
    repeatsProbesEmpty: false,
    disableProposalForwarding: false,
    disableChangeValidation: false,
    stepDownOnRemoval: true,
    priority: 0,
    quiesceAfterTicks: 0,
    ...options,
  };
  checkSettings(settings);
  return settings;
}

function checkSettings(s: Settings): void {
  inRange('id', s.id, 1, Number.MAX_SAFE_INTEGER);
  inRange('heartbeatTicks', s.heartbeatTicks, 1, 2 ** 31);
  inRange('electionTicks', s.electionTicks, s.heartbeatTicks + 1, 2 ** 31);
  inRange('messageBytesMax', s.messageBytesMax, 0, Number.MAX_SAFE_INTEGER);
  inRange('applyingBytesMax', s.applyingBytesMax, 1, Number.MAX_SAFE_INTEGER);
  inRange('uncommittedBytesMax', s.uncommittedBytesMax, 1, Number.MAX_SAFE_INTEGER);
  inRange('entryBytesMax', s.entryBytesMax, 1, 2 ** 30);
  inRange('inflightMessagesMax', s.inflightMessagesMax, 1, 2 ** 31);
  inRange('inflightBytesMax', s.inflightBytesMax, 1, Number.MAX_SAFE_INTEGER);
  inRange('pendingReadsMax', s.pendingReadsMax, 1, 2 ** 31);
  inRange('priority', s.priority, 0, 2 ** 31 - 1);
  inRange('quiesceAfterTicks', s.quiesceAfterTicks, 0, 2 ** 31);
  if (s.applied !== undefined) inRange('applied', s.applied, 0, Number.MAX_SAFE_INTEGER);
  if (s.inflightBytesMax < s.messageBytesMax) {
    throw invalid('inflightBytesMax', `must be at least messageBytesMax, ${s.messageBytesMax}`);
  }
  // A lease relies on followers not voting after recent leader contact, which checkQuorum enables.
  // If `lease` is absent, reads fall back to a quorum.
  if (s.reads === 'lease' && !s.checkQuorum) throw invalid('reads', 'lease needs checkQuorum');
  if (s.lease !== undefined) {
    inRange('lease.tickMs', s.lease.tickMs, 1, 2 ** 31);
    if (!(s.lease.driftRatioMax >= 0 && s.lease.driftRatioMax < 1)) {
      throw invalid('lease.driftRatioMax', 'must be at least 0 and less than 1');
    }
  }
}

function inRange(name: string, value: number, min: number, max: number): void {
  if (!Number.isInteger(value) || value < min || value > max) {
    throw invalid(name, `must be an integer in ${min} … ${max}, was ${value}`);
  }
}

function invalid(name: string, what: string): QuorateError {
  return new QuorateError('invalid-config', `raft option ${name} ${what}`, { details: { name } });
}

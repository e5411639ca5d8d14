/** Engine settings, with their defaults and rationale. */

import type { PeerSettings } from './peers/peers.ts';
import { peerDefaults } from './peers/peers.ts';

/** Limits per group. @inline */
export interface ReplicaLimits {
  /** Proposals in flight. Default 65,536. */
  readonly pendingProposalsMax: number;
  /** Reads in flight. Default 65,536. */
  readonly pendingReadsMax: number;
  /** Bytes applied per turn, so that catching up does not stall the event loop. Default 256 KiB. */
  readonly applyBytesPerTurnMax: number;
  /** Bytes of proposals in one batch. Default 1 MiB. */
  readonly batchBytesMax: number;
}

export interface EngineSettings {
  /** The Raft tick interval. Default 50. */
  readonly tickMs: number;
  /** The minimum election timeout in ticks. Default 20, for a timeout of 1 to 2 s. */
  readonly electionTicks: number;
  /** Ticks between heartbeats. Default 2. */
  readonly heartbeatTicks: number;
  /** Idle ticks after which a group quiesces. Default 100. */
  readonly quiesceAfterTicks: number;
  /** Takes a snapshot after applying this many bytes of entries. Default 64 MiB. */
  readonly snapshotAfterBytes: number;
  /** The rate limit of each snapshot transfer. Default 64 MiB per second. */
  readonly snapshotBytesPerSecondMax: number;
  /** Entries retained after a snapshot, for slightly lagging followers. Default 10,000. */
  readonly keptEntries: number;
  /** Limits the size of those entries, which are all read at startup. Default 256 MiB. */
  readonly keptBytes: number;
  /** The maximum size of an entry. Default 8 MiB, and at most what a batch of the log holds. */
  readonly entryBytesMax: number;
  /** Replicas compare state hashes after this many entries. Default 100,000. */
  readonly hashCheckEntries: number;
  /** Replicas of an active group also compare hashes at this interval. Default 10,000. */
  readonly hashCheckMs: number;
  /** The interval of leader rebalancing; Infinity disables it. Default 5,000. */
  readonly spreadLeadersMs: number;
  /** Per-group limits. Default 65,536 proposals and reads, 256 KiB a turn, 1 MiB a batch. */
  readonly replica: ReplicaLimits;
  /** Timeouts and limits of peer connections. Default: `peerDefaults`. */
  readonly peers: PeerSettings;
  /** How long a closing member waits for leadership transfers. Default 3,000. */
  readonly handOverMsMax: number;
  /** The timeout of a call to another member. Default 5,000. */
  readonly callMsMax: number;
  /** How long a member must be unresponsive before it can be replaced. Default 10,000. */
  readonly replaceAfterMs: number;
}

export const engineDefaults: EngineSettings = {
  tickMs: 50,
  electionTicks: 20,
  heartbeatTicks: 2,
  quiesceAfterTicks: 100,
  snapshotAfterBytes: 64 * 2 ** 20,
  snapshotBytesPerSecondMax: 64 * 2 ** 20,
  keptEntries: 10_000,
  keptBytes: 256 * 2 ** 20,
  entryBytesMax: 8 * 2 ** 20,
  hashCheckEntries: 100_000,
  hashCheckMs: 10_000,
  spreadLeadersMs: 5000,
  replica: {
    pendingProposalsMax: 65_536,
    pendingReadsMax: 65_536,
    applyBytesPerTurnMax: 2 ** 18,
    batchBytesMax: 2 ** 20,
  },
  peers: peerDefaults,
  handOverMsMax: 3000,
  callMsMax: 5000,
  replaceAfterMs: 10_000,
};

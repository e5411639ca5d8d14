/**
 * Presets for three network types. Probe timeouts follow round-trip times (500 ms on a LAN, to
 * allow for busy processes). Intervals are at least twice that, to leave time for indirect probes.
 * Other values trade propagation speed against cost. Values that mixed clusters must agree on match
 * memberlist and Serf.
 */
import type { GossipSettings } from './settings.ts';

/** For one data centre. Detects failures in about ten seconds with 100 members. */
export const lanSettings: GossipSettings = {
  tcpTimeoutMs: 10_000,
  // Tolerates a lossy path: with three indirect probes and 10% loss, 1 probe in 10^4 fails.
  indirectChecks: 3,
  // 4 · ⌈log10(n + 1)⌉ rounds of fanout 3 reach every member with very high probability.
  retransmitMult: 4,
  // 4 s at 10 members, 8 s at 100: several rounds of gossip in which to refute.
  suspicionMult: 4,
  // If we are the slow member, no confirmations arrive and the timeout is six times as long.
  suspicionMaxTimeoutMult: 6,
  pushPullIntervalMs: 30_000,
  probeTimeoutMs: 500,
  probeIntervalMs: 1_000,
  tcpFallback: true,
  gossipNodes: 3,
  gossipIntervalMs: 200,
  gossipToTheDeadMs: 30_000,
  // Matches how long dead members receive gossip. After that, a new address may reuse the name.
  deadNodeReclaimMs: 30_000,
  // Ten push/pull intervals: enough for even a partitioned member to learn of the failure.
  deadRetentionMs: 300_000,
  awarenessMax: 8,
  lifeguard: {
    localHealth: true,
    dogpile: true,
    buddy: true,
    earlyNack: true,
    patience: true,
    secondOpinion: true,
    lastCall: true,
  },

  // Fits into one Ethernet frame with the headers of IPv6 and UDP.
  packetBytesMax: 1_400,
  compression: true,
  // Within a data centre, bandwidth is cheaper than CPU time.
  packetCompression: false,
  label: '',
  packetDecompressedBytesMax: 65_536,
  streamBytesMax: 20 * 2 ** 20,
  streamDecompressedBytesMax: 40 * 2 ** 20,
  streamsMax: 128,
  membersMax: 65_536,
  broadcastsMax: 4_096,

  broadcastTimeoutMs: 5_000,
  leavePropagateDelayMs: 1_000,
  reapIntervalMs: 15_000,
  reconnectIntervalMs: 30_000,
  reconnectTimeoutMs: 86_400_000,
  tombstoneTimeoutMs: 86_400_000,
  recentIntentTimeoutMs: 300_000,
  recentIntentsMax: 4_096,
  queryTimeoutMult: 16,
  queryBytesMax: 1_024,
  queryResponseBytesMax: 1_024,
  userEventBytesMax: 512,
  userEventsPerNameMax: 256,
  queriesMax: 1_024,
  coalesceMs: 0,
  coalesceQuietMs: 0,
  coordinates: true,
  resolveNameConflicts: true,
  sharedStateBytesMax: 2 ** 20,
};

/** For links between data centres, with sub-second round trips and bursts of loss. */
export const wanSettings: GossipSettings = {
  ...lanSettings,
  tcpTimeoutMs: 30_000,
  // 30 s at 10 members, which is enough for a path to be rerouted.
  suspicionMult: 6,
  pushPullIntervalMs: 60_000,
  probeTimeoutMs: 3_000,
  probeIntervalMs: 5_000,
  packetCompression: true,
  // Rounds are less frequent, so each reaches one more member.
  gossipNodes: 4,
  gossipIntervalMs: 500,
  gossipToTheDeadMs: 60_000,
  deadNodeReclaimMs: 60_000,
  deadRetentionMs: 600_000,
};

/** For one machine. Loopback is lossless, so one indirect probe and short timeouts suffice. */
export const localSettings: GossipSettings = {
  ...lanSettings,
  tcpTimeoutMs: 1_000,
  indirectChecks: 1,
  retransmitMult: 2,
  suspicionMult: 3,
  pushPullIntervalMs: 15_000,
  probeTimeoutMs: 200,
  probeIntervalMs: 1_000,
  gossipIntervalMs: 100,
  gossipToTheDeadMs: 15_000,
  deadNodeReclaimMs: 15_000,
  deadRetentionMs: 150_000,
};

/** The presets by name. */
export const gossipPresets = { lan: lanSettings, wan: wanSettings, local: localSettings } as const;

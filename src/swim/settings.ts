/**
 * Gossip settings, with units, formulas and trade-offs. Their values are in
 * {@link file://./presets.ts presets}. They are validated together, because most mistakes are
 * inconsistencies: memberlist silently accepts a probe timeout above the probe interval (memberlist
 * #149), and then declares either no member or every member dead.
 */
import { QuorateError } from '../base/errors.ts';

/** Lifeguard's extensions of SWIM (Dadgar, Phillips, Currey 2018), each of which may be off. */
export interface LifeguardSettings {
  /**
   * Local health (section IV-A): a member that misses acks and nacks suspects itself first, and
   * probes at an interval of `probeIntervalMs` · (score + 1).
   */
  readonly localHealth: boolean;
  /**
   * Dogpile (IV-B): a suspicion starts with the longest timeout, which shrinks to the shortest as
   * others confirm it. Off: always the shortest, as in SWIM.
   */
  readonly dogpile: boolean;
  /** Buddy system (IV-C): a probe of a suspect tells it of the suspicion, so that it can refute. */
  readonly buddy: boolean;
  /**
   * Quorate extension: an indirect prober sends its nack after 80% of the probe timeout, and the
   * requester waits 20% longer. With memberlist's 100% for both, the nack arrives too late, so
   * healthy members count it as missed and their health score degrades.
   */
  readonly earlyNack: boolean;
  /**
   * Quorate extension: an unhealthy member multiplies the timeout of an unconfirmed suspicion by
   * its health score + 1, because it may be missing the refutation. Healthy members detect failures
   * as fast as before. Requires `localHealth` and the accurate scores of `earlyNack`.
   */
  readonly patience: boolean;
  /**
   * Quorate extension: a failure declared by another member is accepted only after the minimum
   * local suspicion timeout, which gives the suspect time to refute it. In plain SWIM, one member
   * that loses packets can convince the whole cluster.
   */
  readonly secondOpinion: boolean;
  /**
   * Quorate extension: a member notifies the suspect directly one probe timeout before the
   * suspicion expires, and a suspect that has already refuted it replies directly. This covers the
   * few members that a gossiped refutation misses.
   */
  readonly lastCall: boolean;
}

/** The protocol's tuning parameters. Their defaults come from the preset; see `presets.ts`. */
export interface GossipSettings {
  /** How long connecting and one exchange over TCP may take. */
  readonly tcpTimeoutMs: number;
  /** The number of indirect probes after a missed ack (SWIM's k). More reduce false positives. */
  readonly indirectChecks: number;
  /** Each broadcast is sent retransmitMult · ⌈log10(n + 1)⌉ times. More: fewer stragglers. */
  readonly retransmitMult: number;
  /** The minimum suspicion timeout is suspicionMult · max(1, log10 n) · probeIntervalMs. */
  readonly suspicionMult: number;
  /** The maximum suspicion timeout, as a multiple of the minimum. */
  readonly suspicionMaxTimeoutMult: number;
  /**
   * The interval of full state syncs with a random member, multiplied by ⌈log2 n − 5⌉ + 1 for n >
   * 32. 0 disables them.
   */
  readonly pushPullIntervalMs: number;
  /** How long to wait for an ack before probing indirectly. Use the p99 round-trip time. */
  readonly probeTimeoutMs: number;
  /** The interval between probes. At least twice the timeout, to leave time for indirect probes. */
  readonly probeIntervalMs: number;
  /** Also probes over TCP during indirect probes, for members with protocol 3 or later. */
  readonly tcpFallback: boolean;
  /** The fanout: how many members each gossip round is sent to. */
  readonly gossipNodes: number;
  /** Time between rounds of gossip. A quiet member sends none. */
  readonly gossipIntervalMs: number;
  /** How long dead members still receive gossip, so that they can refute their failure. */
  readonly gossipToTheDeadMs: number;
  /**
   * How long until a new address may reuse a dead member's name. With 0, memberlist's default, a
   * replacement cannot join until the name is reaped (memberlist #157).
   */
  readonly deadNodeReclaimMs: number;
  /**
   * How long dead members are retained after gossip to them ends, so stale state cannot revive
   * them.
   */
  readonly deadRetentionMs: number;
  /** The exclusive upper bound of the local health score. */
  readonly awarenessMax: number;
  readonly lifeguard: LifeguardSettings;

  /** The maximum size of an outgoing packet before compression, including all overhead. */
  readonly packetBytesMax: number;
  /** Compresses TCP messages if that makes them smaller. Both forms are always accepted. */
  readonly compression: boolean;
  /**
   * Compresses UDP packets. This saves about a third of gossip traffic and doubles its CPU cost.
   */
  readonly packetCompression: boolean;
  /** Separates clusters: packets and streams of another label are dropped. At most 255 bytes. */
  readonly label: string;
  /** The maximum size of a decompressed packet. */
  readonly packetDecompressedBytesMax: number;
  /** The maximum size of an incoming push/pull message. */
  readonly streamBytesMax: number;
  /** The maximum size of a decompressed push/pull message. */
  readonly streamDecompressedBytesMax: number;
  /** The maximum number of concurrent TCP exchanges. Further ones are rejected. */
  readonly streamsMax: number;
  /**
   * The maximum number of known members, including dead ones. Further ones are ignored and counted.
   */
  readonly membersMax: number;
  /**
   * The capacity of each broadcast queue. The oldest, most transmitted messages are dropped first.
   */
  readonly broadcastsMax: number;

  /** How long a graceful leave waits for its messages to be sent. */
  readonly broadcastTimeoutMs: number;
  /** How long a graceful leave then waits for its messages to propagate. */
  readonly leavePropagateDelayMs: number;
  /** How often to check for failed or departed members to remove. */
  readonly reapIntervalMs: number;
  /** How often to try reconnecting to a failed member. */
  readonly reconnectIntervalMs: number;
  /** How long a failed member stays in the member list. */
  readonly reconnectTimeoutMs: number;
  /** How long a member that left stays in the member list. */
  readonly tombstoneTimeoutMs: number;
  /** How long join and leave intents for unknown members are buffered. */
  readonly recentIntentTimeoutMs: number;
  /** The maximum number of buffered intents. */
  readonly recentIntentsMax: number;
  /** Query timeout: gossipIntervalMs · queryTimeoutMult · ⌈log10(n + 1)⌉. */
  readonly queryTimeoutMult: number;
  /** The maximum size of an encoded query. */
  readonly queryBytesMax: number;
  /** The maximum size of an encoded query response. */
  readonly queryResponseBytesMax: number;
  /** The maximum size of an event's name plus payload. */
  readonly userEventBytesMax: number;
  /** The maximum number of queued events per name, so that one name cannot starve the others. */
  readonly userEventsPerNameMax: number;
  /**
   * The maximum number of concurrent outgoing queries, and of incoming ones awaiting a response.
   */
  readonly queriesMax: number;
  /** How long coalescable events are buffered; 0 disables coalescing. */
  readonly coalesceMs: number;
  /** Ends coalescing early once no event with that name has arrived for this long. */
  readonly coalesceQuietMs: number;
  /** Whether coordinates are kept and sent along with acks. */
  readonly coordinates: boolean;
  /** Resolves a name conflict as Serf does: the member that loses a majority vote shuts down. */
  readonly resolveNameConflicts: boolean;
  /** The maximum size of the state passed to `set-shared-state`. */
  readonly sharedStateBytesMax: number;
}

interface Range {
  readonly min: number;
  readonly max: number;
  /** Whether the value must be an integer, as all counts must. */
  readonly whole: boolean;
}

const dayMs = 86_400_000;
const count = (min: number, max: number): Range => ({ min, max, whole: true });
const time = (min: number, max: number): Range => ({ min, max, whole: false });

type NumberKeys = {
  [Key in keyof GossipSettings]: GossipSettings[Key] extends number ? Key : never;
}[keyof GossipSettings];

/** The range of every numeric setting. The type ensures that none is missing. */
const ranges: Readonly<Record<NumberKeys, Range>> = {
  tcpTimeoutMs: time(10, 600_000),
  indirectChecks: count(0, 16),
  retransmitMult: count(1, 64),
  suspicionMult: count(1, 64),
  suspicionMaxTimeoutMult: count(1, 64),
  pushPullIntervalMs: time(0, dayMs),
  probeTimeoutMs: time(1, 600_000),
  probeIntervalMs: time(2, 600_000),
  gossipNodes: count(1, 64),
  gossipIntervalMs: time(1, 600_000),
  gossipToTheDeadMs: time(0, dayMs),
  deadNodeReclaimMs: time(0, 365 * dayMs),
  deadRetentionMs: time(0, 365 * dayMs),
  awarenessMax: count(1, 64),
  packetBytesMax: count(512, 65_000),
  packetDecompressedBytesMax: count(1_024, 16 * 2 ** 20),
  streamBytesMax: count(65_536, 2 ** 30),
  streamDecompressedBytesMax: count(65_536, 2 ** 30),
  streamsMax: count(1, 65_536),
  membersMax: count(2, 2 ** 20),
  broadcastsMax: count(16, 2 ** 20),
  broadcastTimeoutMs: time(1, 600_000),
  leavePropagateDelayMs: time(0, 600_000),
  reapIntervalMs: time(10, dayMs),
  reconnectIntervalMs: time(10, dayMs),
  reconnectTimeoutMs: time(0, 365 * dayMs),
  tombstoneTimeoutMs: time(0, 365 * dayMs),
  recentIntentTimeoutMs: time(0, dayMs),
  recentIntentsMax: count(1, 2 ** 20),
  queryTimeoutMult: count(1, 1_024),
  queryBytesMax: count(64, 32_768),
  queryResponseBytesMax: count(64, 32_768),
  userEventBytesMax: count(16, 9_216),
  userEventsPerNameMax: count(1, 65_536),
  queriesMax: count(1, 65_536),
  coalesceMs: time(0, 600_000),
  coalesceQuietMs: time(0, 600_000),
  sharedStateBytesMax: count(0, 2 ** 26),
};

const labelBytesMax = 255;

/** Returns one sentence per invalid setting, or an empty array if all are valid. */
export function faultsOfSettings(settings: GossipSettings): string[] {
  const faults: string[] = [];
  for (const key of Object.keys(ranges) as NumberKeys[]) {
    const { min, max, whole } = ranges[key];
    const value = settings[key];
    if (typeof value !== 'number' || !(value >= min && value <= max)) {
      faults.push(`${key} is ${value}, but must be in ${min} … ${max}`);
    } else if (whole && !Number.isInteger(value)) {
      faults.push(`${key} is ${value}, but must be an integer`);
    }
  }
  const demand = (holds: boolean, fault: string) => {
    if (!holds) faults.push(fault);
  };
  demand(
    settings.probeTimeoutMs < settings.probeIntervalMs,
    `probeTimeoutMs (${settings.probeTimeoutMs}) must be below probeIntervalMs (${settings.probeIntervalMs}), else a probe ends before its ack is due`,
  );
  demand(
    settings.gossipToTheDeadMs <= settings.deadRetentionMs,
    'deadRetentionMs must be at least gossipToTheDeadMs',
  );
  demand(
    settings.coalesceQuietMs <= settings.coalesceMs,
    'coalesceQuietMs must be at most coalesceMs',
  );
  demand(
    new TextEncoder().encode(settings.label).length <= labelBytesMax,
    `label must be at most ${labelBytesMax} bytes`,
  );
  // A message larger than a packet could never be sent and would stay queued forever.
  const packetRoom = settings.packetBytesMax - 64 - new TextEncoder().encode(settings.label).length;
  for (const key of ['userEventBytesMax', 'queryBytesMax', 'queryResponseBytesMax'] as const) {
    demand(settings[key] <= packetRoom, `${key} must leave 64 bytes of packetBytesMax`);
  }
  return faults;
}

/**
 * Validates and returns the settings.
 *
 * @throws QuorateError `invalid-config`, with every problem in its message and `details.faults`.
 */
export function validateSettings(settings: GossipSettings): GossipSettings {
  const faults = faultsOfSettings(settings);
  if (faults.length > 0) {
    throw new QuorateError('invalid-config', `gossip settings: ${faults.join('; ')}`, {
      details: { faults },
    });
  }
  return settings;
}

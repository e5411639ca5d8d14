/**
 * A member's Prometheus metrics. They are collected only on a scrape, so they cost nothing in
 * between. docs/reference/metrics.md lists them; names and labels are part of the interface.
 */

import type { LogStatus } from '../../engine/log/member-log.ts';
import type { PeerStatus } from '../../engine/peers/peer-handler.ts';
import type { Status } from '../../raft/status.ts';
import {
  boundsSeconds,
  type RequestKind,
  type RequestWatch,
  requestKinds,
} from '../request-watch.ts';
import { Counter, Gauge, Histogram, Registry } from './prometheus.ts';

/** The metric values of one local replica. */
export interface GroupStats {
  readonly name: string;
  readonly status: Status;
  readonly pendingProposals: number;
  readonly leaderChanges: number;
  /** Whether the replica's state has diverged from the others, so that it rejects requests. */
  readonly isQuarantined: boolean;
}

/** What the metrics are read from. */
export interface MemberStats {
  readonly name: string;
  readonly id: number;
  readonly groups: readonly GroupStats[];
  readonly peers: readonly (PeerStatus & { readonly name: string })[];
  readonly log: LogStatus;
  readonly longestTurnMs: number;
  readonly requests: RequestWatch;
  readonly pendingRequests: number;
}

/** A metric's current samples: one value for each combination of labels. */
type Samples = readonly (readonly [labels: Readonly<Record<string, string>>, value: number])[];

interface Reading {
  readonly labelNames: readonly string[];
  readonly read: (figures: MemberStats) => Samples;
}

interface Metric extends Reading {
  readonly type: typeof Gauge | typeof Counter;
  readonly name: string;
  readonly help: string;
}

const gauge = (name: string, help: string, reading: Reading): Metric => ({
  type: Gauge,
  name,
  help,
  ...reading,
});
const counter = (name: string, help: string, reading: Reading): Metric => ({
  type: Counter,
  name,
  help,
  ...reading,
});

const perGroup = (value: (group: GroupStats) => number): Reading => ({
  labelNames: ['group'],
  read: ({ groups }) => groups.map((group) => [{ group: group.name }, value(group)]),
});
const perPeer = (value: (peer: PeerStatus) => number): Reading => ({
  labelNames: ['peer'],
  read: ({ peers }) => peers.map((peer) => [{ peer: peer.name }, value(peer)]),
});
const single = (value: (figures: MemberStats) => number): Reading => ({
  labelNames: [],
  read: (figures) => [[{}, value(figures)]],
});

const identity: Reading = {
  labelNames: ['name', 'id'],
  read: ({ name, id }) => [[{ name, id: String(id) }, 1]],
};

const followerLag: Reading = {
  labelNames: ['group', 'member'],
  read: ({ groups }) =>
    groups.flatMap(({ name, status: { id, lastIndex, progress } }) =>
      progress
        .filter(({ member }) => member !== id)
        .map(({ member, match }) => [{ group: name, member: String(member) }, lastIndex - match]),
    ),
};

const outcomes: Reading = {
  labelNames: ['kind', 'outcome'],
  read: ({ requests }) =>
    requestKinds.flatMap((kind) => {
      const { answered, failed } = requests.figures[kind];
      const all = [['answered', answered] as const, ...failed];
      return all.map(([outcome, count]) => [{ kind, outcome }, count] as const);
    }),
};

const metrics: readonly Metric[] = [
  gauge('member_info', 'Always 1; the labels identify this member.', identity),
  gauge(
    'group_is_leader',
    'Whether this member leads the group.',
    perGroup(({ status }) => (status.role === 'leader' ? 1 : 0)),
  ),
  gauge(
    'group_has_leader',
    'Whether a leader is known.',
    perGroup(({ status }) => (status.leader === 0 ? 0 : 1)),
  ),
  gauge(
    'group_quarantined',
    'Whether this replica is quarantined because its state diverged from the others.',
    perGroup(({ isQuarantined }) => (isQuarantined ? 1 : 0)),
  ),
  gauge(
    'group_term',
    'Current Raft term.',
    perGroup(({ status }) => status.term),
  ),
  gauge(
    'group_first_index',
    'Index of the first log entry.',
    perGroup(({ status }) => status.firstIndex),
  ),
  gauge(
    'group_last_index',
    'Index of the last log entry.',
    perGroup(({ status }) => status.lastIndex),
  ),
  gauge(
    'group_commit_index',
    'Index of the last entry known to be committed.',
    perGroup(({ status }) => status.commit),
  ),
  gauge(
    'group_applied_index',
    'Index of the last applied entry.',
    perGroup(({ status }) => status.applied),
  ),
  gauge(
    'group_pending_proposals',
    'Proposals in flight from this member.',
    perGroup(({ pendingProposals }) => pendingProposals),
  ),
  counter(
    'group_leader_changes_total',
    'Number of leader changes seen.',
    perGroup(({ leaderChanges }) => leaderChanges),
  ),
  gauge(
    'group_follower_lag_entries',
    'Replication lag in entries, reported by the leader.',
    followerLag,
  ),
  gauge(
    'peer_connected',
    'Whether the peer is connected.',
    perPeer(({ connected }) => (connected ? 1 : 0)),
  ),
  gauge(
    'peer_queue_bytes',
    'Bytes queued for the peer.',
    perPeer(({ queueBytes }) => queueBytes),
  ),
  counter(
    'peer_received_bytes_total',
    'Bytes received from the peer.',
    perPeer(({ bytesIn }) => bytesIn),
  ),
  counter(
    'peer_sent_bytes_total',
    'Bytes sent to the peer.',
    perPeer(({ bytesOut }) => bytesOut),
  ),
  counter(
    'log_batches_total',
    'Log batches written and synced.',
    single(({ log }) => log.batches),
  ),
  counter(
    'log_entries_total',
    'Log entries written.',
    single(({ log }) => log.entries),
  ),
  counter(
    'log_bytes_total',
    'Bytes written to the log.',
    single(({ log }) => log.bytes),
  ),
  counter(
    'log_vote_writes_total',
    'Writes to the vote file.',
    single(({ log }) => log.voteWrites),
  ),
  gauge(
    'log_segments',
    'Log segments in use.',
    single(({ log }) => log.segments),
  ),
  gauge(
    'log_waiting_bytes',
    'Bytes queued for the next log batch.',
    single(({ log }) => log.waitingBytes),
  ),
  gauge(
    'log_cache_bytes',
    'Size of the log entry cache.',
    single(({ log }) => log.cacheBytes),
  ),
  gauge(
    'longest_turn_seconds',
    'Longest time that the member blocked its event loop in the last one to two minutes.',
    single(({ longestTurnMs }) => longestTurnMs / 1000),
  ),
  gauge(
    'requests_pending',
    'Requests in flight.',
    single(({ pendingRequests }) => pendingRequests),
  ),
  counter('requests_total', 'Finished requests, by outcome or error code.', outcomes),
  counter(
    'requests_slow_total',
    'Requests that took longer than slowRequestMs.',
    single(({ requests }) => requests.slow),
  ),
];

/**
 * Creates a registry of a member's metrics, to merge into an application's registry or
 * render as text.
 * @param figures returns undefined while the member is waiting for its cluster
 */
export function memberRegistry(
  requests: RequestWatch,
  figures: () => MemberStats | undefined,
): Registry {
  const registry = new Registry();
  for (const { type: Type, name, help, labelNames, read } of metrics) {
    new Type({
      name: `quorate_${name}`,
      help,
      labelNames,
      registers: [registry],
      collect() {
        this.reset();
        const current = figures();
        if (current === undefined) return;
        for (const [labels, value] of read(current)) this.inc(labels, value);
      },
    });
  }
  new RequestSeconds(registry, requests);
  return registry;
}

const secondsName = 'quorate_request_seconds';
const secondsHelp = 'Request duration in seconds.';

/** What {@link memberRegistry} exports, for a process that runs no member yet. */
export const memberMetricNames = [
  ...metrics.map(({ type, name, help }) => {
    return { name: `quorate_${name}`, help, type: type === Gauge ? 'gauge' : 'counter' };
  }),
  { name: secondsName, help: secondsHelp, type: 'histogram' },
];

/**
 * The request duration histogram. The base class needs a call for each observed value, so
 * this subclass reads the buckets that {@link RequestWatch} fills instead.
 */
class RequestSeconds extends Histogram<'kind'> {
  readonly #requests: RequestWatch;

  constructor(registry: Registry, requests: RequestWatch) {
    super({
      name: secondsName,
      help: secondsHelp,
      labelNames: ['kind'],
      buckets: [...boundsSeconds],
      registers: [registry],
    });
    this.#requests = requests;
  }

  /** The library calls this for all of a histogram's output formats. */
  async getForPromString() {
    const values = requestKinds.flatMap((kind) => this.#valuesOf(kind));
    const metric = { name: secondsName, help: secondsHelp, type: 'histogram', aggregator: 'sum' };
    return { ...metric, values };
  }

  #valuesOf(kind: RequestKind) {
    const { buckets, secondsSum } = this.#requests.figures[kind];
    let count = 0;
    const within = [...buckets].map((more, at) => {
      count += more;
      const labels = { kind, le: boundsSeconds[at] ?? '+Inf' };
      return { metricName: `${secondsName}_bucket`, labels, value: count };
    });
    return [
      ...within,
      { metricName: `${secondsName}_sum`, labels: { kind }, value: secondsSum },
      { metricName: `${secondsName}_count`, labels: { kind }, value: count },
    ].map((sample) => ({ ...sample, sharedLabels: {} }));
  }
}

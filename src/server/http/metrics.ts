/**
 * The Prometheus `/metrics` endpoint. It uses etcd's metric names where the meaning is the same, so
 * that etcd dashboards and alerts work.
 */

import { clusterVersion, etcdVersion } from '../../base/etcd-version.ts';
import { toldQuota } from '../../etcd/convert/responses.ts';
import type { EndedCall, GrpcServer } from '../../grpc/server.ts';
import type { Kv, KvFigures } from '../../kv/api.ts';
import { Counter, Gauge, Registry } from '../../member/monitoring/prometheus.ts';
import type { Clock } from '../../ports/clock.ts';
import type { ProcessStats } from '../../ports/process-stats.ts';
import { headLines } from './histogram.ts';
import type { MetricSources } from './metric-sources.ts';
import { RpcCounts } from './rpc-counts.ts';

/** etcd's gauge names, each with its help text and value. */
const gauges: readonly (readonly [string, string, (figures: KvFigures) => number])[] = [
  ['etcd_server_has_leader', 'Whether or not a leader exists.', (f) => Number(f.hasLeader)],
  ['etcd_server_is_leader', 'Whether or not this member is a leader.', (f) => Number(f.isLeader)],
  [
    'etcd_server_is_learner',
    'Whether or not this member is a learner.',
    (f) => Number(f.isLearner),
  ],
  // These are gauges in etcd too, despite their names: both are log indexes.
  [
    'etcd_server_proposals_committed_total',
    'Index of the last committed entry.',
    (f) => f.proposalsCommitted,
  ],
  [
    'etcd_server_proposals_applied_total',
    'Index of the last applied entry.',
    (f) => f.proposalsApplied,
  ],
  ['etcd_server_proposals_pending', 'Pending proposals to commit.', (f) => f.proposalsPending],
  [
    'etcd_server_quota_backend_bytes',
    'Storage quota in bytes; -1 if unlimited.',
    (f) => toldQuota(f.dbSizeQuotaBytes),
  ],
  ['etcd_mvcc_db_total_size_in_bytes', 'Size of the store in bytes.', (f) => f.dbSizeBytes],
  // The name used before etcd 3.4, which older dashboards query.
  [
    'etcd_debugging_mvcc_db_total_size_in_bytes',
    'Size of the store in bytes.',
    (f) => f.dbSizeBytes,
  ],
  [
    'etcd_mvcc_db_total_size_in_use_in_bytes',
    'Bytes of the store in use.',
    (f) => f.dbSizeInUseBytes,
  ],
  ['etcd_debugging_mvcc_keys_total', 'Total number of keys.', (f) => f.keys],
  ['etcd_debugging_mvcc_current_revision', 'The current revision.', (f) => f.currentRevision],
  [
    'etcd_debugging_mvcc_compact_revision',
    'Revision of the last compaction.',
    (f) => f.compactRevision,
  ],
  ['etcd_debugging_mvcc_watch_stream_total', 'Open watch streams.', (f) => f.watchStreams],
  ['etcd_debugging_mvcc_watcher_total', 'Watches.', (f) => f.watches],
  ['etcd_debugging_mvcc_slow_watcher_total', 'Watches that lag behind.', (f) => f.slowWatches],
  [
    'etcd_debugging_mvcc_pending_events_total',
    'Watch events waiting to be sent.',
    (f) => f.pendingEvents,
  ],
  ['quorate_leases', 'Active leases.', (f) => f.leases],
];

const counters: readonly (readonly [string, string, (figures: KvFigures) => number])[] = [
  ['etcd_server_leader_changes_seen_total', 'Leader changes seen.', (f) => f.leaderChanges],
  ['etcd_server_proposals_failed_total', 'Failed proposals.', (f) => f.proposalsFailed],
  ['etcd_mvcc_put_total', 'Puts seen by this member.', (f) => f.puts],
  ['etcd_mvcc_delete_total', 'Deletions seen by this member.', (f) => f.deletions],
  ['etcd_debugging_lease_granted_total', 'Leases granted.', (f) => f.leasesGranted],
  ['etcd_debugging_lease_revoked_total', 'Leases revoked.', (f) => f.leasesRevoked],
  ['etcd_debugging_server_lease_expired_total', 'Leases expired.', (f) => f.leasesExpired],
  ['etcd_debugging_mvcc_events_total', 'Watch events sent.', (f) => f.eventsSent],
];

const processGauges: readonly (readonly [
  string,
  string,
  (figures: ProcessStats) => number | undefined,
])[] = [
  ['process_resident_memory_bytes', 'Resident memory size in bytes.', (f) => f.residentBytes],
  [
    'process_start_time_seconds',
    'Process start time in seconds since the Unix epoch.',
    (f) => f.startedSeconds,
  ],
  ['process_open_fds', 'Number of open file descriptors.', (f) => f.openFiles],
  ['process_max_fds', 'Maximum number of open file descriptors.', (f) => f.openFilesMax],
];

/** Collects a server's metrics and formats them when scraped. */
export class ServerMetrics {
  readonly #registry = new Registry();
  readonly #rpcs = new RpcCounts();
  readonly #grpc: GrpcServer;
  readonly #surroundings: MetricSources;

  constructor(kv: Kv, grpc: GrpcServer, surroundings: MetricSources = {}) {
    this.#grpc = grpc;
    this.#surroundings = surroundings;
    const registers = [this.#registry];
    for (const [name, help, figure] of gauges) {
      new Gauge({
        name,
        help,
        registers,
        collect() {
          this.set(figure(kv.figures));
        },
      });
    }
    for (const [name, help, figure] of counters) {
      new Counter({
        name,
        help,
        registers,
        collect() {
          // A counter cannot be set, so reset it and add the source's total, which only
          // grows.
          this.reset();
          this.inc(figure(kv.figures));
        },
      });
    }
    new Gauge({
      name: 'etcd_server_version',
      help: 'Always 1; the label holds the server version.',
      labelNames: ['server_version'],
      registers,
    }).set({ server_version: etcdVersion }, 1);
    new Gauge({
      name: 'etcd_cluster_version',
      help: 'Always 1; the label holds the cluster version.',
      labelNames: ['cluster_version'],
      registers,
    }).set({ cluster_version: clusterVersion.replace(/\.0$/, '') }, 1);
    new Gauge({
      name: 'etcd_server_id',
      help: 'Always 1; the label holds the member id in hexadecimal.',
      labelNames: ['server_id'],
      registers,
      collect() {
        this.reset();
        this.set({ server_id: kv.memberId.toString(16) }, 1);
      },
    });
    for (const { path, type } of grpc.methods) this.#rpcs.known(path, type);
  }

  /** Records a call of the gateway, and returns a function that ends it. @internal */
  began(path: string, clock: Pick<Clock, 'monotonicMs'>): (code: number) => void {
    return this.#rpcs.began(path, clock);
  }

  /** Records a finished call. Formatting is deferred until the next scrape. */
  ended(call: EndedCall): void {
    this.#rpcs.ended(call);
  }

  async text(): Promise<{ readonly text: string; readonly type: string }> {
    const { disk, peers, alerts } = this.#surroundings;
    const lines = [
      ...this.#rpcs.lines(this.#grpc),
      ...this.#traffic(),
      ...this.#process(),
      ...(disk?.lines() ?? []),
      ...(peers?.lines() ?? []),
    ];
    const text = `${await this.#registry.metrics()}${lines.join('\n')}\n${(await alerts?.()) ?? ''}`;
    return { text, type: this.#registry.contentType };
  }

  #traffic(): string[] {
    const { receivedBytes, sentBytes } = this.#grpc.traffic;
    const [received, sent] = [
      'etcd_network_client_grpc_received_bytes_total',
      'etcd_network_client_grpc_sent_bytes_total',
    ] as const;
    return [
      ...headLines(received, 'counter', 'Bytes received from gRPC clients.'),
      `${received} ${receivedBytes}`,
      ...headLines(sent, 'counter', 'Bytes sent to gRPC clients.'),
      `${sent} ${sentBytes}`,
    ];
  }

  #process(): string[] {
    const figures = this.#surroundings.process?.();
    if (figures === undefined) return [];
    const cpu = 'process_cpu_seconds_total';
    const lines = headLines(cpu, 'counter', 'Total user and system CPU time in seconds.');
    lines.push(`${cpu} ${figures.cpuSeconds}`);
    for (const [name, help, figure] of processGauges) {
      const value = figure(figures);
      if (value !== undefined) lines.push(...headLines(name, 'gauge', help), `${name} ${value}`);
    }
    return lines;
  }
}

/** Sources of process, disk and peer metrics for `/metrics`. */
import type { PeerFigures } from '../../kv/api.ts';
import type { Clock } from '../../ports/clock.ts';
import type { ProcessStats } from '../../ports/process-stats.ts';
import type { DiskWatch } from '../measured-ports.ts';
import { Histogram, headLines } from './histogram.ts';

/** Additional metric sources. Metrics without a source are omitted. */
export interface MetricSources {
  readonly process?: () => ProcessStats;
  readonly disk?: DiskTimes;
  readonly peers?: PeerLinks;
  /** More metrics, as Prometheus text. */
  readonly alerts?: (() => Promise<string>) | undefined;
}

/** Disk latency histograms, under etcd's metric names for its WAL and backend. */
export class DiskTimes implements DiskWatch {
  readonly #log = Histogram.doubling(1, 14);
  readonly #commitTimes = Histogram.doubling(1, 14);

  readonly logSynced = (tookMs: number): void => this.#log.add(tookMs);
  readonly storeCommitted = (tookMs: number): void => this.#commitTimes.add(tookMs);

  lines(): string[] {
    const [log, commitMetric] = [
      'etcd_disk_wal_fsync_duration_seconds',
      'etcd_disk_backend_commit_duration_seconds',
    ] as const;
    return [
      ...headLines(log, 'histogram', 'Time to write and sync a log batch, in seconds.'),
      ...this.#log.lines(log),
      ...headLines(commitMetric, 'histogram', 'Time to commit store changes to disk, in seconds.'),
      ...this.#commitTimes.lines(commitMetric),
    ];
  }
}

const peerNames = {
  received: 'etcd_network_peer_received_bytes_total',
  sent: 'etcd_network_peer_sent_bytes_total',
  failures: 'etcd_network_peer_sent_failures_total',
  roundTrips: 'etcd_network_peer_round_trip_time_seconds',
} as const;

/**
 * Peer connection metrics, sampled at each scrape: one round trip for each connected peer, and for
 * each disconnected peer one failure per second since the previous scrape.
 */
export class PeerLinks {
  readonly #peers: () => readonly PeerFigures[];
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #seen = new Map<bigint, { failures: number; readonly roundTrips: Histogram }>();
  #sampledMs: number;

  constructor(peers: () => readonly PeerFigures[], clock: Pick<Clock, 'monotonicMs'>) {
    this.#peers = peers;
    this.#clock = clock;
    this.#sampledMs = clock.monotonicMs();
  }

  lines(): string[] {
    const nowMs = this.#clock.monotonicMs();
    const passedSeconds = Math.floor((nowMs - this.#sampledMs) / 1_000);
    this.#sampledMs += 1_000 * passedSeconds;
    const { received, sent, failures, roundTrips } = peerNames;
    const lines = {
      received: headLines(received, 'counter', 'Bytes received from a peer.'),
      sent: headLines(sent, 'counter', 'Bytes sent to a peer.'),
      failures: headLines(failures, 'counter', 'Seconds during which a peer was unreachable.'),
      roundTrips: headLines(roundTrips, 'histogram', 'Round-trip time to a peer in seconds.'),
    };
    for (const peer of this.#peers()) {
      const seen = this.#seen.getOrInsertComputed(peer.id, () => ({
        failures: 0,
        roundTrips: Histogram.doubling(0.1, 16),
      }));
      if (!peer.connected) seen.failures += passedSeconds;
      else if (peer.roundTripMs !== undefined) seen.roundTrips.add(peer.roundTripMs);
      const id = peer.id.toString(16);
      lines.received.push(`${received}{From="${id}"} ${peer.receivedBytes}`);
      lines.sent.push(`${sent}{To="${id}"} ${peer.sentBytes}`);
      lines.failures.push(`${failures}{To="${id}"} ${seen.failures}`);
      lines.roundTrips.push(...seen.roundTrips.lines(roundTrips, `To="${id}"`));
    }
    return Object.values(lines).flat();
  }
}

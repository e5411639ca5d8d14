/** The metrics of a self-managing cluster. Every member gets their values from the coordinator. */
import type { ManagedStatus } from '../../member/cluster/manager.ts';
import type { Member } from '../../member/member.ts';
import { Gauge } from '../../member/monitoring/prometheus.ts';

type Samples = readonly (readonly [labels: Readonly<Record<string, string>>, value: number])[];

const roles = ['voter', 'standby', 'joining', 'leaving'] as const;

interface ClusterGauge {
  readonly name: string;
  readonly help: string;
  readonly labelNames?: readonly string[];
  read(status: ManagedStatus): Samples;
}

const gauges: readonly ClusterGauge[] = [
  {
    name: 'quorate_cluster_replicas',
    help: 'Responding replicas, by role.',
    labelNames: ['role'],
    read: (status) => [
      ...roles.map((role) => {
        const matching = status.roles.filter((one) => one.role === role && one.responding);
        return [{ role }, matching.length] as const;
      }),
      [{ role: 'client' }, status.clients],
    ],
  },
  {
    name: 'quorate_cluster_failures_tolerated',
    help: 'Voters that can fail at once.',
    read: ({ failuresTolerated }) => [[{}, failuresTolerated]],
  },
  {
    name: 'quorate_backup_age_seconds',
    help: 'The age of the oldest change that is not in the bucket yet.',
    read: ({ backupAgeMs }) => (backupAgeMs === undefined ? [] : [[{}, backupAgeMs / 1000]]),
  },
  {
    name: 'quorate_cluster_recoveries',
    help: 'Automatic recoveries of the store so far. Each may have lost writes.',
    read: ({ recoveries }) => (recoveries === undefined ? [] : [[{}, recoveries]]),
  },
];

/** What {@link registerMetrics} exports, for a replica that runs no member yet. */
export const clusterMetricNames = gauges.map(({ name, help }) => ({ name, help, type: 'gauge' }));

export function registerMetrics(member: Member): void {
  let pending: Promise<ManagedStatus | undefined> | undefined;
  const status = (): Promise<ManagedStatus | undefined> => {
    // The gauges of one scrape share a request. Without a coordinator, they have no samples.
    pending ??= member
      .clusterStatus()
      .catch((err: unknown) => void member.logger.debug({ err }, 'no cluster status for metrics'))
      .finally(() => {
        pending = undefined;
      });
    return pending;
  };
  for (const { name, help, labelNames = [], read } of gauges) {
    new Gauge({
      name,
      help,
      labelNames,
      registers: [member.metricsRegistry],
      async collect() {
        const current = await status();
        this.remove({});
        if (labelNames.length > 0) this.reset();
        for (const [labels, value] of current === undefined ? [] : read(current))
          this.set(labels, value);
      },
    });
  }
}

/** The metrics of a self-managing cluster. Every member gets their values from the coordinator. */
import type { ManagedStatus } from '../member/cluster/manager.ts';
import type { Member } from '../member/member.ts';
import { Gauge } from '../member/monitoring/prometheus.ts';

type Samples = readonly (readonly [labels: Readonly<Record<string, string>>, value: number])[];

const roles = ['voter', 'standby', 'joining', 'leaving'] as const;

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
  const gauge = (
    name: string,
    help: string,
    labelNames: readonly string[],
    read: (status: ManagedStatus) => Samples,
  ): void =>
    void new Gauge({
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
  gauge('quorate_cluster_replicas', 'Responding replicas, by role.', ['role'], (each) => [
    ...roles.map((role) => {
      const matching = each.roles.filter((one) => one.role === role && one.responding);
      return [{ role }, matching.length] as const;
    }),
    [{ role: 'client' }, each.clients],
  ]);
  gauge('quorate_cluster_failures_tolerated', 'Voters that can fail at once.', [], (each) => [
    [{}, each.failuresTolerated],
  ]);
  const age = 'The age of the oldest change that is not in the bucket yet.';
  gauge('quorate_backup_age_seconds', age, [], ({ backupAgeMs }) =>
    backupAgeMs === undefined ? [] : [[{}, backupAgeMs / 1000]],
  );
}

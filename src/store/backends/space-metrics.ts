/** Prometheus metrics of an embedded store's size and quota. */
import { clusterMetricNames } from '../../cluster/member/metrics.ts';
import type { Kv } from '../../kv/api.ts';
import type { Member } from '../../member/member.ts';
import { memberMetricNames } from '../../member/monitoring/metrics.ts';
import { Gauge, Registry } from '../../member/monitoring/prometheus.ts';

const gauges = [
  ['quorate_store_used_bytes', 'Bytes that count towards the quota.', 'dbSizeInUseBytes'],
  ['quorate_store_quota_bytes', 'The size at which new data is rejected.', 'dbSizeQuotaBytes'],
] as const;

/**
 * Every metric that a store exports while it runs a member. `Registry.merge` copies only the metrics
 * that exist at the time, so a store that may get a member later registers them from the start.
 */
export const embeddedMetricNames = [
  ...memberMetricNames,
  ...clusterMetricNames,
  ...gauges.map(([name, help]) => ({ name, help, type: 'gauge' })),
].map((metric) => ({ ...metric, aggregator: 'sum' }));

/** The member's metrics, with those of the store's space. */
export function withSpaceMetrics(member: Member, kv: Kv): Registry {
  const registry = Registry.merge([member.metricsRegistry]);
  for (const [name, help, field] of gauges) {
    new Gauge({
      name,
      help,
      registers: [registry],
      collect() {
        if (!member.isClosing) this.set(kv.figures[field]);
      },
    });
  }
  return registry;
}

/** Prometheus metrics of an embedded store's size and quota. */
import type { Kv } from '../../kv/api.ts';
import type { Member } from '../../member/member.ts';
import { Gauge, Registry } from '../../member/monitoring/prometheus.ts';

const gauges = [
  ['quorate_store_used_bytes', 'Bytes that count towards the quota.', 'dbSizeInUseBytes'],
  ['quorate_store_quota_bytes', 'The size at which new data is rejected.', 'dbSizeQuotaBytes'],
] as const;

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

/** A metric that is read from this process's memory on each scrape. */
import { Counter, Gauge, type Registry } from '../../member/monitoring/prometheus.ts';

export type Sample = readonly [labels: string[], value: number];

/** A name that ends in `_total` makes it a counter. */
export function addLocalMetric(
  registry: Registry,
  { name, help, labelNames }: { name: string; help: string; labelNames: string[] },
  read: () => Sample[],
): void {
  const collect = (): void => {
    metric.reset();
    for (const [labels, value] of read()) metric.labels(...labels).inc(value);
  };
  const config = { name: `quorate_${name}`, help, labelNames, registers: [registry], collect };
  const metric = name.endsWith('_total') ? new Counter(config) : new Gauge(config);
}

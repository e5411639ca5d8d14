/** A registry on the main thread that fetches the member's metrics once per scrape. */
import type { Metric } from 'prom-client';
import { Registry } from '../../member/monitoring/prometheus.ts';
import type { Logger } from '../../ports/logger.ts';
import type { MainChannel, MetricSnapshot } from './protocol.ts';

export function proxyRegistry(
  channel: MainChannel,
  known: readonly MetricSnapshot[],
  logger: Logger,
): Registry {
  const registry = new Registry();
  let scrape: Promise<readonly MetricSnapshot[]> | undefined;
  const collect = async (): Promise<readonly MetricSnapshot[]> => {
    try {
      return await channel.call('metrics', undefined);
    } catch (err) {
      // The registry may be merged into the application's, whose scrape must not fail.
      logger.warn({ err }, "could not read the member's metrics");
      return [];
    } finally {
      scrape = undefined;
    }
  };
  for (const metric of known) {
    const empty = { ...metric, values: [] };
    const get = async (): Promise<MetricSnapshot> => {
      scrape ??= collect();
      return (await scrape).find(({ name }) => name === metric.name) ?? empty;
    };
    registry.registerMetric({ ...empty, get, reset: () => {} } as unknown as Metric);
  }
  return registry;
}

/** Reads each metric the way prom-client does for the text format. */
export function snapshotOf(registry: Registry): Promise<MetricSnapshot[]> {
  type Read = () => Promise<MetricSnapshot>;
  const all = registry.getMetricsAsArray() as unknown as { get: Read; getForPromString?: Read }[];
  return Promise.all(all.map((metric) => metric.getForPromString?.() ?? metric.get()));
}

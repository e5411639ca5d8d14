/** The Prometheus client, and the type under which applications get a registry. */
import type {
  Metric,
  MetricObject,
  MetricObjectWithValues,
  MetricValue,
  PrometheusContentType,
  Registry,
} from '@prometheus-io/client';

export { Counter, Gauge, Histogram, type Metric, Registry } from '@prometheus-io/client';

/** The metrics of `prom-client` 15 work alike, but have other types. These signatures admit both. */
interface OfEitherClient {
  readonly contentType: PrometheusContentType;
  registerMetric(metric: object): void;
  getSingleMetric<Found = Metric>(name: string): Found | undefined;
  getMetricsAsArray<Found = MetricObject>(aggregator?: string): Found[];
  getMetricsAsJSON<Found = MetricObjectWithValues<MetricValue<string>>>(
    aggregator?: string,
  ): Promise<Found[]>;
}

/** A registry that merges into one of `@prometheus-io/client`, or of its predecessor `prom-client` 15. */
export type MetricsRegistry = Registry<PrometheusContentType> & OfEitherClient;

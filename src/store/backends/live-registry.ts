/** A Prometheus registry whose metrics come from a source that may be replaced or unreachable. */
import { type Metric, Registry } from '../../member/monitoring/prometheus.ts';

/** A metric as a registry reports it. */
export interface MetricSnapshot {
  readonly name: string;
  readonly help: string;
  readonly type: unknown;
  readonly aggregator?: unknown;
}

type Listener = (metrics: readonly Metric[]) => void;

/** A metric that the source no longer has stays registered, without values. */
export class LiveRegistry extends Registry {
  readonly #read: () => Promise<readonly MetricSnapshot[]>;
  readonly #listeners = new Set<Listener>();
  #scrape: Promise<readonly MetricSnapshot[]> | undefined;

  /** @param read is called once per scrape */
  constructor(read: () => Promise<readonly MetricSnapshot[]>) {
    super();
    this.#read = read;
  }

  /**
   * Calls `listener` with a registry's metrics now and, for a `LiveRegistry`, with any added later.
   */
  static follow(registry: Registry | undefined, listener: Listener): () => void {
    if (registry !== undefined) listener(registry.getMetricsAsArray() as unknown as Metric[]);
    if (!(registry instanceof LiveRegistry)) return () => {};
    registry.#listeners.add(listener);
    return () => void registry.#listeners.delete(listener);
  }

  override registerMetric<Label extends string>(metric: Metric<Label>): void {
    super.registerMetric(metric);
    for (const listener of this.#listeners) listener([metric as Metric]);
  }

  /** Registers those of the source's metrics that are new. */
  include(metrics: readonly (Metric | MetricSnapshot)[]): void {
    for (const metric of describeMetrics(metrics)) {
      if (this.getSingleMetric(metric.name) !== undefined) continue;
      const empty = { ...metric, values: [] };
      const get = async () =>
        (await this.#readOnce()).find(({ name }) => name === metric.name) ?? empty;
      this.registerMetric({ ...empty, get, reset: () => {} } as unknown as Metric);
    }
  }

  #readOnce(): Promise<readonly MetricSnapshot[]> {
    this.#scrape ??= this.#read().finally(() => {
      this.#scrape = undefined;
    });
    return this.#scrape;
  }
}

/** The metrics without their values. */
export function describeMetrics(metrics: readonly (Metric | MetricSnapshot)[]): MetricSnapshot[] {
  return (metrics as readonly MetricSnapshot[]).map(({ name, help, type, aggregator }) => ({
    ...{ name, help, type, aggregator },
  }));
}

/** Reads each metric the way a registry does for the text format. */
export function snapshotOf(registry: Registry | undefined): Promise<MetricSnapshot[]> {
  type Read = () => Promise<MetricSnapshot>;
  type Readable = { get: Read; getForPromString?: Read };
  const all = (registry?.getMetricsAsArray() ?? []) as unknown as Readable[];
  return Promise.all(all.map((metric) => metric.getForPromString?.() ?? metric.get()));
}

/** A registry that renders large metrics over several turns. 10,000 queues have 100,000 samples. */
import { Registry } from '../../member/monitoring/prometheus.ts';

export const samplesPerTurn = 1_000;

interface Source {
  readonly type?: string;
  get(): Promise<{ readonly values: readonly unknown[] }>;
}

export function slicedRegistry(nextTurn: () => Promise<void>): Registry {
  const registry = new Registry();
  const render = registry.getMetricsAsString.bind(registry) as (metric: object) => Promise<string>;
  // The registry renders each of its metrics with this method.
  registry.getMetricsAsString = async (given: object) => {
    const metric = given as Source;
    if (metric.type !== 'gauge' && metric.type !== 'counter') return render(metric);
    const data = await metric.get();
    const slice = (from: number, to: number): Promise<string> =>
      render({ get: async () => ({ ...data, values: data.values.slice(from, to) }) });
    let text = await slice(0, samplesPerTurn);
    for (let at = samplesPerTurn; at < data.values.length; at += samplesPerTurn) {
      await nextTurn();
      const header = await slice(0, 0);
      text += (await slice(at, at + samplesPerTurn)).slice(header.length);
    }
    return text;
  };
  return registry;
}

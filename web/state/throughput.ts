/** Derives queue throughput from the totals that the page has polled. */
import { useMemo } from 'preact/hooks';
import type { QueueSummary } from '../../src/console/queue-protocol.ts';

/** Items per second. */
export interface Rate {
  readonly atSeconds: number;
  readonly completed: number;
  readonly failed: number;
}

const windowSeconds = 10;
const ratesMax = 300;

/** Moving averages since the component was mounted, oldest first. */
export function useRates({ name, totals, native }: QueueSummary): readonly Rate[] {
  const { samples, rates } = useMemo(
    () => ({ samples: [] as { atSeconds: number; totals: typeof totals }[], rates: [] as Rate[] }),
    [name],
  );
  if (!native || samples.at(-1)?.totals === totals) return rates;
  const atSeconds = performance.now() / 1_000;
  samples.push({ atSeconds, totals });
  while (samples.length > 2 && atSeconds - samples[0]!.atSeconds > windowSeconds) samples.shift();
  const first = samples[0]!;
  const seconds = atSeconds - first.atSeconds;
  if (seconds < 0.5) return rates;
  // Clamp at 0, because the totals restart when an unused queue is removed.
  const rateOf = (state: keyof typeof totals) =>
    Math.max(0, totals[state] - first.totals[state]) / seconds;
  rates.push({ atSeconds, completed: rateOf('completed'), failed: rateOf('failed') });
  if (rates.length > ratesMax) rates.shift();
  return rates;
}

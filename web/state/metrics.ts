/** The last few minutes of member metrics, for the charts. */
import { signal } from '@preact/signals';
import { type Counts, latencyBoundsMs, type Update } from '../../src/console/protocol.ts';

const retentionSeconds = 300;

/** A member's per-second rates and latencies between two updates. */
export interface Moment {
  readonly atSeconds: number;
  readonly requests: number;
  readonly syncs: number;
  /** Median and tail request latency, or null if there were no requests. */
  readonly medianMs: number | null;
  readonly slowestMs: number | null;
}

/** Samples by member, oldest first. */
export const moments = signal<ReadonlyMap<number, readonly Moment[]>>(new Map());

const last = new Map<number, { readonly atMs: number; readonly counts: Counts }>();

export function recordMetrics({ atMs, reports }: Update): void {
  const next = new Map(moments.value);
  for (const { number, counts } of reports) {
    const before = last.get(number);
    last.set(number, { atMs, counts });
    // A restarted member's counters start again from 0.
    if (before === undefined || counts.syncs < before.counts.syncs || atMs <= before.atMs) continue;
    const retained = (next.get(number) ?? []).slice(1 - retentionSeconds);
    next.set(number, [
      ...retained,
      sampleOf(before.counts, counts, { from: before.atMs, to: atMs }),
    ]);
  }
  moments.value = next;
}

function sampleOf(
  before: Counts,
  now: Counts,
  { from, to }: { readonly from: number; readonly to: number },
): Moment {
  const seconds = (to - from) / 1000;
  const latency = now.latency.map((count, at) => count - (before.latency[at] ?? 0));
  return {
    atSeconds: to / 1000,
    requests: (now.writes + now.reads - before.writes - before.reads) / seconds,
    syncs: (now.syncs - before.syncs) / seconds,
    medianMs: quantile(latency, 0.5),
    slowestMs: quantile(latency, 0.99),
  };
}

/** The upper bound of the histogram bucket that contains the given quantile. */
function quantile(counts: readonly number[], share: number): number | null {
  const total = counts.reduce((sum, count) => sum + count, 0);
  if (total === 0) return null;
  let seen = 0;
  const at = counts.findIndex((count) => {
    seen += count;
    return seen >= total * share;
  });
  return latencyBoundsMs[Math.min(at, latencyBoundsMs.length - 1)] ?? null;
}

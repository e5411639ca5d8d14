/**
 * Cold-start performance: startup, then one client's first ten puts, then puts from 64 clients up
 * to a total of 5,000. V8 has optimized almost nothing by then, so this is what tests, restarts and
 * small clusters experience.
 */
import { Cluster } from './cluster.ts';
import type { Contender } from './contenders.ts';
import { h2load } from './load.ts';
import { put } from './rows.ts';
import { heading, line, measureInterleaved, oneCell, oneColumn, verdict } from './table.ts';

const putsCount = 5000;
const firstCount = 10;

interface ColdStartResults {
  readonly startMs: number;
  readonly slowestMs: number;
  readonly startCpuMs: number;
  readonly putsCpuMs: number;
  readonly allCpuMs: number;
}

const allCpuMsTarget = 900;

const lines: readonly (readonly [
  keyof ColdStartResults,
  string,
  { readonly [members: number]: number },
])[] = [
  ['startMs', 'start to healthy, ms', {}],
  ['slowestMs', 'slowest of the first 10 puts, ms', { 1: 40, 3: 40 }],
  ['startCpuMs', 'start, CPU ms', {}],
  ['putsCpuMs', 'first 5,000 puts, CPU ms', {}],
  ['allCpuMs', 'start and first 5,000, CPU ms', { 1: allCpuMsTarget }],
];

export async function measureColdStart(
  contenders: readonly Contender[],
  { members, rounds, folder }: { members: number; rounds: number; folder: string },
): Promise<void> {
  const medians = await measureInterleaved(contenders, rounds, (each) =>
    measure(each, members, folder),
  );
  const title = members === 1 ? 'Just started, one member' : `Just started, ${members} members`;
  const names = contenders.map(({ name }) => name);
  console.log(heading(title, names, oneColumn));
  for (const [metric, label, targets] of lines) {
    const cells = medians.map((each) => oneCell(each[metric]));
    const text = verdict({ ours: medians[0]![metric], most: targets[members], unit: 'ms' });
    console.log(line(label, cells, text));
  }
}

async function measure(
  contender: Contender,
  members: number,
  folder: string,
): Promise<ColdStartResults> {
  const launchedAtMs = performance.now();
  const cluster = await Cluster.start(contender, members);
  try {
    const startMs = performance.now() - launchedAtMs;
    const startCpuMs = cluster.cpuMicros() / 1000;
    const port = members === 1 ? cluster.ports[0]! : await cluster.leaderPort();
    const request = { port, path: put.path, body: put.body, folder };
    const beforeMs = cluster.cpuMicros() / 1000;
    const one = { connections: 1, streams: 1, until: { count: firstCount } };
    const many = { connections: 16, streams: 4, until: { count: putsCount - firstCount } };
    // With only ten samples, the p99 latency is that of the slowest put.
    const { p99Ms: slowestMs } = await h2load({ ...request, ...one });
    await h2load({ ...request, ...many });
    const putsCpuMs = cluster.cpuMicros() / 1000 - beforeMs;
    return { startMs, slowestMs, startCpuMs, putsCpuMs, allCpuMs: startCpuMs + putsCpuMs };
  } finally {
    await cluster.stop();
  }
}

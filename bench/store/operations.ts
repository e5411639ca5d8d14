/** The benchmark that compares single store operations with Redis, or with another build. */

import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { durationMs, flags, only } from './flags.ts';
import type { Subject } from './processes.ts';
import {
  inTurns,
  measureRound,
  median,
  medianOf,
  printRow,
  type Round,
  rounds,
  type System,
  whole,
  withSystems,
} from './rounds.ts';
import type { MachineRow, Row, WorkerCommand } from './worker.ts';

type Systems = readonly System<WorkerCommand>[];

/** Each row's target, as a multiple of the throughput of Redis with `appendfsync always`. */
const targets: Record<Row, number> = {
  'rate limit, 10,000 keys': 0.7,
  'rate limit, one key': 1,
  counter: 1,
  'lock, 10,000 names': 0.7,
  'lock, one name': 1,
  'put with TTL': 0.5,
  get: 1,
  push: 1.5,
  drain: 2,
};

const worker = new URL('./worker.js', import.meta.url);
const rows = (Object.keys(targets) as Row[]).filter((row) => only.test(row));
const machineRows: MachineRow[] = ["a machine's command", 'a command that reads 1,000 objects'];
const buildRows = [...rows, ...machineRows.filter((row) => only.test(row))];
const roundMs = durationMs / 3;

async function measureRow(systems: Systems, row: Row | MachineRow): Promise<Round[][]> {
  const lanes = row === 'lock, one name' ? 8 : 32;
  for (const { run } of systems) {
    if (row === 'drain')
      await run(() => ({ row: 'push', lanes, durationMs: durationMs + rounds * roundMs }));
    // Warm up, and discard the result.
    await run(() => ({ row, lanes, durationMs }));
  }
  return inTurns(systems, (system, round) =>
    measureRound(system, { row, lanes, durationMs: roundMs }, round === 0 ? row : undefined),
  );
}

/** The median and the range of the rounds' ratios. */
function ratioOf(own: readonly Round[], other: readonly Round[], figure: keyof Round): string {
  const ratios = own.map((round, at) => round[figure] / other[at]![figure]);
  const [min, max] = [Math.min(...ratios), Math.max(...ratios)];
  return `${median(ratios).toFixed(2)} (${min.toFixed(2)}–${max.toFixed(2)})`;
}

async function latency(systems: Systems): Promise<string[]> {
  const medians = async (blocks: boolean): Promise<string[]> => {
    const results = await inTurns(systems, async ({ run }) => {
      const [first] = await run((at) => ({
        row: 'rate limit, one key',
        lanes: at === 0 ? 1 : 0,
        durationMs: roundMs / 2,
        blocks: blocks && at > 0,
      }));
      return median(first!.latenciesMs!);
    });
    return results.map((each) => median(each).toFixed(1));
  };
  const [idle, blocking] = [await medians(false), await medians(true)];
  return [
    'median ms of one `limit()`, others idle / blocking for 50 ms',
    ...idle.map((each, at) => `${each} / ${blocking[at]}`),
    ...['', '', '≤ 2 × idle'],
  ];
}

async function compareWithRedis(systems: Systems): Promise<void> {
  console.log(
    '| Operations per second | Quorate | Fixed members | Default Redis | Synced Redis | × default | × synced | Target |\n|---|--:|--:|--:|--:|--:|--:|--:|',
  );
  for (const row of rows) {
    const results = await measureRow(systems, row);
    printRow([
      row,
      ...results.map((each) => whole(medianOf(each, 'perSecond'))),
      ...results.slice(2).map((each) => ratioOf(results[0]!, each, 'perSecond')),
      `${targets[row]}`,
    ]);
  }
  if (rows.includes('rate limit, one key')) printRow(await latency(systems));
}

/**
 * Each build starts first once. The one that does idles longer before its first turn, so V8 may shrink
 * its heap, which slows it from then on.
 */
async function compareWithBuild(directory: string): Promise<void> {
  const build = pathToFileURL(resolve(directory, 'dist/src/store.js')).href;
  const builds: Subject[] = [{ contender: 'quorate' }, { contender: 'quorate', build }];
  const measureRows = async (systems: Systems): Promise<Round[][][]> => {
    const results = [];
    for (const row of buildRows) results.push(await measureRow(systems, row));
    return results;
  };
  const first = await withSystems(worker, builds, measureRows);
  const swapped = await withSystems(worker, builds.toReversed(), measureRows);
  console.log(
    `| Operations per second | This build | ${directory} | Ratio | Ratio of CPU per operation |\n|---|--:|--:|--:|--:|`,
  );
  for (const [at, row] of buildRows.entries()) {
    const own = [...first[at]![0]!, ...swapped[at]![1]!];
    const other = [...first[at]![1]!, ...swapped[at]![0]!];
    printRow([
      row,
      ...[own, other].map((each) => whole(medianOf(each, 'perSecond'))),
      ratioOf(own, other, 'perSecond'),
      ratioOf(own, other, 'cpuUsEach'),
    ]);
  }
}

export async function printOperations(): Promise<void> {
  if (flags.against !== undefined) return compareWithBuild(flags.against);
  if (rows.length === 0) return;
  const contenders = ['quorate', 'fixed', 'single', 'synced'] as const;
  await withSystems(
    worker,
    contenders.map((contender) => ({ contender })),
    compareWithRedis,
  );
}

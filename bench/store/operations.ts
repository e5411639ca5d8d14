/** The benchmark that compares single store operations with Redis. */

import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { durationMs, flags, only } from './flags.ts';
import { type Run, rateOf, type Subject, withProcesses } from './processes.ts';
import type { Row, WorkerCommand } from './worker.ts';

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

const { against } = flags;
const contenders: readonly Subject[] = [
  { contender: 'quorate' },
  against === undefined
    ? { contender: 'fixed' }
    : { contender: 'quorate', build: pathToFileURL(resolve(against, 'dist/src/store.js')).href },
  { contender: 'synced' },
  { contender: 'single' },
];
/**
 * The compared systems take turns in short rounds, so a slowdown of the machine affects all alike.
 */
const rounds = Number(flags.rounds);
if (!Number.isInteger(rounds) || rounds < 1)
  throw new Error(`--rounds must be a positive integer, not "${flags.rounds}"`);
const roundMs = durationMs / 3;

const median = (values: readonly number[]): number =>
  values.toSorted((a, b) => a - b)[values.length >> 1]!;

function withContenders<Result>(
  [contender, ...others]: readonly Subject[],
  use: (runs: readonly Run<WorkerCommand>[]) => Promise<Result>,
): Promise<Result> {
  if (contender === undefined) return use([]);
  return withProcesses<WorkerCommand, Result>(
    new URL('./worker.js', import.meta.url),
    contender,
    (run) => withContenders(others, (runs) => use([run, ...runs])),
  );
}

/** Runs the compared systems in turn, and returns each one's result for each round. */
async function measureInterleaved(
  runs: readonly Run<WorkerCommand>[],
  measure: (run: Run<WorkerCommand>, round: number) => Promise<number>,
): Promise<number[][]> {
  const results = runs.map((): number[] => []);
  for (let round = 0; round < rounds; round++) {
    // Background work spills into the next turn, so the two Quorate systems alternate in going first.
    for (const at of round % 2 === 0 ? [0, 1, 2, 3] : [1, 0, 2, 3])
      results[at]!.push(await measure(runs[at]!, round));
  }
  return results;
}

/** Each system's rate in each round. */
async function throughput(runs: readonly Run<WorkerCommand>[], row: Row): Promise<number[][]> {
  const lanes = row === 'lock, one name' ? 8 : 32;
  for (const run of runs) {
    if (row === 'drain')
      await run(() => ({ row: 'push', lanes, durationMs: durationMs + rounds * roundMs }));
    // Warm up, and discard the result.
    await run(() => ({ row, lanes, durationMs }));
  }
  return measureInterleaved(runs, async (run, round) =>
    rateOf(await run(() => ({ row, lanes, durationMs: roundMs }), round === 0 ? row : undefined)),
  );
}

/**
 * The rates on new processes, with the two builds in each other's place. The one that starts first
 * idles longer before its first turn, so V8 may shrink its heap, which slows it from then on.
 */
async function swappedThroughput(rows: readonly Row[]): Promise<Map<Row, number[][]>> {
  const swapped = <Each>([first, second, ...others]: readonly Each[]) => [
    second!,
    first!,
    ...others,
  ];
  return withContenders(swapped(contenders), async (runs) => {
    const rates = new Map<Row, number[][]>();
    for (const row of rows) rates.set(row, swapped(await throughput(runs, row)));
    return rates;
  });
}

/** A ratio divides the printed medians. Its range is that of the single rounds. */
function cellsOf(row: Row, rates: readonly number[][]): string[] {
  const medians = rates.map((each) => Math.round(median(each)));
  const ratio = (at: number): string => (medians[0]! / medians[at]!).toFixed(2);
  const synced = rates[2]!.map((rate, round) => rates[0]![round]! / rate);
  return [
    row,
    ...medians.map((rate) => rate.toLocaleString('en')),
    ratio(1),
    `${ratio(2)} (${Math.min(...synced).toFixed(2)}–${Math.max(...synced).toFixed(2)})`,
    ratio(3),
    `${targets[row]}`,
  ];
}

async function latency(runs: readonly Run<WorkerCommand>[]): Promise<string[]> {
  const medians = async (blocks: boolean): Promise<string[]> => {
    const results = await measureInterleaved(runs, async (run) => {
      const [first] = await run((at) => ({
        row: 'rate limit, one key',
        lanes: at === 0 ? 1 : 0,
        durationMs: roundMs / 2,
        blocks: blocks && at > 0,
      }));
      return first!.medianMs!;
    });
    return results.map((each) => median(each).toFixed(1));
  };
  const [idle, blocking] = [await medians(false), await medians(true)];
  return [
    'median ms of one `limit()`, others idle / blocking for 50 ms',
    ...idle.map((each, at) => `${each} / ${blocking[at]}`),
    ...['', '', '', '≤ 2 × idle'],
  ];
}

export async function printOperations(): Promise<void> {
  const rows = (Object.keys(targets) as Row[]).filter((row) => only.test(row));
  if (rows.length === 0) return;
  const print = (cells: readonly string[]): void => console.log(`| ${cells.join(' | ')} |`);
  console.log(
    `| Operations per second | Quorate | ${against ?? 'Fixed members'} | Synced Redis | Default Redis | × ${against === undefined ? 'fixed' : 'that build'} | × synced (range) | × default | Target |\n|---|--:|--:|--:|--:|--:|--:|--:|--:|`,
  );
  const swapped = against === undefined ? undefined : await swappedThroughput(rows);
  await withContenders(contenders, async (runs) => {
    for (const row of rows) {
      const rates = await throughput(runs, row);
      for (const [at, more] of swapped?.get(row)?.entries() ?? []) rates[at]!.push(...more);
      print(cellsOf(row, rates));
    }
    if (rows.includes('rate limit, one key')) print(await latency(runs));
  });
}

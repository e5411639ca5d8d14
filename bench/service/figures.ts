/** Measures a load, and prints the medians of alternating runs. */
import { readFileSync } from 'node:fs';
import { type Processes, total } from '../store/processes.ts';
import type { Reply } from '../store/protocol.ts';

export type Figures = Readonly<Record<string, number>>;

/** The CPU time that the hypervisor has withheld from this machine. It adds to every latency. */
function stolenMs(): number {
  return 10 * Number(readFileSync('/proc/stat', 'utf8').split(/ +/)[8]);
}

export async function figuresOf(
  name: string,
  { serverCpuMs, residentMib }: Processes,
  load: () => Promise<Reply[]>,
): Promise<Figures> {
  const [startMs, beforeMs, stolenBeforeMs] = [performance.now(), serverCpuMs(), stolenMs()];
  const replies = await load();
  const elapsedMs = performance.now() - startMs;
  const cpuMs = total(replies, 'cpuMs') + serverCpuMs() - beforeMs;
  const sorted = replies.flatMap(({ latenciesMs = [] }) => latenciesMs).sort((a, b) => a - b);
  const blocksMs = replies.flatMap(({ blockMs = [] }) => blockMs);
  return {
    [`${name}: median, ms`]: sorted[sorted.length >> 1]!,
    [`${name}: p99, ms`]: sorted[Math.floor(sorted.length * 0.99)]!,
    [`${name}: CPU, % of a core`]: (100 * cpuMs) / elapsedMs,
    ...(blocksMs.length > 0 && {
      [`${name}: longest event-loop block, ms`]: Math.max(...blocksMs),
    }),
    'memory of all, MiB': residentMib(),
    'steal time, % of a core': (100 * (stolenMs() - stolenBeforeMs)) / elapsedMs,
  };
}

const shown = (value: number): string => value.toFixed(value < 3 ? 2 : value < 30 ? 1 : 0);

/** Prints each row's medians and ranges, and the first column's ratio to each other one. */
export async function compare<Column extends { readonly name: string }>(
  columns: readonly Column[],
  runs: number,
  measure: (column: Column) => Promise<Figures>,
): Promise<(row: string, name: string) => number> {
  const results = new Map(columns.map(({ name }) => [name, [] as Figures[]]));
  for (let round = 0; round < runs; round++) {
    // Reverse every other round, so that a drift of the machine favours none.
    for (const column of round % 2 === 0 ? columns : columns.toReversed())
      results.get(column.name)!.push(await measure(column));
  }
  const [first = '', ...others] = results.keys();
  const sorted = (row: string, name: string) =>
    (results.get(name) ?? []).map((run) => run[row]!).sort((a, b) => a - b);
  const ratio = (row: string, name: string) =>
    sorted(row, first)[runs >> 1]! / sorted(row, name)[runs >> 1]!;
  const heads = [first, ...others, ...others.map((name) => `× ${name}`)];
  console.log(`\n| | ${heads.join(' | ')} |\n|---|${'--:|'.repeat(heads.length)}`);
  const rows = Object.keys(results.get(first)![0]!);
  for (const row of rows.sort((a, b) => Number(b.includes(':')) - Number(a.includes(':')))) {
    const cells = [first, ...others].map((name) => {
      const values = sorted(row, name).map(shown);
      return runs > 1 ? `${values[runs >> 1]} (${values[0]}–${values.at(-1)})` : values[0];
    });
    const ratios = others.map((name) =>
      row.startsWith('steal') ? '' : ratio(row, name).toFixed(2),
    );
    console.log(`| ${[row, ...cells, ...ratios].join(' | ')} |`);
  }
  console.log();
  return ratio;
}

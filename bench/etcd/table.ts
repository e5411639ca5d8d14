/**
 * Formats results as text tables: a group of columns for each server that is compared, then the
 * target.
 */
import type { LoadResult } from './load.ts';

/** The results of one load, with the CPU time per request. */
export interface Measured {
  readonly perSecond: number;
  readonly medianMs: number;
  readonly p99Ms: number;
  /** Summed over all members. */
  readonly cpuMicros: number;
  /** The CPU time of the leader's event loop, or of its entire process if it has no event loop. */
  readonly busiestMicros: number;
}

export function measuredOf(
  { count, seconds, medianMs, p99Ms }: LoadResult,
  cpuMicros: number,
  busiestMicros: number,
): Measured {
  return {
    perSecond: count / seconds,
    medianMs,
    p99Ms,
    cpuMicros: cpuMicros / count,
    busiestMicros: busiestMicros / count,
  };
}

export function median(values: readonly number[]): number {
  return [...values].sort((a, b) => a - b)[values.length >> 1] ?? Number.NaN;
}

/** The median of each metric over several rounds. */
function medianOfRounds<Results extends object>(
  rounds: readonly Results[],
): { [Name in keyof Results]: number } {
  const names = Object.keys(rounds[0]!) as (keyof Results)[];
  const medians = names.map((name) => [name, median(rounds.map((each) => Number(each[name])))]);
  return Object.fromEntries(medians) as { [Name in keyof Results]: number };
}

/**
 * Measures each item once per round, reversing the order each time. Returns each item's medians.
 */
export async function measureInterleaved<Each, Results extends object>(
  all: readonly Each[],
  rounds: number,
  measure: (each: Each) => Promise<Results>,
): Promise<{ [Name in keyof Results]: number }[]> {
  const results = all.map((): Results[] => []);
  const order = [...all.keys()];
  for (let round = 0; round < rounds; round++, order.reverse()) {
    for (const at of order) results[at]!.push(await measure(all[at]!));
  }
  return results.map((each) => medianOfRounds(each));
}

const firstWidth = 34;
const digits = (value: number): string => value.toFixed(value < 100 ? 1 : 0);

/** A table heading, in which each server's name spans its columns. */
export function heading(
  title: string,
  names: readonly string[],
  columns: readonly string[],
): string {
  const width = columns.join('').length;
  const over = names.map((name) => name.padStart(width)).join('');
  const under = names.map(() => columns.join('')).join('');
  const line = columns.length === 1 ? '' : `\n${''.padEnd(firstWidth)}${under}`;
  return `\n${title.padEnd(firstWidth)}${over}   aim${line}`;
}

export const loadColumns = ['  a second', '  p50 ms', '  p99 ms', '  CPU µs'] as const;
export const oneColumn = ['         figure'] as const;

export function loadCells({ perSecond, medianMs, p99Ms, cpuMicros }: Measured): readonly string[] {
  const cells = [perSecond.toFixed(0), medianMs.toFixed(2), p99Ms.toFixed(2), digits(cpuMicros)];
  return cells.map((cell, at) => cell.padStart(loadColumns[at]!.length));
}

export const oneCell = (value: number): readonly string[] => [
  digits(value).padStart(oneColumn[0].length),
];

/** A result and its upper limit: an explicit target, or else etcd's result. */
export interface Target {
  readonly ours: number;
  readonly most: number | undefined;
  readonly unit: string;
}

export function verdict(target: Target | undefined): string {
  if (target?.most === undefined) return '';
  const met = target.ours <= target.most;
  return `≤ ${Number(digits(target.most))} ${target.unit}: ${met ? 'met' : 'missed'}`;
}

export function line(what: string, cells: readonly (readonly string[])[], end: string): string {
  return `${what.padEnd(firstWidth)}${cells.flat().join('')}   ${end}`.trimEnd();
}

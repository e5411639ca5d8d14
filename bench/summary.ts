/**
 * The README's table, which has the same columns for every system: the store against Redis and BullMQ,
 * on Redis and on Postgres, and `openMember()` against hashicorp/raft. Every row keeps 96 operations in flight, and that of batches 1,500.
 *
 * `npm run bench -- summary [--only REGEX] [--ms N] [--rounds N]`. Needs `redis-server` and Go, and Postgres for its row.
 * `--only` matches the workloads `Write`, `Read`, `Job`, `Job in a batch`, ``Job with `writes` `` and `Raft command`.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildHashicorp } from './member/hashicorp.ts';
import { type Contender, Trio } from './member/trio.ts';
import { durationMs, only } from './store/flags.ts';
import { installLibraries } from './store/libraries.ts';
import {
  inTurns,
  measureRound,
  medianOf,
  printRow,
  type Round,
  type System,
  whole,
  withSystems,
} from './store/rounds.ts';
import { hasPostgres, postgresTool, printVersions } from './store/servers.ts';
import { buildWithSpentBurst } from './summary/spent-burst.ts';
import type { WorkerCommand } from './summary/worker.ts';

const worker = new URL('./summary/worker.js', import.meta.url);
const roundMs = durationMs / 3;
const contenders = [
  { contender: 'quorate', name: 'Quorate' },
  { contender: 'single', name: 'default Redis' },
  { contender: 'synced', name: 'synced Redis' },
] as const;
/** It takes part only in the row of jobs. */
const postgres = { contender: 'postgres' } as const;

function print(workload: string, names: readonly string[], results: readonly Round[][]): void {
  const shown = (value: number): string => (value < 10 ? value.toFixed(1) : whole(value));
  for (const [at, all] of results.entries()) {
    const figures = ['perSecond', 'medianMs', 'p99Ms', 'cpuUsEach'] as const;
    const cells = figures.map((figure) => shown(medianOf(all, figure)));
    printRow([at === 0 ? workload : '', names[at]!, ...cells]);
  }
}

async function printStoreRow(
  row: WorkerCommand['row'],
  names: readonly string[],
  systems: readonly System<WorkerCommand>[],
  measuredMs = roundMs,
): Promise<void> {
  // Warm up, and discard the result.
  for (const { run } of systems) await run(() => ({ row, durationMs }));
  const command = { row, durationMs: measuredMs };
  print(row, names, await inTurns(systems, (system) => measureRound(system, command)));
}

async function printStores(systems: readonly System<WorkerCommand>[]): Promise<void> {
  const names = contenders.map(({ name }) => name);
  for (const { run } of systems) await run(() => ({ row: 'fill', durationMs: 0 }));
  for (const row of ['Write', 'Read'] as const)
    if (only.test(row)) await printStoreRow(row, names, systems);
  const jobNames = names.map((name) => (name === 'Quorate' ? name : `BullMQ, ${name}`));
  if (only.test('Job'))
    await withSystems<WorkerCommand, void>(worker, hasPostgres() ? [postgres] : [], (more) =>
      printStoreRow('Job', [...jobNames, 'BullMQ, Postgres'], [...systems, ...more]),
    );
  if (only.test('Job in a batch'))
    await printStoreRow('Job in a batch', jobNames, systems, durationMs);
}

/** Each of these jobs waits until its push is in the bucket. BullMQ has no equivalent. */
function printChains(): Promise<void> {
  const auto = { contender: 'quorate', recover: 'auto' } as const;
  const names = ['within', 'after'].map(
    (when) => `Quorate, \`recover: 'auto'\`, ${when} the burst`,
  );
  // After the burst, a round needs several uploads at two a second.
  return withSystems<WorkerCommand, void>(
    worker,
    [auto, { ...auto, build: buildWithSpentBurst() }],
    (systems) => printStoreRow('Job with `writes`', names, systems, 2 * durationMs),
  );
}

async function printRaftLibraries(libraries: readonly Contender[]): Promise<void> {
  const root = mkdtempSync(join(tmpdir(), 'quorate-bench-'));
  const trios: Trio[] = [];
  const load = { type: 'write', inFlight: 96, bytes: 256, countMax: 2 ** 31 } as const;
  const write = async (trio: Trio, ms: number): Promise<Round> =>
    trio.load(await trio.leader(), { ...load, seconds: ms / 1000 });
  try {
    for (const each of libraries) trios.push(await Trio.start(each, join(root, `${trios.length}`)));
    for (const trio of trios) await write(trio, durationMs);
    const names = libraries.map(({ name }) => name);
    print('Raft command', names, await inTurns(trios, (trio) => write(trio, roundMs)));
  } finally {
    await Promise.all(trios.map((trio) => trio.kill()));
    rmSync(root, { recursive: true });
  }
}

const hashicorp = only.test('Raft command') ? buildHashicorp() : undefined;
if (typeof hashicorp === 'string') throw new Error(`cannot run hashicorp/raft: ${hashicorp}`);
installLibraries();
if (!hasPostgres()) console.log('Postgres is not installed, so its row is skipped');
printVersions(['redis-server', ...(hasPostgres() ? [postgresTool('postgres')] : [])]);
console.log(
  '| | System | Per second | p50, ms | p99, ms | CPU each, µs |\n|---|---|--:|--:|--:|--:|',
);
if (['Write', 'Read', 'Job', 'Job in a batch'].some((row) => only.test(row)))
  await withSystems(worker, contenders, printStores);
if (only.test('Job with `writes`')) await printChains();
if (hashicorp !== undefined) {
  const member = fileURLToPath(new URL('./member/worker.js', import.meta.url));
  await printRaftLibraries([
    { name: "Quorate's `openMember()`", command: [process.execPath, member] },
    hashicorp,
  ]);
}

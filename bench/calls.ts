/**
 * The CPU time of every public call of `quorate/store` and of its adapters, summed over all processes,
 * beside the equivalent on default Redis. The main figure is for three replicas that keep 32 calls in
 * flight each, on 100,000 entries. Each other column changes one of these conditions. The worst gaps come
 * first: a row's gap is its ratio to Redis or to its cost on 100 entries, whichever is higher. A call
 * that takes over 100 ms of CPU time runs only alone, and shows that figure in each column.
 *
 * `npm run bench -- calls [--only REGEX] [--ms N] [--scale FRACTION] [--profile] [--synced-only] [--against DIR]`.
 * `--ms` is the length of each measurement. The default only finds gaps, so confirm one with `--only` and `--ms 2000`.
 * `--scale` shrinks the 100,000. `--synced-only` replaces default Redis with the synced one, and `--against` with
 * another built checkout. Needs Linux, `redis-server` and an idle machine: a lone call is also charged for the
 * heartbeats while it waits.
 */
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { suites } from './calls/suites.ts';
import type { WorkerCommand } from './calls/worker.ts';
import { flags, only, scale } from './store/flags.ts';
import { installLibraries } from './store/libraries.ts';
import { profiles, type Subject, total } from './store/processes.ts';
import { printRow, type System, whole, withSystems } from './store/rounds.ts';
import { printVersions } from './store/servers.ts';

type Measuring = System<WorkerCommand>;
/** In µs of CPU time per entry. */
type Costs = Partial<
  Record<'bulk' | 'few' | 'connected' | 'alone' | 'peerBulk' | 'peerAlone', number>
>;

const durationMs = Number(flags.ms ?? 60);
const [few, many] = [100, Math.max(100, Math.round(100_000 * scale))];
/** The calls in flight in each process: fewer of those that handle many entries. */
const lanesOf = (row: string): number => (row.includes('a page') ? 2 : 32);
/** A call that takes more CPU time than this runs only alone, because 96 of them would take too long. */
const bulkCallUsMax = 100_000;
const peer: Subject = flags.against
  ? { contender: 'quorate', build: pathToFileURL(resolve(flags.against, 'dist/src/store.js')).href }
  : { contender: flags['synced-only'] ? 'synced' : 'single' };
const costs = new Map<string, Costs>();

/** The CPU time of one call, in µs. A lone call comes from the second process, which usually follows. */
async function time(
  system: Measuring,
  row: string,
  isAlone: boolean,
  profiled?: string,
): Promise<number> {
  const beforeMs = system.exactCpuMs();
  const replies = await system.run(
    (at) => ({ do: 'call', row, durationMs, lanes: isAlone ? Number(at === 1) : lanesOf(row) }),
    profiled,
  );
  return (1_000 * (system.exactCpuMs() - beforeMs)) / total(replies, 'count');
}

/** Waits until the background work after a fill or a connection uses under a quarter of a core for `quietMs`. */
async function settle({ exactCpuMs }: Measuring, quietMs: number, msMax: number): Promise<void> {
  for (let leftMs = msMax; leftMs > 0; leftMs -= quietMs) {
    const beforeMs = exactCpuMs();
    await sleep(quietMs);
    if (exactCpuMs() - beforeMs < quietMs / 4) return;
  }
}

async function measureSuite(
  [ours, theirs]: readonly Measuring[],
  suite: number,
  count: number,
): Promise<void> {
  const rows = Object.entries(suites[suite]!.rows).filter(([row]) => only.test(row));
  const hasPeer = (redis: unknown) => flags.against !== undefined || redis !== undefined;
  if (rows.length === 0) return;
  const systems = rows.some(([, [, redis]]) => hasPeer(redis)) ? [ours!, theirs!] : [ours!];
  for (const system of systems)
    await system.run(() => ({ do: 'open', suite, count, isConnected: false }));
  await Promise.all(systems.map(({ run }) => run(() => ({ do: 'fill' }))));
  // A large fill leaves about two seconds of work, with pauses in it.
  await (count === few ? settle(ours!, 50, 1_000) : settle(ours!, 500, 3_000));
  const slow = new Set<string>();
  const entriesOf = (entries: number | 'all' = 1) => (entries === 'all' ? count : entries);
  for (const [row, [, redis, entries]] of rows) {
    const own = costs.getOrInsert(row, {});
    const per = entriesOf(entries);
    if (count === few && own.few === undefined) {
      // The first run only warms up.
      await time(ours!, row, false);
      own.few = (await time(ours!, row, false)) / per;
      if (hasPeer(redis)) await time(theirs!, row, false);
      continue;
    }
    const aloneAndInBulk = async (system: Measuring) => {
      const aloneUs = await time(system, row, true, `${row}, alone`);
      if (aloneUs > bulkCallUsMax && system === ours) slow.add(row);
      return [
        aloneUs / per,
        (aloneUs > bulkCallUsMax ? aloneUs : await time(system, row, false, row)) / per,
      ] as const;
    };
    [own.alone, own.bulk] = await aloneAndInBulk(ours!);
    if (hasPeer(redis)) [own.peerAlone, own.peerBulk] = await aloneAndInBulk(theirs!);
  }
  for (const system of systems) await system.run(() => ({ do: 'close' }));
  if (costs.get(rows[0]![0])!.bulk === undefined) return;
  await ours!.run(() => ({ do: 'open', suite, count, isConnected: true }));
  await settle(ours!, 50, 5_000);
  await time(ours!, rows[0]![0], true);
  for (const [row, [, , entries]] of rows)
    costs.get(row)!.connected = (await time(ours!, row, slow.has(row))) / entriesOf(entries);
  await ours!.run(() => ({ do: 'close' }));
}

const shown = (value = Number.NaN): string =>
  Number.isNaN(value) ? '' : value < 10 ? value.toFixed(1) : whole(value);
const ratio = (value = Number.NaN, base = Number.NaN): number => value / base;
const gapOf = ({ bulk, few, peerBulk }: Costs): number =>
  Math.max(ratio(bulk, peerBulk) || 0, ratio(bulk, few));

installLibraries();
printVersions(['redis-server']);
await withSystems<WorkerCommand, void>(
  new URL('./calls/worker.js', import.meta.url),
  [{ contender: 'quorate' }, peer],
  async (systems) => {
    for (const { run } of systems)
      await run(() => ({ do: 'warm up', durationMs: Math.min(30 * durationMs, 3_000) }));
    for (const count of [few, many])
      for (const suite of suites.keys()) await measureSuite(systems, suite, count);
  },
);
const other = flags.against ?? 'Redis';
printRow([
  'CPU per call or entry, µs',
  'In bulk',
  other,
  'Ratio',
  'On 100 entries',
  'Growth',
  'Connected',
  'Alone',
  other,
  'Ratio',
]);
console.log(`|---|${'--:|'.repeat(9)}`);
for (const [row, { bulk, peerBulk, few, connected, alone, peerAlone }] of [...costs].sort(
  ([, a], [, b]) => gapOf(b) - gapOf(a),
))
  printRow([
    row,
    ...[
      bulk,
      peerBulk,
      ratio(bulk, peerBulk),
      few,
      ratio(bulk, few),
      connected,
      alone,
      peerAlone,
      ratio(alone, peerAlone),
    ].map((each) => shown(each)),
  ]);
for (const profile of profiles) console.log(`\n${profile}`);

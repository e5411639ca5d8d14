/**
 * The latency that a web service sees, on `quorate/store` and on Redis. Each request takes a rate limit
 * and reads a session. One in ten also saves the session, and one in ten pushes a job that a worker runs.
 *
 * `npm run bench -- service [--ms N] [--stored N] [--only REGEX] [--synced-only]`. `--ms` is the length of
 * each load, `--stored` first adds that many keys and as many waiting items, and `--only` matches the parts
 * `900`, `catch-up` (with `900`), `90`, `zones` and `failover`. `--synced-only` leaves out default Redis,
 * on which no ratio depends. It needs Linux and `redis-server`.
 *
 * Quorate runs as the guides recommend, with `cluster` and one schedule. `--fixed` measures fixed members
 * without a thread or a schedule instead. `--against DIR` measures another built checkout instead of this one.
 *
 * With `--runs N`, this checkout, the other one if given, and synced Redis take N turns at 900 requests/s.
 * Only their medians and ranges are printed.
 */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import type { WorkerCommand } from './service/worker.ts';
import { flags, only } from './store/flags.ts';
import { installLibraries } from './store/libraries.ts';
import {
  type Processes,
  profiles,
  type Run,
  type Subject,
  total,
  withProcesses,
} from './store/processes.ts';
import type { Reply } from './store/protocol.ts';

const durationMs = Number(flags.ms ?? 15_000);
const stored = Number(flags.stored);
const ourSetup = flags.fixed ? 'fixed' : 'quorate';
const build = flags.against && pathToFileURL(resolve(flags.against, 'dist/src/store.js')).href;
const peerNames = flags['synced-only'] ? (['synced'] as const) : (['synced', 'single'] as const);
const stealRow = 'steal time, % of a core';
const catchUpMsMax = 900_000;
const worker = new URL('./service/worker.js', import.meta.url);

const traffic =
  (perSecond: number, durationMs: number, instances = 3) =>
  (): WorkerCommand => ({
    kind: 'traffic',
    perSecond: perSecond / instances,
    durationMs,
  });

function warmedUp<Result>(
  subject: Subject,
  use: (run: Run<WorkerCommand>, processes: Processes) => Promise<Result>,
): Promise<Result> {
  return withProcesses(worker, subject, async (run: Run<WorkerCommand>, processes) => {
    await run((at) => ({ kind: 'fill', count: Math.floor((stored + at) / 3) }));
    await run(traffic(1_800, 6_000));
    return use(run, processes);
  });
}

/** The CPU time that the hypervisor has withheld from this machine. It adds to every latency. */
function stolenMs(): number {
  return 10 * Number(readFileSync('/proc/stat', 'utf8').split(/ +/)[8]);
}

async function figuresOf({ serverCpuMs, residentMib }: Processes, load: () => Promise<Reply[]>) {
  const [startMs, beforeMs, stolenBeforeMs] = [performance.now(), serverCpuMs(), stolenMs()];
  const replies = await load();
  const elapsedMs = performance.now() - startMs;
  const cpuMs = total(replies, 'cpuMs') + serverCpuMs() - beforeMs;
  const sorted = replies.flatMap(({ latenciesMs = [] }) => latenciesMs).sort((a, b) => a - b);
  return {
    'longest event-loop block, ms': Math.max(...replies.map(({ blockMs = 0 }) => blockMs)),
    'p99, ms': sorted[Math.floor(sorted.length * 0.99)]!,
    'median, ms': sorted[sorted.length >> 1]!,
    'CPU, % of a core': (100 * cpuMs) / elapsedMs,
    'memory of all, MiB': residentMib(),
    [stealRow]: (100 * (stolenMs() - stolenBeforeMs)) / elapsedMs,
  };
}

type Figures = Awaited<ReturnType<typeof figuresOf>>;

function measure(subject: Subject, perSecond: number): Promise<Figures> {
  return warmedUp(subject, (run, processes) =>
    figuresOf(processes, () => run(traffic(perSecond, durationMs), `${perSecond} requests/s`)),
  );
}

/**
 * Pauses a follower while the data is stored, and resumes it when the measurement starts. The other
 * two instances serve all requests, and only they are measured. If the follower is not healthy at the
 * end of the load, the load continues until it is.
 */
function measureCatchUp(perSecond: number): Promise<{ figures: Figures; tookMs: number }> {
  return withProcesses(
    worker,
    { contender: ourSetup, build },
    async (run: Run<WorkerCommand>, all) => {
      const leads = await run(() => ({ kind: 'leads' }));
      const follower = all.detach(leads.findIndex(({ count }) => !count));
      follower.kill('SIGSTOP');
      await run((at) => ({ kind: 'fill', count: Math.floor((stored + at) / 2) }));
      await run(traffic(1_800, 6_000, 2));
      follower.kill('SIGCONT');
      const endsMs = performance.now() + catchUpMsMax;
      let tookMs = 0;
      follower.once('message', ({ elapsedMs }: Reply) => {
        tookMs = elapsedMs;
      });
      follower.send({ order: { kind: 'caught-up' } });
      const figures = await figuresOf(all, async () => {
        const replies = await run(traffic(perSecond, durationMs, 2), 'catching up');
        while (tookMs === 0) {
          if (!follower.connected || performance.now() > endsMs)
            throw new Error(`the follower exited, or did not catch up within ${catchUpMsMax} ms`);
          replies.push(...(await run(traffic(perSecond, 5_000, 2))));
        }
        return replies;
      });
      return { figures, tookMs };
    },
  );
}

function printRows(load: string, ours: Figures, peers: readonly Figures[]): void {
  for (const row of Object.keys(ours) as (keyof Figures)[]) {
    const cells = [ours, peers[0], peers[1]].map((each) => each?.[row].toFixed(1) ?? '');
    const ratio = row === stealRow ? '' : (ours[row] / peers[0]![row]).toFixed(2);
    console.log(`| ${load}: ${[row, ...cells, ratio].join(' | ')} |`);
  }
}

/** Kills or pauses the leader, and returns the highest request latency on the other instances. */
function failoverMs(signal: 'SIGKILL' | 'SIGSTOP'): Promise<number> {
  return warmedUp({ contender: ourSetup, build }, async (run, { detach }) => {
    const leader = detach((await run(() => ({ kind: 'leads' }))).findIndex(({ count }) => count));
    const [replies] = await Promise.all([
      run(traffic(300, 5_000)),
      sleep(1_000).then(() => leader.kill(signal)),
    ]);
    return Math.max(...replies.flatMap(({ latenciesMs = [] }) => latenciesMs));
  });
}

async function printParts(): Promise<void> {
  console.log('| | Quorate | Synced Redis | Default Redis | × synced |\n|---|--:|--:|--:|--:|');
  const loads = [
    { part: '900', perSecond: 900, hasZones: false },
    { part: '90', perSecond: 90, hasZones: false },
    { part: 'zones', perSecond: 300, hasZones: true },
  ];
  for (const { part, perSecond, hasZones } of loads.filter(({ part }) => only.test(part))) {
    const figures: Figures[] = [];
    for (const contender of [ourSetup, ...peerNames] as const)
      figures.push(await measure({ contender, build, hasZones }, perSecond));
    const [ours, ...peers] = figures;
    printRows(`${perSecond} requests/s${hasZones ? ', 1 ms added each way' : ''}`, ours!, peers);
    if (part === '900' && only.test('catch-up')) {
      const { figures, tookMs } = await measureCatchUp(perSecond);
      printRows(
        `900 requests/s, a follower catching up for ${(tookMs / 1000).toFixed(0)} s`,
        figures,
        peers,
      );
    }
  }
  if (only.test('failover')) {
    const [killed, paused] = [await failoverMs('SIGKILL'), await failoverMs('SIGSTOP')];
    const text = `${killed.toFixed(0)} ms after kill -9 of the leader, ${paused.toFixed(0)} ms after a pause`;
    console.log(`\nLongest request: ${text} (${(killed / paused).toFixed(2)} ×)`);
  }
}

async function printRuns(count: number): Promise<void> {
  if (!Number.isInteger(count) || count < 1)
    throw new Error(`--runs must be a positive integer, not "${flags.runs}"`);
  const column = (name: string, subject: Subject) => ({ name, subject, runs: [] as Figures[] });
  const columns = [
    column('Quorate', { contender: ourSetup }),
    ...(flags.against ? [column(flags.against, { contender: ourSetup, build })] : []),
    column('Synced Redis', { contender: 'synced' }),
  ];
  for (let round = 0; round < count; round++) {
    // Reverse every other round, so that a drift of the machine favours none.
    for (const { subject, runs } of round % 2 === 0 ? columns : columns.toReversed())
      runs.push(await measure(subject, 900));
  }
  const names = columns.map(({ name }) => name);
  const heads = [...names, ...names.slice(1).map((name) => `× ${name}`)];
  console.log(`| | ${heads.join(' | ')} |\n|---|${'--:|'.repeat(heads.length)}`);
  for (const row of Object.keys(columns[0]!.runs[0]!) as (keyof Figures)[]) {
    const sorted = columns.map(({ runs }) => runs.map((run) => run[row]).sort((a, b) => a - b));
    const medians = sorted.map((values) => values[count >> 1]!);
    const cells = sorted.map(
      (values, at) =>
        `${medians[at]!.toFixed(1)} (${values[0]!.toFixed(1)}–${values.at(-1)!.toFixed(1)})`,
    );
    const ratios = medians
      .slice(1)
      .map((theirs) => (row === stealRow ? '' : (medians[0]! / theirs).toFixed(2)));
    console.log(`| ${[row, ...cells, ...ratios].join(' | ')} |`);
  }
}

installLibraries();
if (flags.runs === undefined) await printParts();
else await printRuns(Number(flags.runs));
for (const profile of profiles) console.log(`\n${profile}`);

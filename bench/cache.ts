/**
 * `store.sharedCache()` on three replicas against one Redis with default settings. Each of three processes
 * reads the keys that the next one wrote. It then measures jobs with and without 3,000 sets a second.
 *
 * `npm run bench -- cache [--only REGEX] [--ms N] [--rounds N] [--profile]`. `--only` matches rows such as
 * `100 KB get` and `jobs`. Needs `redis-server`.
 */
import type { WorkerCommand, Workload } from './cache/worker.ts';
import { flags, only } from './store/flags.ts';
import { installLibraries } from './store/libraries.ts';
import { profiles } from './store/processes.ts';
import {
  inTurns,
  measureRound,
  median,
  medianOf,
  printRow,
  type System,
  whole,
  withSystems,
} from './store/rounds.ts';
import { printVersions } from './store/servers.ts';

type Systems = readonly System<WorkerCommand>[];

/** `target` is the least rate of gets, as a multiple of Redis's. */
const sizes: (Workload & { label: string; target: number })[] = [
  { label: '256 bytes', bytes: 256, keys: 1_000, lanes: 32, target: 0.4 },
  { label: '100 KB', bytes: 100_000, keys: 100, lanes: 8, target: 2 },
];
/** Shorter than in other benchmarks, so that a run takes under two minutes. A p99 needs longer rounds. */
const callRoundMs = Number(flags.ms ?? 600);
const jobRoundMs = Number(flags.ms ?? 3_000);
const setsPerSecond = 3_000;
const slowdownMax = 2;

async function printCalls(systems: Systems): Promise<void> {
  console.log('| Call | Shared cache | Redis | Shared cache ÷ Redis |\n|---|--:|--:|--:|');
  for (const { label, target, ...workload } of sizes)
    for (const call of ['get', 'set'] as const) {
      const row = `${label} ${call}`;
      if (!only.test(row)) continue;
      const order = { ...workload, do: call, durationMs: callRoundMs };
      const firstGets: string[] = [];
      for (const system of systems) {
        if (call === 'get') {
          await system.run(() => ({ ...order, do: 'fill' }));
          const { medianMs } = await measureRound(system, { ...order, do: 'first get' });
          firstGets.push(`${medianMs.toFixed(2)} ms`);
        }
        await system.run(() => order);
      }
      const [own, redis] = await inTurns(systems, (system, round) =>
        measureRound(system, order, round === 0 ? row : undefined),
      );
      const ratio = median(own!.map((each, at) => each.perSecond / redis![at]!.perSecond));
      const rates = [own!, redis!].map((each) => whole(medianOf(each, 'perSecond')));
      const verdict = call === 'get' && ratio < target ? `, below ${target}` : '';
      printRow([`${row}s a second`, ...rates, ratio.toFixed(2) + verdict]);
      if (call === 'get') printRow([`${label}, median first get`, ...firstGets, '']);
    }
}

async function printJobs([own]: Systems): Promise<void> {
  const measure = async (rate: number) => ({
    result: await measureRound(own!, {
      do: 'jobs',
      setsPerSecond: rate / 3,
      durationMs: jobRoundMs,
    }),
    start: await measureRound(own!, { do: 'job starts' }),
  });
  await measure(setsPerSecond);
  const both = await inTurns([0, setsPerSecond], measure);
  console.log(`\n| A job | Alone | Beside ${whole(setsPerSecond)} sets a second | Ratio |`);
  console.log('|---|--:|--:|--:|');
  for (const end of ['start', 'result'] as const)
    for (const figure of ['medianMs', 'p99Ms'] as const) {
      const times = both.map((rounds) => median(rounds.map((round) => round[end][figure])));
      const ratio = times[1]! / times[0]!;
      const isJudged = end === 'result' && figure === 'p99Ms';
      const verdict = isJudged && ratio > slowdownMax ? `, above ${slowdownMax}` : '';
      printRow([
        `push to ${end}, ${figure.slice(0, -2)}`,
        ...times.map((ms) => `${ms.toFixed(1)} ms`),
        ratio.toFixed(2) + verdict,
      ]);
    }
}

installLibraries();
printVersions(['redis-server']);
await withSystems<WorkerCommand, void>(
  new URL('./cache/worker.js', import.meta.url),
  [{ contender: 'quorate' }, { contender: 'single' }],
  async (systems) => {
    for (const { run } of systems) await run(() => ({ do: 'open' }));
    await printCalls(systems);
    if (only.test('jobs')) await printJobs(systems);
  },
);
for (const profile of profiles) console.log(`\n${profile}`);

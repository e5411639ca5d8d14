/**
 * `store.sharedCache()` on three replicas against one Redis with default settings. Each of three processes
 * reads the keys that the next one wrote. It then measures jobs with and without 3,000 sets a second, and a write's
 * delay after the holder of a read lease dies. It fails if a rate with leases misses its target.
 *
 * `npm run bench -- cache [--only REGEX] [--ms N] [--rounds N] [--profile]`. `--only` matches rows such as
 * `get, 100 KB`, `jobs` and `holder`. Needs `redis-server`.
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

interface Row extends Workload {
  readonly label: string;
  readonly call: 'get' | 'set';
  readonly isKeyv?: true;
  /** The least rates, as multiples of Redis's. */
  readonly targets?: { readonly leased?: number; readonly plain?: number };
}

const small = { bytes: 256, keys: 1_000, lanes: 32 };
const large = { bytes: 100_000, keys: 100, lanes: 8 };
const rows: Row[] = [
  { label: 'get, 256 bytes', call: 'get', ...small, targets: { leased: 10, plain: 0.4 } },
  { label: 'get through Keyv', call: 'get', ...small, isKeyv: true },
  { label: 'one get after another', call: 'get', ...small, lanes: 1, targets: { leased: 20 } },
  {
    label: 'with 0.5% sets on 10,000 keys',
    call: 'get',
    ...small,
    keys: 3_334,
    setShare: 0.005,
    targets: { leased: 1 },
  },
  { label: 'get, 100 KB', call: 'get', ...large, targets: { plain: 2 } },
  { label: 'set, 256 bytes', call: 'set', ...small },
  { label: 'set, 100 KB', call: 'set', ...large },
];
/** Shorter than in other benchmarks, so that a run takes under two minutes. A p99 needs longer rounds. */
const callRoundMs = Number(flags.ms ?? 500);
const jobRoundMs = Number(flags.ms ?? 2_000);
const setsPerSecond = 3_000;
const slowdownMax = 2;
/** The least rate of hits under a lease, as a multiple of that of Keyv on Redis. */
const keyvTarget = 3;

/** Only the targets of leases fail the run: the others vary too much in short rounds. */
function judged(ratio: number, target = 0, isBinding = true): string {
  if (ratio >= target) return ratio.toFixed(2);
  if (isBinding) process.exitCode = 1;
  return `${ratio.toFixed(2)}, below ${target}`;
}

async function printCalls([own, redis]: Systems): Promise<void> {
  const notes: string[] = [];
  let leasedRate: number | undefined;
  console.log(
    '| Calls a second | With leases | Without | Redis | With ÷ Redis | Without ÷ Redis | CPU a call, µs |',
  );
  console.log('|---|--:|--:|--:|--:|--:|--:|');
  for (const { label, call, isKeyv, targets = {}, ...workload } of rows) {
    if (!only.test(label)) continue;
    const [leased, plain] = isKeyv
      ? (['leased keyv', 'keyv'] as const)
      : (['leased', 'plain'] as const);
    const columns = (
      [
        [own!, leased],
        [own!, plain],
        [redis!, plain],
      ] as const
    ).map(([system, via]) => ({
      system,
      order: { ...workload, via, do: call, durationMs: callRoundMs },
    }));
    for (const { system, order } of columns) {
      if (call === 'get') {
        await system.run(() => ({ ...order, do: 'fill' }));
        // Only a first get that is reported must be a lone call, which takes seconds for all keys.
        const isReported = order === columns[1]!.order && label.startsWith('get,');
        const lanes = isReported ? 1 : small.lanes;
        const { medianMs } = await measureRound(system, { ...order, do: 'first get', lanes });
        if (isReported)
          notes.push(`Median of a replica's first ${label}: ${medianMs.toFixed(1)} ms`);
      }
      await system.run(() => order);
    }
    const results = await inTurns(columns, ({ system, order }, round) =>
      measureRound(system, order, round === 0 ? `${label}, ${order.via}` : undefined),
    );
    const ratioOf = (column: number): number =>
      median(results[column]!.map((each, at) => each.perSecond / results[2]![at]!.perSecond));
    if (label === rows[0]!.label) leasedRate = medianOf(results[0]!, 'perSecond');
    if (isKeyv && leasedRate !== undefined) {
      const ratio = leasedRate / medianOf(results[2]!, 'perSecond');
      notes.push(`Hits with leases ÷ Keyv on Redis: ${judged(ratio, keyvTarget)}`);
    }
    printRow([
      label,
      ...results.map((each) => whole(medianOf(each, 'perSecond'))),
      judged(ratioOf(0), targets.leased),
      judged(ratioOf(1), targets.plain, false),
      results.map((each) => medianOf(each, 'cpuUsEach').toFixed(1)).join(' / '),
    ]);
  }
  console.log(`\n${notes.join('\n')}`);
}

/** It kills a replica, so it runs last. */
async function printDelay([own]: Systems): Promise<void> {
  const lone = async () => (await measureRound(own!, { do: 'lone sets' })).medianMs.toFixed(1);
  const aloneMs = await lone();
  const leads = await own!.run(() => ({ do: 'keep reading' }));
  console.log(`\nMedian of a lone set: ${aloneMs} ms, and ${await lone()} ms beside three holders`);
  own!.detach(leads.findIndex(({ count }) => count === 0)).kill('SIGKILL');
  const replies = await own!.run(() => ({ do: 'lone sets' }));
  const longestMs = Math.max(...replies.flatMap(({ latenciesMs = [] }) => latenciesMs));
  console.log(`Longest set after a holder is killed: ${whole(longestMs)} ms`);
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
    if (only.test('holder')) await printDelay(systems);
  },
);
for (const profile of profiles) console.log(`\n${profile}`);

/**
 * What a streamed token costs: a job's output on three replicas, against `XADD` and `XREAD` on one Redis with
 * default settings. One process writes 40 tokens a second to each stream, and another reads them.
 * The CPU time is that of all processes, and includes starting and completing the jobs.
 *
 * `npm run bench -- output [--only REGEX] [--ms N] [--rounds N] [--profile]`. Needs `redis-server`. Fails if it
 * misses a target.
 */
import type { WorkerCommand } from './output/worker.ts';
import { flags, only } from './store/flags.ts';
import { installLibraries } from './store/libraries.ts';
import { profiles } from './store/processes.ts';
import { inTurns, measureRound, medianOf, printRow, withSystems } from './store/rounds.ts';
import { printVersions } from './store/servers.ts';

/** The first has the target against Redis, and the others must cost no more than it. */
const loads = [
  { label: '30 streams', streams: 30, readers: 1 },
  { label: '300 streams', streams: 300, readers: 1 },
  { label: '1,000 readers of one stream', streams: 1, readers: 1_000 },
];
const roundMs = Number(flags.ms ?? 6_000);
/** With a dozen log entries a second, V8 takes long to compile the code that handles them. */
const warmUpRounds = 4;
const targets = { shareOfRedis: 0.5, p99Ms: 100 };

function judged(text: string, value: number, max = Number.POSITIVE_INFINITY): string {
  if (value <= max) return text;
  process.exitCode = 1;
  return `${text}, above ${Number(max.toPrecision(3))}`;
}

installLibraries();
printVersions(['redis-server']);
await withSystems<WorkerCommand, void>(
  new URL('./output/worker.js', import.meta.url),
  [{ contender: 'quorate' }, { contender: 'single' }],
  async (systems) => {
    for (const { run } of systems) await run(() => ({ do: 'open' }));
    printRow([
      'Load',
      'CPU per delivered token',
      'Redis',
      'Ratio',
      'Median delay',
      'p99',
      "Redis's p99",
    ]);
    console.log('|---|--:|--:|--:|--:|--:|--:|');
    let firstUs: number | undefined;
    for (const { label, ...load } of loads.filter(({ label }) => only.test(label))) {
      const measure = async (
        system: (typeof systems)[number],
        durationMs: number,
        profiled?: string,
      ) => {
        const order = { ...load, durationMs, name: crypto.randomUUID() };
        await system.run(() => ({ ...order, do: 'connect' }));
        return measureRound(system, { ...order, do: 'stream' }, profiled);
      };
      for (const system of systems) await measure(system, warmUpRounds * roundMs);
      const [own, redis] = await inTurns(systems, (system, round) =>
        measure(system, roundMs, round === 0 ? label : undefined),
      );
      const [ownUs, redisUs] = [medianOf(own!, 'cpuUsEach'), medianOf(redis!, 'cpuUsEach')];
      const isFirst = label === loads[0]!.label;
      const [ratio, p99Ms] = [ownUs / redisUs, medianOf(own!, 'p99Ms')];
      printRow([
        label,
        judged(`${ownUs.toFixed(0)} µs`, ownUs, firstUs),
        `${redisUs.toFixed(0)} µs`,
        judged(ratio.toFixed(2), ratio, isFirst ? targets.shareOfRedis : undefined),
        `${medianOf(own!, 'medianMs').toFixed(0)} ms`,
        judged(`${p99Ms.toFixed(0)} ms`, p99Ms, isFirst ? targets.p99Ms : undefined),
        `${medianOf(redis!, 'p99Ms').toFixed(0)} ms`,
      ]);
      if (isFirst) firstUs = ownUs;
    }
  },
);
for (const profile of profiles) console.log(`\n${profile}`);

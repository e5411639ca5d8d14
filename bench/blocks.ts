/**
 * The longest block of an event loop while three replicas write at full rate, in the thread's own CPU
 * time. Each round starts new replicas, and reports V8's warm-up apart from the writes after it.
 *
 * `npm run bench -- blocks [--only REGEX] [--rounds N] [--scale FRACTION] [--against DIR]`.
 * `DIR` is another built checkout. Linux only.
 */
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { WorkerCommand, Workload } from './blocks/worker.ts';
import { flags, only, scale } from './store/flags.ts';
import { rateOf, withProcesses } from './store/processes.ts';
import type { Reply } from './store/protocol.ts';
import { inTurns, median, printRow, rounds, whole } from './store/rounds.ts';

interface Round {
  readonly coldMs: number;
  readonly warmMs: number;
  readonly applicationMs: number;
  /** A faster build makes larger segments and flushes, so compare the blocks with this in mind. */
  readonly perSecond: number;
}

const worker = new URL('./blocks/worker.js', import.meta.url);
const workloads: Workload[] = [
  'put with a TTL',
  'put with 5 s of history',
  'machine command',
  'cache set',
  'cache miss',
  'job',
];
const coldWrites = 100_000 * scale;
const warmWrites = 200_000 * scale;

const builds: { readonly name: string; readonly build?: string }[] = [{ name: 'this one' }];
if (flags.against !== undefined) {
  const build = pathToFileURL(resolve(flags.against, 'dist/src/store.js')).href;
  builds.push({ name: flags.against, build });
}

function longest(replies: readonly Reply[], field: 'blockMs' | 'workerBlockMs'): number {
  return Math.max(...replies.map((reply) => reply[field]!));
}

function measure(workload: Workload, build: string | undefined): Promise<Round> {
  const subject = { contender: 'quorate', build } as const;
  return withProcesses<WorkerCommand, Round>(worker, subject, async (run) => {
    await run(() => ({ do: 'open', workload }));
    const cold = await run(() => ({ do: 'write', count: coldWrites / 3 }));
    const warm = await run(() => ({ do: 'write', count: warmWrites / 3 }));
    return {
      coldMs: longest(cold, 'workerBlockMs'),
      warmMs: longest(warm, 'workerBlockMs'),
      applicationMs: longest([...cold, ...warm], 'blockMs'),
      perSecond: rateOf(warm),
    };
  });
}

function summary(blocksMs: readonly number[]): string {
  const figures = [median(blocksMs), Math.min(...blocksMs), Math.max(...blocksMs)];
  const [middle, least, most] = figures.map((ms) => ms.toFixed(1));
  return `${middle} (${least}–${most})`;
}

console.log(`The longest block on any replica, in ms: the median and range of ${rounds} rounds.\n`);
const phases = [`Worker, first ${whole(coldWrites)} writes`, `next ${whole(warmWrites)}`];
printRow(['', 'Build', ...phases, 'Application', 'Warm writes per second']);
console.log('|---|---|--:|--:|--:|--:|');
for (const workload of workloads.filter((name) => only.test(name))) {
  const results = await inTurns(builds, ({ build }) => measure(workload, build));
  for (const [at, { name }] of builds.entries()) {
    const all = (figure: keyof Round): number[] => results[at]!.map((round) => round[figure]);
    const blocks = [all('coldMs'), all('warmMs'), all('applicationMs')].map(summary);
    printRow([workload, name, ...blocks, whole(median(all('perSecond')))]);
  }
}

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
import { withProcesses } from './store/processes.ts';
import type { Reply } from './store/protocol.ts';
import { inTurns, median, printRow, rounds, whole } from './store/rounds.ts';

const worker = new URL('./blocks/worker.js', import.meta.url);
const workloads: Workload[] = ['put with a TTL', 'put with 5 s of history', 'machine command'];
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

/** Returns the figures of one round, in the order of the columns. */
function measure(workload: Workload, build: string | undefined): Promise<number[]> {
  const subject = { contender: 'quorate', build } as const;
  return withProcesses<WorkerCommand, number[]>(worker, subject, async (run) => {
    await run(() => ({ do: 'open', workload }));
    const cold = await run(() => ({ do: 'write', count: coldWrites / 3 }));
    const warm = await run(() => ({ do: 'write', count: warmWrites / 3 }));
    return [
      longest(cold, 'workerBlockMs'),
      longest(warm, 'workerBlockMs'),
      longest([...cold, ...warm], 'blockMs'),
    ];
  });
}

function summary(blocksMs: readonly number[]): string {
  const figures = [median(blocksMs), Math.min(...blocksMs), Math.max(...blocksMs)];
  const [middle, least, most] = figures.map((ms) => ms.toFixed(1));
  return `${middle} (${least}–${most})`;
}

console.log(`The longest block on any replica, in ms: the median and range of ${rounds} rounds.\n`);
const phases = [`Worker, first ${whole(coldWrites)} writes`, `next ${whole(warmWrites)}`];
printRow(['', 'Build', ...phases, 'Application']);
console.log('|---|---|--:|--:|--:|');
for (const workload of workloads.filter((name) => only.test(name))) {
  const results = await inTurns(builds, ({ build }) => measure(workload, build));
  for (const [at, { name }] of builds.entries()) {
    const cells = [0, 1, 2].map((column) => summary(results[at]!.map((round) => round[column]!)));
    printRow([workload, name, ...cells]);
  }
}

/**
 * Three Express instances with express-rate-limit and express-session: on Quorate's local calls, on its exact
 * ones, and on both Redis setups. A latency runs from a request's arrival to its response's end, and a
 * wrong response fails the run. It needs Linux and `redis-server`.
 *
 * `npm run bench -- service [--runs N] [--ms N] [--stored N] [--only REGEX] [--synced-only]`. `--ms` is the
 * length of each load, and `--stored` first adds that many keys and as many waiting items. `--only` matches
 * the parts `web` and `channels`, which are the default, and `zones`, `catch-up` and `failover`.
 *
 * Quorate runs as the guides recommend, with `cluster` and one schedule. `--fixed` measures fixed members
 * without a thread or a schedule instead. `--against DIR` adds the exact calls of another built checkout.
 */
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { Browsers, type Load } from './service/browsers.ts';
import type { Publishing } from './service/channel-worker.ts';
import { compare, type Figures, figuresOf } from './service/figures.ts';
import type { WorkerCommand } from './service/worker.ts';
import { flags } from './store/flags.ts';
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

type Column = Subject & { readonly name: string; readonly isLocal?: boolean };

const runs = Number(flags.runs ?? 5);
if (!Number.isInteger(runs) || runs < 1)
  throw new Error(`--runs must be a positive integer, not "${flags.runs}"`);
const parts = new RegExp(flags.only || 'web|channels');
const usual: Load = { perSecond: 300, writes: 0.2, durationMs: Number(flags.ms ?? 8_000) };
const catchUpMsMax = 900_000;
const contender = flags.fixed ? 'fixed' : 'quorate';
const ours: Column[] = [
  { name: 'Local', contender, isLocal: true },
  { name: 'Exact', contender },
];
if (flags.against) {
  const build = pathToFileURL(resolve(flags.against, 'dist/src/store.js')).href;
  ours.push({ name: flags.against, contender, build });
}
const synced: Column = { name: 'Synced Redis', contender: 'synced' };
const single: Column = { name: 'Default Redis', contender: 'single' };
const columns = [...ours, synced, ...(flags['synced-only'] ? [] : [single])];

function serviceOf(run: Run<WorkerCommand>, processes: Processes, browsers: Browsers) {
  return {
    processes,
    async prepare(): Promise<void> {
      const { length } = browsers.ports;
      await run((at) => ({
        kind: 'fill',
        count: Math.floor((Number(flags.stored) + at) / length),
      }));
      await browsers.warmUp();
      await browsers.send({ ...usual, durationMs: 1_000 });
    },
    async traffic(load: Load, row?: string): Promise<Reply[]> {
      const recorded = run(() => ({ kind: 'record', durationMs: load.durationMs }), row);
      return (await Promise.all([recorded, browsers.send(load)]))[0];
    },
    /** Takes an instance out of the balancer and the measurement. */
    async detach(role: 'leader' | 'follower') {
      const leads = await run(() => ({ kind: 'leads' }));
      const at = leads.findIndex(({ count }) => count === Number(role === 'leader'));
      browsers.ports.splice(at, 1);
      return processes.detach(at);
    },
  };
}

type Service = ReturnType<typeof serviceOf>;

const onService = (use: (service: Service, name: string) => Promise<Figures>) => (column: Column) =>
  withProcesses(
    new URL('./service/worker.js', import.meta.url),
    column,
    async (run: Run<WorkerCommand>, processes) => {
      const ports = await run(() => ({ kind: 'listen', isLocal: column.isLocal === true }));
      const browsers = new Browsers(ports.map(({ count }) => count));
      return use(serviceOf(run, processes, browsers), column.name).finally(() =>
        browsers.agent.destroy(),
      );
    },
  );

async function web({ prepare, traffic, processes }: Service, name: string): Promise<Figures> {
  await prepare();
  const measure = (percent: number) =>
    figuresOf(`${percent}% writes`, processes, () =>
      traffic({ ...usual, writes: percent / 100 }, `${name}, ${percent}% writes`),
    );
  return { ...(await measure(20)), ...(await measure(2)) };
}

/** Pauses a follower while the data is stored, and measures the other two until it is healthy again. */
async function catchUp({ prepare, traffic, detach, processes }: Service): Promise<Figures> {
  const follower = await detach('follower');
  follower.kill('SIGSTOP');
  await prepare();
  follower.kill('SIGCONT');
  const endsMs = performance.now() + catchUpMsMax;
  let tookMs = 0;
  follower.once('message', ({ elapsedMs }: Reply) => {
    tookMs = elapsedMs;
  });
  follower.send({ order: { kind: 'caught-up' } });
  const figures = await figuresOf('a follower catches up', processes, async () => {
    const replies = await traffic(usual, 'catching up');
    while (tookMs === 0) {
      if (!follower.connected || performance.now() > endsMs)
        throw new Error(`the follower exited, or did not catch up within ${catchUpMsMax} ms`);
      replies.push(...(await traffic(usual)));
    }
    return replies;
  });
  return { ...figures, 'time to catch up, s': tookMs / 1000 };
}

async function failover(
  { prepare, traffic, detach }: Service,
  signal: NodeJS.Signals,
): Promise<Figures> {
  await prepare();
  const leader = await detach('leader');
  const [replies] = await Promise.all([
    traffic({ ...usual, durationMs: 5_000 }),
    sleep(1_000).then(() => leader.kill(signal)),
  ]);
  const longestMs = Math.max(...replies.flatMap(({ latenciesMs = [] }) => latenciesMs));
  return { [`longest request after ${signal} of the leader, ms`]: longestMs };
}

function channels(column: Column): Promise<Figures> {
  const worker = new URL('./service/channel-worker.js', import.meta.url);
  return withProcesses(worker, column, async (run: Run<Publishing>, processes) => {
    const durationMs = usual.durationMs / 2;
    const measure = (rate: number) =>
      figuresOf(`${rate} messages/s`, processes, async () => {
        const replies = await run(
          () => ({ perSecond: rate / 3, durationMs }),
          `${rate} messages/s`,
        );
        const sent = total(replies, 'count');
        if (replies.every(({ latenciesMs }) => latenciesMs?.length === sent)) return replies;
        throw new Error(`${column.name} lost some of ${sent} messages`);
      });
    await run(() => ({ perSecond: 5_000 / 3, durationMs }));
    return { ...(await measure(5_000)), ...(await measure(100)) };
  });
}

function printGoal(
  kind: 'target' | 'aim',
  row: string,
  peer: string,
  ratio: number,
  limit: number,
) {
  if (Number.isNaN(ratio)) return;
  console.log(
    `${kind} ${ratio <= limit ? 'met' : 'MISSED'}: ${row} is ${ratio.toFixed(2)} × ${peer}, at most ${limit}`,
  );
}

installLibraries();
if (parts.test('web')) {
  const ratio = await compare(columns, runs, onService(web));
  for (const load of ['2% writes', '20% writes']) {
    const median = `${load}: median, ms`;
    printGoal('target', median, single.name, ratio(median, single.name), 0.7);
    for (const row of [`${load}: p99, ms`, `${load}: CPU, % of a core`])
      printGoal(
        load === '2% writes' ? 'target' : 'aim',
        row,
        synced.name,
        ratio(row, synced.name),
        1,
      );
  }
}
if (parts.test('channels')) {
  const ratio = await compare<Column>([{ name: 'Channel', contender }, single], runs, channels);
  for (const row of [100, 5_000].map((rate) => `${rate} messages/s: CPU, % of a core`))
    printGoal('aim', row, single.name, ratio(row, single.name), 2);
}
if (parts.test('zones')) {
  console.log('\nWith 1 ms added each way between the instances:');
  await compare(
    columns.map((column) => ({ ...column, hasZones: true })),
    runs,
    onService(web),
  );
}
if (parts.test('catch-up')) await compare(ours, runs, onService(catchUp));
if (parts.test('failover'))
  for (const signal of ['SIGKILL', 'SIGSTOP'] as const)
    await compare(
      ours,
      runs,
      onService((service) => failover(service, signal)),
    );
for (const profile of profiles) console.log(`\n${profile}`);

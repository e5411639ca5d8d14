/**
 * The benchmark of queue, workflow and broadcast scenarios. Each result is compared with its own
 * baseline, measured in the same run.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { releasedCheckout } from '../../test/compat/released.ts';
import { durationMs, only, scale } from './flags.ts';
import { type Run, rateOf, type Subject, total, withProcesses } from './processes.ts';
import type { ItemKind, WorkerCommand } from './scenario-worker.ts';

const quorate: Subject = { contender: 'quorate' };
const rounds = 5;
const backlogTargets: Record<string, string> = {
  'CPU µs per item': '≤ 1.5',
  'heap MiB per member': '< 256 MiB',
};
const formatted = (value: number): string =>
  value.toLocaleString('en', { maximumFractionDigits: value < 100 ? 1 : 0 });
const scaled = (count: number): number => Math.ceil(count * scale);
const fill = (run: Run<WorkerCommand>, count: number, kind: ItemKind = 'plain') =>
  run((at) => ['fill', Math.floor((count + at) / 3), kind]);

function on<Result>(
  subject: Subject,
  use: (run: Run<WorkerCommand>) => Promise<Result>,
): Promise<Result> {
  return withProcesses(new URL('./scenario-worker.js', import.meta.url), subject, use);
}

/** The median result of each subject. They take turns, so that a slow minute affects them alike. */
async function inTurns(
  subjects: readonly Subject[],
  use: (run: Run<WorkerCommand>) => Promise<number>,
): Promise<number[]> {
  const results = subjects.map((): number[] => []);
  for (let round = 0; round < rounds; round++)
    for (const [at, subject] of subjects.entries()) results[at]!.push(await on(subject, use));
  return results.map((each) => each.sort((a, b) => a - b)[rounds >> 1]!);
}

async function releasedBuild(commit: '350120c' | 'e5ad7aa'): Promise<string> {
  const context = { skip: (missing: boolean, reason?: string) => assert(!missing, reason) };
  return pathToFileURL(join(await releasedCheckout(context, commit), 'dist/src/store.js')).href;
}

/** Warms up, then measures. */
async function measure(
  run: Run<WorkerCommand>,
  row: string,
  commandFor: (durationMs: number) => WorkerCommand,
) {
  await run(() => commandFor(durationMs));
  return run(() => commandFor(durationMs), row);
}

/** Warms up, replaces the items that the warm-up consumed, then measures items per second. */
async function drainRate(
  run: Run<WorkerCommand>,
  row: string,
  kind: ItemKind = 'plain',
): Promise<number> {
  await fill(run, total(await run(() => ['drain', durationMs / 2, false]), 'count'), kind);
  return rateOf(await run(() => ['drain', durationMs, false], row));
}

function print(row: string, value: number, baseline: string, base: number, target: string): void {
  console.log(
    `| ${[row, formatted(value), baseline, formatted(base), (value / base).toFixed(2), target].join(' | ')} |`,
  );
}

async function groups(): Promise<void> {
  const rates = (kind: ItemKind) =>
    on(quorate, async (run) => {
      const push = rateOf(await measure(run, `${kind} push`, (ms) => ['push', ms, kind]));
      await fill(run, scaled(50_000), kind);
      return {
        push,
        drain: await drainRate(run, `${kind} drain`, kind),
      };
    });
  const plain = await rates('plain');
  for (const [kind, options, target] of [
    ['named', 'an id', '≥ 0.8'],
    ['grouped', '10 priorities and 10,000 groups', '≥ 0.5'],
  ] as const) {
    const own = await rates(kind);
    for (const name of ['push', 'drain'] as const)
      print(`${name} with ${options}, items/s`, own[name], 'plain queue', plain[name], target);
  }
}

async function steps(): Promise<void> {
  const rate = async (run: Run<WorkerCommand>): Promise<number> => {
    // One at a time, because DBOS creates its schema at launch.
    for (const instance of [0, 1, 2]) await run(() => ['startSteps', instance]);
    return rateOf(await measure(run, 'steps', (ms) => ['steps', ms]));
  };
  // Release 0.3 has no `cluster`.
  const released = { contender: 'fixed', build: await releasedBuild('e5ad7aa') } as const;
  const [ours, before, dbos] = await inTurns([quorate, released, { contender: 'postgres' }], rate);
  const row = 'three-step runs/s, from start to result';
  print(row, ours!, 'DBOS on one Postgres', dbos!, '≥ 2');
  print(row, ours!, 'a queue with steps in release 0.3', before!, '≥ 1');
}

async function broadcasts(): Promise<void> {
  const rate = async (run: Run<WorkerCommand>): Promise<number> => {
    await run(() => ['startSocketIo']);
    return rateOf(await measure(run, 'broadcasts', (ms) => ['broadcasts', ms]));
  };
  print(
    'Socket.IO broadcasts/s',
    await on(quorate, rate),
    'Streams adapter on synced Redis',
    await on({ contender: 'synced' }, rate),
    '≥ 0.7',
  );
}

function sleeping(): Promise<void> {
  return on(quorate, async (run) => {
    const idleCpu = async (count: number): Promise<number> => {
      await fill(run, count);
      await run(() => ['untilSleeping', count]);
      await run(() => ['memory', 'heapUsed']);
      return rateOf(await measure(run, `${count} sleeping`, (ms) => ['idle', 4 * ms]), 'cpuMs');
    };
    await run(() => ['startSleepers']);
    const empty = await idleCpu(0);
    const count = scaled(100_000);
    print(
      `idle CPU ms/s of three members, ${formatted(count)} sleeping runs`,
      await idleCpu(count),
      'no runs',
      empty,
      '≈ 1',
    );
  });
}

function backlog(): Promise<void> {
  return on(quorate, async (run) => {
    const costs = async (count: number) => {
      const replies = await measure(run, `${count} waiting`, (ms) => ['drain', ms, true]);
      const megabytes = async (field: 'heapUsed' | 'rss') =>
        total(await run(() => ['memory', field]), 'count') / 3 / 2 ** 20;
      return Object.entries({
        'items/s': rateOf(replies),
        'CPU µs per item': (1000 * total(replies, 'cpuMs')) / total(replies, 'count'),
        'heap MiB per member': await megabytes('heapUsed'),
        'RSS MiB per member, with mapped files': await megabytes('rss'),
      });
    };
    const [few, many] = [scaled(10_000), scaled(1_000_000)];
    await fill(run, few);
    const base = await costs(few);
    await fill(run, many - few);
    for (const [at, [name, value]] of (await costs(many)).entries())
      print(
        `${formatted(many)} waiting, ${name}`,
        value,
        `${formatted(few)} waiting`,
        base[at]![1],
        backlogTargets[name] ?? '',
      );
  });
}

async function etcd(): Promise<void> {
  const build = await releasedBuild('350120c');
  const rate = async (run: Run<WorkerCommand>): Promise<number> => {
    await fill(run, scaled(10_000));
    return drainRate(run, 'drain on etcd');
  };
  print(
    'drain on one plain etcd, items/s',
    await on({ contender: 'etcd' }, rate),
    'build 350120c',
    await on({ contender: 'etcd', build }, rate),
    '≥ 10',
  );
}

export async function printScenarios(): Promise<void> {
  const chosen = [groups, steps, broadcasts, sleeping, backlog, etcd].filter(({ name }) =>
    only.test(name),
  );
  if (chosen.length > 0)
    console.log(
      '\n| Scenario | Quorate | Baseline | Its figure | Ratio | Target |\n|---|--:|---|--:|--:|--:|',
    );
  for (const scenario of chosen) await scenario();
}

/** 1,000 three-step orders on three processes, through kills and a rolling deploy that adds a step. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client.ts';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { silentLogger as logger } from '../../src/ports/logger.ts';
import { connectStore } from '../../src/store.ts';
import { freePorts } from '../processes/ports.ts';
import { Program } from '../processes/program.ts';
import { until } from '../processes/waiting.ts';
import { numbers } from './virtual/rig.ts';
import { all } from './virtual-cluster.ts';

const script = fileURLToPath(new URL('./order-worker.mjs', import.meta.url));
const limits = { concurrency: 90, groupConcurrency: 2, rateLimit: { points: 60, perMs: 300 } };
const oldSteps = ['reserve', 'charge', 'ship'];
const newSteps = ['reserve', 'screen', 'charge', 'ship'];
const groupOf = (id: number): string => `${Math.floor(id / 10)}`;
const slowMs = 240_000;

/** The most spans that are open at once. */
function peakOf(spans: readonly { from: number; to: number }[]): number {
  return Math.max(
    ...spans.map(
      (span) => spans.filter(({ from, to }) => from <= span.from && span.from < to).length,
    ),
  );
}

it('finishes every order within the limits, and reruns no recorded step', async () => {
  const directory = await temporaryDirectory();
  const traceFile = join(directory.path, 'trace');
  const peers = (await freePorts(3)).map((port, at) => ({
    name: `m${at}`,
    address: `127.0.0.1:${port}`,
  }));
  const start = (at: number, steps: readonly string[]): Program => {
    const { name } = peers[at]!;
    const member = { name, peers, dataDir: join(directory.path, name), sessionTtlMs: 4_000 };
    const options = { member, queue: { ...limits, attempts: 100 }, steps, traceFile };
    return new Program(name, script, [JSON.stringify(options)]);
  };
  const programs = numbers(3).map((at) => start(at, oldSteps));
  const client = connect({ endpoints: peers.map(({ address }) => address), logger });
  const store = connectStore({ client, logger, timeoutMs: slowMs });
  onTestFinished(async () => {
    await store.close();
    await Promise.all(programs.map((program) => program.end('SIGKILL')));
    await directory.remove();
  });
  await Promise.all(programs.map((program) => program.ready()));
  await until(
    'three voters',
    async () => (await store.members()).filter(({ voter }) => voter).length === 3,
  );

  // One push gives all orders the same cluster time, from which their other times are measured.
  const orders = store.queue('orders');
  await orders.pause();
  await orders.pushMany(
    numbers(1_000).map((id) => ({
      value: id,
      id: `${id}`,
      group: groupOf(id),
      priority: Math.floor(id / 200),
    })),
  );
  const trace = () => readFileSync(traceFile, 'utf8').split('\n').slice(0, -1);
  /** Stops an instance in the middle of work. The queue pauses while it restarts, to leave work for the next. */
  const replace = async (at: number, signal: NodeJS.Signals, steps: readonly string[]) => {
    const from = trace().length;
    await orders.resume();
    await until(
      'work on the instance',
      async () =>
        trace()
          .slice(from)
          .filter((line) => line.endsWith(`m${at}`)).length >= 150 ||
        (await orders.counts()).waiting === 0,
      slowMs,
    );
    programs[at]!.signal(signal);
    await orders.pause();
    await programs[at]!.ended();
    programs[at] = start(at, steps);
    await programs[at].ready();
  };
  const leader = (await store.members()).find((member) => member.leader)?.name ?? 'm0';
  await replace(Number(leader[1]), 'SIGKILL', oldSteps);
  for (const at of numbers(3)) await replace(at, at === 1 ? 'SIGKILL' : 'SIGTERM', newSteps);
  await orders.resume();
  await Promise.all(numbers(100).map((at) => orders.send(`${10 * at}`, 'approval')));
  await until('all orders', async () => (await orders.size()) === 0, slowMs);

  const recorded = new Set<string>();
  const reruns = trace().filter((line) => {
    const [event, step] = line.split(' ') as [string, string];
    if (event === 'recorded') recorded.add(step);
    return event === 'runs' && recorded.has(step);
  });
  expect(reruns).toEqual([]);
  const items = await all(orders.list('completed'));
  expect(items.length).toBe(1_000);
  const written = await all(store.entries({ prefix: 'steps/' }));
  expect(written.filter((entry) => entry.revision !== entry.createRevision)).toEqual([]);
  const keys = new Set(written.map(({ key }) => key));
  const wanted = numbers(1_000).flatMap((id) =>
    (id % 10 === 0 ? newSteps : oldSteps).map((step) => `steps/${id}/${step}`),
  );
  expect(wanted.filter((key) => !keys.has(key))).toEqual([]);
  const histories = items.map(({ steps }) => steps.map(({ name }) => name).join());
  expect(histories).toContain('reserve,charge,approval,screen,ship');

  // The store keeps the times of each order's last claim.
  const claims = items.map(({ group, pushedAt, startedAt, finishedAt }) => ({
    group,
    from: +startedAt! - +pushedAt!,
    to: +finishedAt! - +pushedAt!,
  }));
  const { points, perMs } = limits.rateLimit;
  expect(peakOf(claims)).toBeLessThanOrEqual(limits.concurrency);
  expect(peakOf(claims.map(({ from }) => ({ from, to: from + perMs })))).toBeLessThanOrEqual(
    points,
  );
  const peaks = numbers(100).map((at) => peakOf(claims.filter(({ group }) => group === `${at}`)));
  expect(Math.max(...peaks)).toBeLessThanOrEqual(limits.groupConcurrency);
});

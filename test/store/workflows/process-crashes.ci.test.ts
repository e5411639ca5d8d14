/**
 * 1,000 orders with failing steps, refunds and child runs on three processes, through kills and a draining
 * deploy that adds a step.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/client.ts';
import { temporaryDirectory } from '../../../src/platform/files/temporary-directory.ts';
import { silentLogger as logger } from '../../../src/ports/logger.ts';
import { connectStore } from '../../../src/store.ts';
import { freePorts } from '../../processes/ports.ts';
import { Program } from '../../processes/program.ts';
import { until } from '../../processes/waiting.ts';
import { numbers } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';

const script = fileURLToPath(new URL('../support/programs/order-worker.mjs', import.meta.url));
const limits = { concurrency: 90, groupConcurrency: 2, rateLimit: { points: 60, perMs: 300 } };
const groupOf = (id: number): string => `${Math.floor(id / 10)}`;
const slowMs = 240_000;

interface Line {
  readonly event: 'runs' | 'drains' | 'fails' | 'lost' | 'recorded';
  /** The id of the customer order, and the name of the step. */
  readonly step: string;
  /** Identifies one execution of the step. */
  readonly call: string;
  /** Identifies the process. */
  readonly life: number;
}

const isStart = ({ event }: Line): boolean => event === 'runs' || event === 'drains';

/** The most spans that are open at once. */
function peakOf(spans: readonly { from: number; to: number }[]): number {
  return Math.max(
    ...spans.map(
      (span) => spans.filter(({ from, to }) => from <= span.from && span.from < to).length,
    ),
  );
}

it('an order workflow ships or refunds every order, and reruns no recorded step, when its worker processes are killed or redeployed', async () => {
  const directory = await temporaryDirectory();
  const traceFile = join(directory.path, 'trace');
  const peers = (await freePorts(3)).map((port, at) => ({
    name: `m${at}`,
    address: `127.0.0.1:${port}`,
  }));
  const lives: number[] = [];
  let lastLife = 0;
  const start = (at: number, screens: boolean): Program => {
    const { name } = peers[at]!;
    const member = { name, peers, dataDir: join(directory.path, name), sessionTtlMs: 4_000 };
    lives[at] = ++lastLife;
    const options = { member, limits, screens, life: lastLife, traceFile };
    return new Program(name, script, [JSON.stringify(options)]);
  };
  const programs = numbers(3).map((at) => start(at, false));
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
  const orders = store.workflow('orders');
  await orders.pause();
  await orders.pushMany(
    numbers(1_000).map((id) => ({
      value: id,
      id: `${id}`,
      group: groupOf(id),
      priority: Math.floor(id / 200),
    })),
  );
  const lines = () => readFileSync(traceFile, 'utf8').split('\n').slice(0, -1);
  const drained: number[] = [];
  /** Stops an instance in the middle of work. The queue pauses while it restarts, to leave work for the next. */
  const replace = async (at: number, signal: 'SIGKILL' | 'SIGTERM') => {
    const from = lines().length;
    const own = () =>
      lines()
        .slice(from)
        .filter((line) => line.endsWith(`"life":${lives[at]}}`));
    await orders.resume();
    await until(
      'work on the instance',
      async () => own().length >= 150 || (await orders.counts()).waiting === 0,
      slowMs,
    );
    const program = programs[at]!;
    program.signal(signal);
    await until(
      'the instance to stop',
      () => !program.running || own().some((line) => line.includes('"drains"')),
    );
    await orders.pause();
    expect(await program.ended(), program.log).toBe(signal === 'SIGTERM' ? 0 : null);
    if (signal === 'SIGTERM') drained.push(lives[at]!);
    programs[at] = start(at, true);
    await programs[at].ready();
  };
  for (const at of numbers(3)) await replace(at, 'SIGTERM');
  for (const killsLeader of [true, false]) {
    const victim = (await store.members()).find(({ leader }) => leader === killsLeader);
    await replace(Number(victim?.name[1] ?? 0), 'SIGKILL');
  }
  await orders.resume();
  for (const id of numbers(100).map((at) => `${10 * at}`)) {
    // Under a killed worker's claim, the run may have crashed at its guard, and so keeps the old path.
    await until(`order ${id}`, async () => (await orders.get(id))?.state === 'sleeping', slowMs);
    await orders.send(id, 'approval');
  }
  await until('all orders', async () => (await orders.size()) === 0, slowMs);

  const trace = lines().map((line): Line => JSON.parse(line));
  const recorded = new Set<string>();
  const reruns = trace.filter((line) => {
    if (line.event === 'recorded') recorded.add(line.step);
    return isStart(line) && recorded.has(line.step);
  });
  expect(reruns).toEqual([]);
  const written = await all(store.entries({ prefix: 'steps/' }));
  expect(written.filter((entry) => entry.revision !== entry.createRevision)).toEqual([]);

  const items = [...(await all(orders.list('completed'))), ...(await all(orders.list('failed')))];
  expect([items.length, await store.workflow('shipments').size()]).toEqual([1_000, 0]);
  const keys = new Set(written.map(({ key }) => key));
  const endings = items.map(({ id, state }) =>
    ['charge', 'reserve', 'ship', 'refund']
      .filter((step) => keys.has(`steps/${id}/${step}`))
      .concat(state)
      .join(' '),
  );
  expect([...new Set(endings)].sort()).toEqual([
    'charge refund failed',
    'charge reserve refund failed',
    'charge reserve ship completed',
  ]);
  expect(numbers(100).filter((at) => !keys.has(`steps/${10 * at}/screen`))).toEqual([]);

  // Every step that a draining process started must be committed, unless it failed or the process
  // lost its session in a stall.
  const excused = new Set(
    trace.filter(({ event }) => event === 'fails' || event === 'lost').map(({ call }) => call),
  );
  const committed = new Set(written.map(({ value }) => value));
  const calls = trace.filter(
    (line) => isStart(line) && drained.includes(line.life) && !excused.has(line.call),
  );
  expect(calls.filter(({ call }) => !committed.has(call))).toEqual([]);
  expect(calls.map(({ event }) => event)).toContain('drains');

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

/**
 * What tenants cost, on an embedded member with a disk: the CPU time of a job with as many tenants as groups,
 * the starts of a throttled tenant, and the wait of one tenant beside another's backlog.
 *
 *     npm run bench -- tenants [--count 100000] [--json]
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { silentLogger } from '../src/ports/logger.ts';
import { json, openStore, type Store } from '../src/store.ts';

const { values } = parseArgs({
  options: { count: { type: 'string', default: '100000' }, json: { type: 'boolean' } },
});
const count = Number(values.count);
const concurrency = 100;
const ratioMax = 1.3;
const limits = { rateLimit: { points: 10, perMs: 1_000 }, concurrency: 5, sizeMax: 10_000 };

async function withStore<Result>(use: (store: Store) => Promise<Result>): Promise<Result> {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-bench-'));
  const patience = { timeoutMs: 300_000, sessionTtlMs: 300_000 };
  const store = await openStore({ name: 'a', dataDir, logger: silentLogger, ...patience });
  try {
    return await use(store);
  } finally {
    await store.close();
    rmSync(dataDir, { recursive: true });
  }
}

async function fill(
  queue: ReturnType<Store['queue']>,
  jobs: number,
  optionsOf: (at: number) => object,
) {
  for (let from = 0; from < jobs; from += 500) {
    const length = Math.min(500, jobs - from);
    await queue.pushMany(
      Array.from({ length }, (_, at) => ({ value: at, ...optionsOf(from + at) })),
    );
  }
}

/** From the push to the completion, with two jobs for each group or tenant. */
function cpuUsPerJob(by: 'group' | 'tenant', names: number): Promise<number> {
  return withStore(async (store) => {
    const queue = store.queue(
      'q',
      json(),
      by === 'group' ? { groupConcurrency: 5 } : { tenants: limits },
    );
    const before = process.cpuUsage();
    await fill(queue, 2 * names, (at) => ({ [by]: `customer-${at % names}` }));
    void queue.work(() => {}, { concurrency });
    while ((await queue.size()) > 0) await sleep(50);
    const { user, system } = process.cpuUsage(before);
    return Math.round((user + system) / (2 * names));
  });
}

function startsPerJob(jobs: number): Promise<number> {
  return withStore(async (store) => {
    const queue = store.queue('q', json(), { tenants: { rateLimit: { points: 50, perMs: 100 } } });
    await fill(queue, jobs, () => ({ tenant: 'a' }));
    let starts = 0;
    void queue.work(() => void starts++, { concurrency });
    while ((await queue.size()) > 0) await sleep(50);
    return starts / jobs;
  });
}

/** From the push to the start, for a tenant that pushes one job at a time while another's items run. */
function p99Ms(backlog: number): Promise<number> {
  return withStore(async (store) => {
    const queue = store.queue('q', json(), { tenants: { concurrency: limits.concurrency } });
    await fill(queue, backlog, () => ({ tenant: 'large' }));
    let started = Promise.withResolvers<void>();
    void queue.work((_, { tenant }) => (tenant === 'large' ? sleep(20) : started.resolve()), {
      concurrency,
    });
    const waits: number[] = [];
    while (waits.length < 1_000) {
      await sleep(5);
      started = Promise.withResolvers();
      const pushedMs = performance.now();
      await Promise.all([queue.push(0, { tenant: 'small' }), started.promise]);
      waits.push(performance.now() - pushedMs);
    }
    return Number(waits.sort((a, b) => a - b)[989]!.toFixed(1));
  });
}

// The first runs warm up the compiler.
for (const by of ['group', 'tenant'] as const) await cpuUsPerJob(by, count / 20);
const figures = {
  groupCpuUs: await cpuUsPerJob('group', count),
  tenantCpuUs: await cpuUsPerJob('tenant', count),
  startsPerJob: await startsPerJob(count / 50),
  aloneP99Ms: await p99Ms(0),
  besideP99Ms: await p99Ms(count),
};
if (values.json) console.log(JSON.stringify(figures));
else {
  console.table(figures);
  const ratio = figures.tenantCpuUs / figures.groupCpuUs;
  console.log(
    `A tenant costs ${ratio.toFixed(2)} times a group. The target is at most ${ratioMax}.`,
  );
  if (ratio > ratioMax) process.exitCode = 1;
}

/**
 * `quorate/store` against Redis: three application processes with 32 calls in flight each.
 *
 * `npm run bench -- store [--only REGEX] [--ms N]`. Needs `redis-server` on the PATH. The first run
 * installs the Redis client libraries into `.cache/`.
 */
import { type ChildProcess, execFileSync, fork, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { freePorts } from '../test/processes/ports.ts';
import type { Contender, Measured, Order, Row, Setup } from './store/worker.ts';

const { values } = parseArgs({
  options: { only: { type: 'string', default: '' }, ms: { type: 'string', default: '3000' } },
});
const durationMs = Number(values.ms);
const libraries = resolve('.cache/bench-store');
/** Each row with its target, as a multiple of synced Redis. */
const targets: Record<Row, number> = {
  'rate limit, 10,000 keys': 0.7,
  'rate limit, one key': 1,
  counter: 1,
  'lock, 10,000 names': 0.7,
  'lock, one name': 1,
  'put with TTL': 0.5,
  get: 1,
  push: 1.5,
  drain: 2,
};
const rows = (Object.keys(targets) as Row[]).filter((row) => new RegExp(values.only).test(row));

/** `synced` is a primary with two replicas and `appendfsync always`; `single` has Redis's defaults. */
function startRedis({ contender, ports, directory }: Omit<Setup, 'at'>): ChildProcess[] {
  const count = contender === 'synced' ? 3 : contender === 'single' ? 1 : 0;
  return ports.slice(0, count).map((port, at) => {
    const own = join(directory, `redis-${at}`);
    mkdirSync(own);
    const flags = [
      '--bind',
      '127.0.0.1',
      '--port',
      `${port}`,
      '--dir',
      own,
      '--repl-diskless-sync-delay',
      '0',
    ];
    if (count > 1) flags.push('--save', '', '--appendonly', 'yes', '--appendfsync', 'always');
    if (at > 0) flags.push('--replicaof', '127.0.0.1', `${ports[0]}`);
    return spawn('redis-server', flags, { stdio: 'ignore' });
  });
}

async function measure(
  contender: Contender,
): Promise<{ rates: Map<Row, number>; latency: string }> {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-bench-'));
  const setup = { contender, directory, libraries, ports: await freePorts(3) };
  const servers = startRedis(setup);
  const apps = [0, 1, 2].map((at) =>
    fork(new URL('./store/worker.js', import.meta.url), [JSON.stringify({ ...setup, at })]),
  );
  const exits = [...apps, ...servers].map((child) => once(child, 'exit'));
  const replies = (): Promise<Measured[]> =>
    Promise.race([
      Promise.all(apps.map(async (app) => (await once(app, 'message'))[0])),
      Promise.race(exits).then(() =>
        Promise.reject(new Error(`a process of "${contender}" exited`)),
      ),
    ]);
  const run = (orderOf: (at: number) => Order): Promise<Measured[]> => {
    for (const [at, app] of apps.entries()) app.send(orderOf(at));
    return replies();
  };
  try {
    await replies();
    const rates = new Map<Row, number>();
    const medians: string[] = [];
    for (const row of rows) {
      const lanes = row === 'lock, one name' ? 8 : 32;
      // A warm-up, which for `drain` adds to the backlog.
      await run(() => ({ row: row === 'drain' ? 'push' : row, lanes, durationMs: durationMs / 2 }));
      const measured = await run(() => ({ row, lanes, durationMs }));
      const count = measured.reduce((sum, each) => sum + each.count, 0);
      rates.set(row, (1000 * count) / Math.max(...measured.map(({ elapsedMs }) => elapsedMs)));
      if (row !== 'rate limit, one key') continue;
      for (const blocks of [false, true]) {
        const [first] = await run((at) => ({
          row,
          lanes: at === 0 ? 1 : 0,
          durationMs: durationMs / 2,
          blocks: blocks && at > 0,
        }));
        medians.push(first!.medianMs.toFixed(1));
      }
    }
    return { rates, latency: medians.join(' / ') };
  } finally {
    for (const child of [...apps, ...servers]) child.kill('SIGKILL');
    await Promise.allSettled(exits);
    rmSync(directory, { recursive: true, force: true });
  }
}

console.log(
  `Node ${process.version}, ${execFileSync('redis-server', ['--version'], { encoding: 'utf8' })}`,
);
if (!existsSync(join(libraries, 'node_modules/bullmq'))) {
  const packages = ['bullmq@5', 'ioredis@5', 'rate-limiter-flexible@11'];
  execFileSync(
    'npm',
    ['install', '--prefix', libraries, '--no-audit', '--ignore-scripts', ...packages],
    { stdio: 'inherit' },
  );
}
const results = [];
for (const contender of ['quorate', 'thread', 'synced', 'single'] as const)
  results.push(await measure(contender));
console.log(
  '| Operations per second | Quorate | with `thread` | Synced Redis | Default Redis | × synced | × default | Target |\n|---|--:|--:|--:|--:|--:|--:|--:|',
);
for (const row of rows) {
  const rates = results.map((result) => result.rates.get(row)!);
  const ratios = rates.slice(2).map((rate) => (rates[0]! / rate).toFixed(2));
  console.log(
    `| ${[row, ...rates.map((rate) => Math.round(rate).toLocaleString('en')), ...ratios, targets[row]].join(' | ')} |`,
  );
}
console.log(
  `| median ms of one \`limit()\`, others idle / blocking for 50 ms | ${results.map(({ latency }) => latency).join(' | ')} | | | |`,
);

/** examples/webhooks on SQLite and on real Postgres, and the outbox guide's statements for Postgres. */
import { once } from 'node:events';
import { cpSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, onTestFailed, onTestFinished, test } from 'vitest';
import { hasPostgres, Postgres } from '../processes/postgres.ts';
import { Program } from '../processes/program.ts';
import { until } from '../processes/waiting.ts';
import { NewProject } from './new-project.ts';

const root = join(import.meta.dirname, '../..');
const read = (path: string): string => readFileSync(join(root, path), 'utf8');
const sources = ['server.mjs', 'database.mjs', 'webhooks.mjs'];
const ready = 'listening on port ';
const timeoutMs = 600_000;
const project = new NewProject();
const postgres = hasPostgres ? new Postgres() : undefined;

beforeAll(async () => {
  const { pg } = JSON.parse(read('examples/webhooks/package.json')).dependencies;
  const quiet = ['--no-audit', '--no-fund', '--ignore-scripts', '--prefer-offline'];
  project.npm('install', '--prefix', project.folder, ...quiet, `pg@${pg}`, 'drizzle-orm@0.45.4');
  symlinkSync(root, project.tool('quorate'));
  await postgres?.start();
}, timeoutMs);

afterAll(async () => {
  await postgres?.stop();
  project.remove();
});

/** A copy of the example, its replicas, and the endpoints that they call. */
async function deploy(name: string, databaseUrl = '') {
  const cwd = join(project.folder, name);
  mkdirSync(cwd);
  for (const file of sources) writeFileSync(join(cwd, file), read(`examples/webhooks/${file}`));
  const received: { path: string; id: string; order: string; atMs: number }[] = [];
  const receiver = createServer(async (request, response) => {
    const event = await json(request).catch(() => undefined);
    // Its sender was killed.
    if (event === undefined) return;
    const [path, id] = [request.url!, String(request.headers['webhook-id'])];
    const isFirst = !received.some((each) => each.path === path);
    received.push({ path, id, order: Object(event).order, atMs: performance.now() });
    response.writeHead(path === '/busy' && isFirst ? 429 : 200, { 'retry-after': '2' }).end();
  });
  await once(receiver.listen(0, '127.0.0.1'), 'listening');
  const replicas: Program[] = [];
  onTestFailed(() => console.log(replicas.map(({ log }) => log.slice(-3_000)).join('\n---\n')));
  onTestFinished(async () => {
    await Promise.all(replicas.map((each) => each.end('SIGKILL')));
    receiver.close().closeAllConnections();
  });
  async function call(method: string, path: string) {
    const { log } = replicas.findLast(({ running }) => running)!;
    const port = Number.parseInt(log.split(ready).at(-1)!, 10);
    const response = await fetch(`http://127.0.0.1:${port}/tenants/${path}`, { method });
    return { status: response.status, ...((await response.json()) as object) };
  }
  const endpoint = (path: string) =>
    `endpoint=http://127.0.0.1:${(receiver.address() as AddressInfo).port}${path}`;
  return {
    cwd,
    replicas,
    call,
    at: (path: string) => received.filter((each) => each.path === path),
    configure: (tenant: string, plan: string, ...paths: string[]) =>
      call('PUT', `${tenant}?plan=${plan}&${paths.map(endpoint).join('&')}`),
    /** Waits until the tenant's status has these fields. */
    shows: (tenant: string, fields: object) =>
      expect
        .poll(() => call('GET', tenant), { timeout: 120_000, interval: 200 })
        .toMatchObject(fields),
    async start(sessionTtlMs: number): Promise<void> {
      const FLEET = JSON.stringify({ sessionTtlMs });
      const DATA_DIR = `replica-${replicas.length}`;
      const env = { PORT: '0', HOST: '127.0.0.1', DATABASE_URL: databaseUrl, DATA_DIR, FLEET };
      replicas.push(new Program(DATA_DIR, join(cwd, 'server.mjs'), [], ready, { cwd, env }));
      await replicas.at(-1)!.ready();
    },
  };
}

const ordersOf = (deliveries: { order: string }[]) => deliveries.map(({ order }) => order);

test('the example has fewer than 250 lines, as its guide says', () => {
  const text = sources.map((file) => read(`examples/webhooks/${file}`)).join('');
  expect(text.split('\n').length).toBeLessThan(250);
});

test('on SQLite, it has plans, order, Retry-After, a pause and analytics', {
  timeout: timeoutMs,
}, async () => {
  const app = await deploy('sqlite');
  await app.start(60_000);
  expect(await app.configure('acme', 'gold')).toMatchObject({ status: 400 });
  await app.configure('acme', 'pro', '/busy', '/idle');
  await app.configure('globex', 'free', '/paused');
  await app.call('POST', 'globex/pause');
  const statuses = [];
  for (const order of ['globex/orders/1', ...[1, 2, 2, 3].map((id) => `acme/orders/${id}`)])
    statuses.push((await app.call('PUT', order)).status);
  expect(statuses).toEqual([200, 200, 200, 409, 200]);

  await app.shows('acme', { backlog: 0, delivered: 6, limits: { concurrency: 20 } });
  const busy = app.at('/busy');
  expect([ordersOf(app.at('/idle')).join(), ordersOf(busy).join()]).toEqual(['1,2,3', '1,1,2,3']);
  expect(busy[1]!.atMs - busy[0]!.atMs).toBeGreaterThan(1_900);
  await app.shows('globex', { backlog: 1, paused: true, limits: { concurrency: 5 } });
  expect(app.at('/paused')).toEqual([]);
  await app.call('POST', 'globex/resume');
  await app.shows('globex', { backlog: 0, delivered: 1 });
  expect(await app.replicas[0]!.end('SIGTERM')).toBe(0);
});

test('on Postgres, it delivers the committed orders in order, through a deploy and kills of the relay', {
  timeout: timeoutMs,
}, async (context) => {
  context.skip(!hasPostgres, "needs Debian's postgresql");
  const app = await deploy('postgres', postgres!.create('webhooks'));
  cpSync(join(app.cwd, 'webhooks.mjs'), join(app.cwd, 'original.mjs'));
  cpSync(
    join(import.meta.dirname, 'programs/webhooks-steps.mjs.txt'),
    join(app.cwd, 'webhooks.mjs'),
  );
  const start = () => app.start(3_000);
  await Promise.all([start(), start(), start()]);
  await until(
    'the tenant',
    async () => (await app.configure('acme', 'pro', '/a', '/b')).status === 200,
  );

  // One client places each order until it has committed, and then again, which must roll back.
  const placed: string[] = [];
  let isPlacing = true;
  onTestFinished(() => {
    isPlacing = false;
  });
  const place = () => app.call('PUT', `acme/orders/${placed.length}`).catch(() => undefined);
  const placing = (async () => {
    while (isPlacing) {
      await until('an order to commit', async () => (await place())?.status === 409 || !isPlacing);
      placed.push(`${placed.length}`);
      await new Promise((resolve) => setTimeout(resolve, 500));
    }
  })();

  // Receipts are deleted ten seconds after the first orders, so that step comes first.
  const old = [...app.replicas];
  for (const step of ['receipt-deletion', 'read', 'push', 'flush', 'removal']) {
    const file = join(app.cwd, `after-${step}`);
    writeFileSync(file, '');
    await until(`a kill after the ${step}`, () => old.some(({ running }) => !running), 120_000);
    expect(existsSync(file)).toBe(false);
    await old.find(({ running }) => !running)!.restart();
  }
  await Promise.all([start(), start(), start()]);
  for (const replica of old) expect(await replica.end('SIGTERM')).toBe(0);
  isPlacing = false;
  await placing;

  const orders = postgres!.query('webhooks', 'SELECT id FROM orders ORDER BY id::int');
  expect(orders.length).toBeGreaterThanOrEqual(Math.max(placed.length - 1, 5));
  await until('an empty outbox', () => postgres!.query('webhooks', 'TABLE outbox').length === 0);
  // A row that was pushed twice would complete twice, because the queue keeps no ids.
  const count = 2 * orders.length;
  await app.shows('acme', { backlog: 0, delivered: count, completed: count });
  for (const path of ['/a', '/b']) {
    // A delivery that a kill has cut off is repeated with its id.
    const firsts = new Map(app.at(path).map(({ id, order }) => [id, order]));
    expect([...firsts.values()]).toEqual(orders);
  }
});

test.for(['pg', 'Drizzle'])(
  "the guide's statements for %s work",
  { timeout: timeoutMs },
  async (library, context) => {
    context.skip(!hasPostgres, "needs Debian's postgresql");
    const guide = read('docs/guides/outbox.md');
    const name = library.toLowerCase();
    const url = postgres!.create(name);
    postgres!.query(
      name,
      `${/```sql\n(.*?)```/s.exec(guide)![1]} CREATE TABLE orders (email text UNIQUE)`,
    );
    const code = new RegExp(`## With \`?${library}.*?\`\`\`js\n(.*?)\`\`\``, 's').exec(guide)![1]!;
    writeFileSync(join(project.folder, `${name}.mjs`), code);
    const script = join(project.folder, 'statements.mjs');
    cpSync(join(import.meta.dirname, 'programs/outbox-statements.mjs.txt'), script);
    const program = new Program(name, script, [name, url], '', { cwd: project.folder });
    onTestFinished(async () => void (await program.end('SIGKILL')));
    expect(await program.ended(), program.log).toBe(0);
    const { sent, ...rest } = JSON.parse(/^result (.*)/m.exec(program.log)![1]!);
    expect(rest).toEqual({ failed: true, skipped: [] });
    expect([sent.length, sent.filter((email: string) => email !== 'd')]).toEqual([
      4,
      ['a', 'b', 'c'],
    ]);
  },
);

/** Installs, starts and calls the applications in examples/ as their readers would. */
import { cpSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { restoreCluster } from '../../src/cluster.ts';
import { Program } from '../processes/program.ts';
import { until } from '../processes/waiting.ts';
import { sized } from '../soak/sized.ts';
import { echoOf } from './echo.ts';
import { NewProject } from './new-project.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
const examples = join(root, 'examples');
const project = new NewProject();
afterAll(() => project.remove());

/** Frameworks are large: on a busy machine it takes minutes to install and build them. */
const timeoutMs = 600_000;

/**
 * reloads.soak.test.ts runs the PM2 example, and demo.ci.test.ts the shop. Next.js takes far
 * longer to install and build than the other frameworks. nestjs.ci.test.ts runs Nest,
 * chat.ci.test.ts the chat, and webhooks.ci.test.ts the webhooks.
 */
const leftOut = sized({
  short: ['pm2', 'shop', 'next', 'nest', 'chat', 'webhooks'],
  full: ['pm2', 'shop', 'nest', 'chat', 'webhooks'],
});

/** Install the dependencies once for all examples. */
beforeAll(() => {
  // Disable Next.js telemetry.
  vi.stubEnv('NEXT_TELEMETRY_DISABLED', '1');
  const names = readdirSync(examples, { withFileTypes: true }).filter(
    (each) => each.isDirectory() && !leftOut.includes(each.name),
  );
  const wanted = names.flatMap(({ name }) => {
    const text = readFileSync(join(examples, name, 'package.json'), 'utf8');
    const { dependencies, devDependencies = {} } = JSON.parse(text) as Record<string, object>;
    return Object.entries({ ...dependencies, ...devDependencies }).map((each) => each.join('@'));
  });
  project.npm('init', '-y');
  project.npm(
    'install',
    '--no-audit',
    '--no-fund',
    '--prefer-offline',
    project.tarball(),
    ...wanted,
  );
  cpSync(examples, join(project.folder, 'examples'), { recursive: true });
}, timeoutMs);

/** Starts an example on a free port, passes its address to the callback, and stops it. */
async function running(
  name: string,
  program: readonly [script: string, ...args: string[]],
  use: (url: string) => Promise<void>,
): Promise<void> {
  const cwd = join(project.folder, 'examples', name);
  project.run('npm', ['run', '--if-present', 'prestart'], { cwd });
  const [script, ...args] = program;
  const address = /listening on port (\d+)|http:\/\/127\.0\.0\.1:(\d+)/;
  const env = { PORT: '0', HOST: '127.0.0.1', CONSOLE: 'read' };
  const application = new Program(name, join(cwd, script), args, undefined, { cwd, env });
  try {
    await until(`${name} to listen`, () => {
      if (!application.running) throw new Error(`it has ended:\n${application.log}`);
      return address.test(application.log);
    });
    const [, own, next] = address.exec(application.log)!;
    await use(`http://127.0.0.1:${own ?? next}/`);
  } finally {
    await application.end('SIGTERM');
  }
  // The backup is sealed only if the example has closed its store.
  const bucket = join(cwd, 'bucket');
  expect(await restoreCluster({ bucket, dryRun: true })).toMatchObject({ source: 'sealed' });
}

const textOf = async (url: string, init?: RequestInit) => (await fetch(url, init)).text();

test('the Express example counts visits in a session', { timeout: timeoutMs }, () =>
  running('express', ['server.mjs'], async (url) => {
    const first = await fetch(url);
    expect(await first.text()).toBe('visits: 1\n');
    const headers = { cookie: first.headers.get('set-cookie')!.split(';')[0]! };
    expect(await textOf(url, { headers })).toBe('visits: 2\n');
  }),
);

test('the Fastify example charges each order once', { timeout: timeoutMs }, () =>
  running('fastify', ['server.mjs'], async (url) => {
    const charge = (order: number): Promise<string> =>
      textOf(`${url}orders/${order}/charge`, { method: 'POST' });
    expect(await Promise.all([7, 7].map(charge))).toEqual(
      Array(2).fill('{"order":"7","receipt":1}'),
    );
    expect(await charge(8)).toBe('{"order":"8","receipt":2}');
    expect(await echoOf(`${url}echo`, 'hello')).toBe('hello');
  }),
);

if (!leftOut.includes('next')) {
  test('the Next example counts visits across requests', { timeout: timeoutMs }, () => {
    const next = join('..', '..', 'node_modules', 'next', 'dist', 'bin', 'next');
    return running('next', [next, 'start', '-H', '127.0.0.1', '-p', '0'], async (url) => {
      expect(await textOf(url)).toContain('Hello, visits: 1');
      expect(await textOf(url)).toContain('Hello, visits: 2');
    });
  });
}

/** The documented setups for `pm2 reload`, Next's hot reload and `node --watch`, with the real tools. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, cpSync, readFileSync, writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { freePort } from '../processes/ports.ts';
import { Program } from '../processes/program.ts';
import { until } from '../processes/waiting.ts';
import { NewProject } from './new-project.ts';

const project = new NewProject();
afterAll(() => project.remove());
beforeAll(() => {
  const packages = ['pm2', 'next'].flatMap((name) => {
    cpSync(new URL(`../../examples/${name}`, import.meta.url), join(project.folder, name), {
      recursive: true,
    });
    const { dependencies } = JSON.parse(
      readFileSync(join(project.folder, name, 'package.json'), 'utf8'),
    );
    return Object.entries(dependencies).map((each) => each.join('@'));
  });
  project.installPackage(...packages);
});

/** The body, or the error as text. Each request has a connection of its own. */
function request(port: number): Promise<string> {
  return new Promise<string>((resolve, reject) => {
    get(
      { host: '127.0.0.1', port, agent: false, signal: AbortSignal.timeout(60_000) },
      (response) => resolve(text(response)),
    ).on('error', reject);
  }).catch(String);
}

it('no request fails during ten reloads by PM2, and status names the worker with the member', async () => {
  const port = await freePort();
  const env = {
    ...process.env,
    PM2_HOME: join(project.folder, '.pm2'),
    // Both variables keep PM2 from checking for updates.
    PM2_DISCRETE_MODE: 'true',
    PM2_DISABLE_VERSION_CHECK: 'true',
    HOST: '127.0.0.1',
    PORT: String(port),
  };
  const pm2 = (...args: string[]) =>
    promisify(execFile)(process.execPath, [project.tool('pm2', 'bin', 'pm2'), ...args], {
      cwd: join(project.folder, 'pm2'),
      env,
    });
  onTestFinished(async () => void (await pm2('kill')));
  await pm2('start', 'ecosystem.config.cjs');
  await until('the workers to serve', async () => (await request(port)).startsWith('visits'));
  const checkStatus = async () => {
    const cli = [project.tool('quorate', 'dist', 'cli', 'main.js'), 'status', '--json'];
    const { stdout } = await promisify(execFile)(
      process.execPath,
      [...cli, '--bucket', './bucket'],
      {
        cwd: join(project.folder, 'pm2'),
      },
    );
    const workers = (await pm2('pid', 'app')).stdout.trim().split('\n').map(Number);
    expect(workers).toHaveLength(3);
    expect(JSON.parse(stdout).cluster.roles).toMatchObject([
      { process: { pid: expect.toBeOneOf(workers) } },
    ]);
  };
  await checkStatus();
  const responses: string[] = [];
  let isLoading = true;
  const load = Array.from({ length: 8 }, async () => {
    while (isLoading && responses.length < 1_000_000) responses.push(await request(port));
  });
  try {
    for (let count = 0; count < 10; count++)
      await pm2('reload', 'app', '--parallel', String(1 + (count % 2)));
  } finally {
    isLoading = false;
    await Promise.all(load);
  }
  expect(responses.filter((body) => !body.startsWith('visits'))).toEqual([]);
  expect(responses.length).toBeGreaterThan(100);
  expect(await request(port)).toBe(`visits: ${responses.length + 2}\n`);
  await checkStatus();
});

it("an application keeps the same open store through Next's hot reloads", async () => {
  const [cwd, port] = [join(project.folder, 'next'), await freePort()];
  const args = ['dev', '-H', '127.0.0.1', '-p', String(port)];
  // The dev server would check the registry for a newer version.
  const offline = '--import=data:text/javascript,globalThis.fetch=async()=>Response.error()';
  const env = { NEXT_TELEMETRY_DISABLED: '1', NODE_ENV: 'development', NODE_OPTIONS: offline };
  const next = new Program('next', project.tool('next', 'dist', 'bin', 'next'), args, 'Ready', {
    cwd,
    env,
  });
  onTestFinished(async () => void (await next.end('SIGTERM')));
  await next.ready();
  const page = join(cwd, 'app', 'page.jsx');
  const source = readFileSync(page, 'utf8');
  for (const greeting of ['First', 'Second', 'Third']) {
    appendFileSync(join(cwd, 'store.mjs'), `export const edit${greeting} = true;\n`);
    writeFileSync(page, source.replace('Hello', greeting));
    await until(`the ${greeting} edit`, async () =>
      (await request(port)).includes(`${greeting}, visits`),
    );
  }
});

it('an application reacquires its lock after each restart by node --watch', async () => {
  const script = join(project.folder, 'watched.mjs');
  cpSync(new URL('../store/support/programs/restarted-instance.mjs', import.meta.url), script);
  const child = spawn(process.execPath, ['--watch', script, join(project.folder, 'watched')]);
  onTestFinished(async () => void (child.kill() && (await once(child, 'exit'))));
  let output = '';
  child.stdout.on('data', (chunk) => {
    output += chunk;
  });
  for (let start = 1; start <= 3; start++) {
    if (start > 1) appendFileSync(script, '\n');
    await until(`start ${start} to hold the lock`, () => output.split('holding').length > start);
  }
});

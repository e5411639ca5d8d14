/** Worker threads do not run the application's preloads. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../files/temporary-directory.ts';
import { withoutPreloads } from './worker-options.ts';

it('changes no worker options if the process preloads no application modules', () => {
  const env = { NODE_OPTIONS: '--require /app/.pnp.cjs' };
  expect(withoutPreloads({ execArgv: ['--max-old-space-size=400'], env })).toEqual({});
});

it("a worker thread inherits Yarn's PnP resolver and module resolution flags, but no other preloaded modules", () => {
  const NODE_OPTIONS = '--require "/my \\"app\\"/.pnp.cjs" --import=./otel.mjs --expose-gc';
  const execArgv = ['-r', 'agent', '-C', 'production', '--preserve-symlinks', '--inspect'];
  expect(withoutPreloads({ execArgv, env: { NODE_OPTIONS, TZ: 'UTC' } })).toEqual({
    execArgv: ['--require', '/my "app"/.pnp.cjs', '-C', 'production', '--preserve-symlinks'],
    env: { NODE_OPTIONS: '', TZ: 'UTC' },
  });
});

it("a worker thread inherits the process's TLS, DNS and HTTP flags", async () => {
  const NODE_OPTIONS = '-r agent --tls-min-v1.3 --dns_result_order ipv4first';
  const execArgv = ['--no-network-family-autoselection', '--max-http-header-size=30000'];
  const program = `require('node:worker_threads').parentPort.postMessage([
    require('node:tls').DEFAULT_MIN_VERSION,
    require('node:dns').getDefaultResultOrder(),
    require('node:net').getDefaultAutoSelectFamily(),
    require('node:http').maxHeaderSize,
  ])`;
  const options = withoutPreloads({ execArgv, env: { NODE_OPTIONS } });
  const worker = new Worker(program, { ...options, eval: true });
  expect(await once(worker, 'message')).toEqual([['TLSv1.3', 'ipv4first', false, 30_000]]);
});

it('a worker gets --use-system-ca beside a preload', async () => {
  const parent = { execArgv: ['-r', 'agent'], env: { NODE_OPTIONS: '--use-system-ca' } };
  expect(withoutPreloads(parent).execArgv).toEqual(['--use-system-ca']);
  const worker = new Worker('', { ...withoutPreloads(parent), eval: true });
  expect(await once(worker, 'exit')).toEqual([0]);
});

it('ignores what Node posts from a thread, as it does under --watch', async ({
  onTestFinished,
}) => {
  const directory = await temporaryDirectory();
  onTestFinished(() => directory.remove());
  const options = { name: 'a', dataDir: join(directory.path, 'data'), thread: true };
  const program = `const threads = require('node:worker_threads');
    threads.Worker = class extends threads.Worker {
      constructor(...args) {
        super(...args);
        process.nextTick(() => this.emit('message', { 'watch:require': ['a.js'] }));
      }
    };
    require('node:module').syncBuiltinESMExports();
    import('quorate/store').then(async ({ openStore }) => {
      const store = await openStore({ ...${JSON.stringify(options)}, thread: false });
      console.log(await store.counter('a').add());
      await store.close();
    })`;
  const env = { ...process.env, WATCH_REPORT_DEPENDENCIES: '1' };
  expect(execFileSync(process.execPath, ['-e', program], { env, encoding: 'utf8' })).toBe('1\n');
});

it('modules preloaded with --require run only once in a process whose store runs in a worker thread', async ({
  onTestFinished,
}) => {
  const directory = await temporaryDirectory();
  onTestFinished(() => directory.remove());
  const preloadOf = (name: string): string => {
    const path = join(directory.path, `${name}.cjs`);
    writeFileSync(path, `require('node:fs').writeSync(1, '${name} ');`);
    return path;
  };
  const options = { name: 'a', dataDir: join(directory.path, 'data'), thread: true };
  const program = `import('quorate/store').then(async ({ openStore }) => {
    await (await openStore(${JSON.stringify(options)})).close();
  })`;
  const args = ['--max-old-space-size=400', '-r', preloadOf('flag'), '-e', program];
  const env = { ...process.env, NODE_OPTIONS: `--require ${JSON.stringify(preloadOf('env'))}` };
  const printed = execFileSync(process.execPath, args, { env, encoding: 'utf8', stdio: 'pipe' });
  expect(printed).toBe('env flag ');
});

/**
 * The examples and the adapters' tests on the newest Node lines, npm and libraries. Nothing here is pinned,
 * so it can start to fail without a commit: that is how we learn of a change before users do.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { restoreCluster } from '../../src/cluster.ts';
import { until } from '../processes/waiting.ts';
import { sized } from '../soak/sized.ts';
import { echoOf } from './echo.ts';
import { NewProject, runMsMax } from './new-project.ts';
import { runVitest } from './run-vitest.ts';
import { node as nodeRuntime } from './runtimes.ts';

const root = join(import.meta.dirname, '../..');
const project = new NewProject();
afterAll(() => project.remove());
const options = { timeout: runMsMax };
const quiet = ['--no-audit', '--no-fund', '--ignore-scripts'];

const newest = nodeRuntime(project, 'latest').command;
const newestLine = Number(project.run(newest, ['-p', 'parseInt(process.versions.node)']));
const lines = ['latest'];
for (let line = 26; line < newestLine; line += 2) lines.push(String(line));

const npmOf = (version: string) => join(project.unpack(`npm@${version}`), 'bin', 'npm-cli.js');
const newestNpm = (cwd: string, ...args: string[]) =>
  project.run(newest, [npmOf('latest'), ...args], { cwd });
const latest = (name: string): string => `${name}@latest`;
const textOf = async (url: string, init?: RequestInit) => (await fetch(url, init)).text();

const examples: Record<string, { script: string; check(url: string): Promise<void> }> = {
  express: {
    script: 'server.mjs',
    check: async (url) => expect(await textOf(url)).toBe('visits: 1\n'),
  },
  fastify: {
    script: 'server.mjs',
    async check(url) {
      expect(await textOf(`${url}orders/7/charge`, { method: 'POST' })).toContain('"receipt":1');
      expect(await echoOf(`${url}echo`, 'hello')).toBe('hello');
    },
  },
  nest: {
    script: 'dist/main.js',
    async check(url) {
      await textOf(url, { method: 'POST' });
      await until('the job to finish', async () => (await textOf(url)) === 'reports: 1\n');
    },
  },
};

/** A wrapper runs the program in a child process, and may kill that before it has closed its store. */
const launchers = [
  { way: 'directly', flags: [], isWrapper: false },
  {
    way: 'with a preload',
    flags: ['--require', join(project.folder, 'agent.cjs')],
    isWrapper: false,
  },
  { way: 'under --watch', flags: ['--watch'], isWrapper: true },
  { way: 'under tsx', flags: [project.tool('tsx', 'dist', 'cli.mjs')], isWrapper: true },
];

describe('the examples', () => {
  beforeAll(() => {
    const names = Object.keys(examples).flatMap((name) => {
      cpSync(join(root, 'examples', name), join(project.folder, name), { recursive: true });
      const manifest = readFileSync(join(project.folder, name, 'package.json'), 'utf8');
      return Object.keys(JSON.parse(manifest).dependencies);
    });
    const tools = ['tsx@latest', 'typescript@latest', '@types/node@latest'];
    writeFileSync(join(project.folder, 'package.json'), '{ "private": true }');
    writeFileSync(join(project.folder, 'agent.cjs'), '');
    newestNpm(
      project.folder,
      'install',
      ...quiet,
      project.tarball(),
      ...names.map(latest),
      ...tools,
    );
    project.run(newest, [project.tool('typescript', 'bin', 'tsc'), '--project', 'nest']);
  }, runMsMax);

  const runs = lines.flatMap((line) =>
    Object.keys(examples).flatMap((name) => launchers.map((each) => ({ line, name, ...each }))),
  );
  test.each(runs)('$name runs on Node $line $way', options, async (run) => {
    const { script, check } = examples[run.name]!;
    const folder = mkdtempSync(join(project.folder, 'run-'));
    const [DATA_DIR, bucket] = [join(folder, 'data'), join(folder, 'bucket')];
    const env = { ...process.env, PORT: '0', HOST: '127.0.0.1', DATA_DIR, STORE_BUCKET: bucket };
    const child = spawn(nodeRuntime(project, run.line).command, [...run.flags, script], {
      cwd: join(project.folder, run.name),
      env,
      detached: true,
    });
    const closed = once(child, 'close');
    const end = async (signal: NodeJS.Signals): Promise<void> => {
      if (child.stdout.readable) process.kill(-child.pid!, signal);
      await closed;
    };
    onTestFinished(() => end('SIGKILL'));
    let log = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (log += text));
    await until(`${run.name} to listen`, () => {
      const hasEnded = child.exitCode !== null || log.includes('Failed running');
      if (hasEnded) throw new Error(`it has ended:\n${log}`);
      return /listening on port \d+/.test(log);
    });
    await check(`http://127.0.0.1:${/listening on port (\d+)/.exec(log)![1]}/`);
    if (run.isWrapper) return;
    await end('SIGTERM');
    expect(await restoreCluster({ bucket, dryRun: true }), log).toMatchObject({ source: 'sealed' });
  });
});

describe("the README's install commands", () => {
  const readme = readFileSync(join(root, 'README.md'), 'utf8');
  const commands = readme.match(/npm install [^`\n]+/g)!;

  // Like Quorate, the stand-in has its code only after `prepare`. installed.release.test.ts builds the real one.
  test.each(['11', 'latest'])('work with npm %s', options, (version) => {
    const folder = mkdtempSync(join(project.folder, 'npm-'));
    const [clone, bin] = [join(folder, 'quorate'), join(folder, 'bin')];
    for (const each of [clone, bin]) mkdirSync(each);
    symlinkSync(newest, join(bin, 'node'));
    writeFileSync(join(bin, 'npm'), `#!/bin/sh\nexec node '${npmOf(version)}' "$@"`, {
      mode: 0o755,
    });
    const scripts = { prepare: 'echo building && echo > index.js' };
    const manifest = { name: 'quorate', version: '1.0.0', scripts };
    writeFileSync(join(clone, 'package.json'), JSON.stringify(manifest));
    const shell = (cwd: string, line: string) =>
      project.run('sh', ['-c', `PATH='${bin}':$PATH; ${line}`], { cwd });
    shell(
      clone,
      'git init -q && git add . && git -c user.name=a -c user.email=a@example.com commit -qm a && git tag a',
    );
    expect(commands).toHaveLength(2);
    for (const command of commands) {
      const app = mkdtempSync(join(folder, 'app-'));
      writeFileSync(join(app, 'package.json'), '{}');
      shell(app, `${command.replace('URL#COMMIT', `file://${clone}#a`)} --no-audit`);
      shell(app, `node -e "require('quorate')"`);
    }
  });
});

describe("the adapters' tests", () => {
  const checkout = join(project.folder, 'checkout');
  const files = [
    'test/package/limiters.ci.test.ts',
    ...['nestjs', 'next', 'next-handlers'].map((name) => `test/package/${name}.ci.test.ts`),
    ...['keyv.ci', 'libraries', 'socket-io.ci'].map(
      (name) => `test/store/adapters/${name}.test.ts`,
    ),
    'test/store/local/sessions.test.ts',
  ];

  // Some of the tests import their library from the checkout, so a copy of that gets the newest ones.
  beforeAll(() => {
    const filter = (path: string) => !['.git', '.cache'].includes(relative(root, path));
    cpSync(root, checkout, {
      recursive: true,
      verbatimSymlinks: true,
      preserveTimestamps: true,
      filter,
    });
    const names = [
      'express',
      'express-rate-limit',
      'express-session',
      'socket.io',
      'socket.io-client',
    ];
    newestNpm(checkout, 'install', '--no-save', ...quiet, ...names.map(latest));
  }, runMsMax);

  test.each(sized({ short: ['latest'], full: lines }))('pass on Node %s', options, async (line) => {
    const node = nodeRuntime(project, line).command;
    const results = join(dirname(checkout), `${line}.json`);
    const env = {
      QUORATE_TIER: 'ci',
      QUORATE_NEWEST: '1',
      QUORATE_TARBALL: project.tarball(),
      // This run's compiled sources would import the pinned libraries.
      QUORATE_TEST_SOURCES: '',
      QUORATE_TEST_MODULES: '',
    };
    const result = await runVitest({ node, root: checkout, files, results, env });
    const causes = result.failures.map(({ test, text }) => `${test}: ${text}`).join('\n');
    expect(result, causes).toMatchObject({ failures: [], skips: [] });
    expect(result.crash).toBeUndefined();
    expect(result.passed).toBeGreaterThan(files.length);
  });
});

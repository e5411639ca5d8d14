/** Builds examples/next as a standalone image in each common layout, and runs it apart from its project. */
import { cpSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { freePort } from '../processes/ports.ts';
import { Program } from '../processes/program.ts';
import { NewProject, runMsMax } from './new-project.ts';

const root = join(import.meta.dirname, '../..');
const guide = readFileSync(join(root, 'docs/guides/next.md'), 'utf8');
const [, oldest, newest] = /tested with Next\.js ([\d.]+\d) to ([\d.]+\d)/.exec(guide)!;
const quiet = ['--no-audit', '--no-fund', '--ignore-scripts', '--prefer-offline'];

function removedAfterwards(): NewProject {
  const project = new NewProject();
  onTestFinished(() => project.remove());
  return project;
}

function installWithPnpm(project: NewProject): void {
  const tools = removedAfterwards();
  tools.npm('install', '--prefix', tools.folder, ...quiet, 'pnpm@10');
  const registry = tools.npm('config', 'get', 'registry', '--silent').trim();
  const flags = ['--ignore-scripts', '--prefer-offline', `--registry=${registry}`];
  project.run(process.execPath, [tools.tool('pnpm', 'bin', 'pnpm.cjs'), 'install', ...flags]);
}

function installInWorkspace(project: NewProject): void {
  writeFileSync(
    join(project.folder, 'package.json'),
    '{ "private": true, "workspaces": ["apps/*"] }',
  );
  project.npm('install', ...quiet);
}

const layouts = [
  {
    name: 'npm',
    path: '.',
    install: (project: NewProject) => void project.npm('install', ...quiet),
  },
  { name: 'a workspace', path: 'apps/web', install: installInWorkspace },
  { name: 'pnpm', path: '.', install: installWithPnpm },
];

describe.each([oldest!, newest!])('Next.js %s', (next) => {
  test.for(layouts)('runs with $name', { timeout: runMsMax }, async ({ path, install }) => {
    const [project, host] = [removedAfterwards(), removedAfterwards()];
    const app = join(project.folder, path);
    cpSync(join(root, 'examples/next'), app, { recursive: true });
    const edit = (name: string, change: (text: string) => string) =>
      writeFileSync(join(app, name), change(readFileSync(join(app, name), 'utf8')));
    const quorate = `file:${host.tarball()}`;
    edit('package.json', (text) => {
      const manifest = JSON.parse(text);
      Object.assign(manifest.dependencies, { next, quorate });
      return JSON.stringify({ name: 'web', ...manifest });
    });
    edit('next.config.mjs', (text) =>
      text.replace('withQuorate({', "$& output: 'standalone', experimental: { cpus: 1 },"),
    );
    install(project);
    const build = [process.execPath, project.tool('next', 'dist', 'bin', 'next'), 'build'];
    project.run('env', ['NEXT_TELEMETRY_DISABLED=1', ...build], { cwd: app });
    renameSync(join(app, '.next', 'standalone'), join(host.folder, 'image'));
    rmSync(project.tool(), { recursive: true });

    const cwd = join(host.folder, 'image', path);
    const env = { PORT: String(await freePort()), HOSTNAME: '127.0.0.1' };
    const server = new Program('next', join(cwd, 'server.js'), [], 'Ready', { cwd, env });
    try {
      await server.ready();
      const response = await fetch(`http://127.0.0.1:${env.PORT}`);
      expect(await response.text(), server.log).toContain('visits: 1');
      expect((await fetch(`http://127.0.0.1:${env.PORT}/price`)).status, server.log).toBe(200);
    } finally {
      await server.end('SIGKILL');
    }
  });
});

/**
 * `npm test` in a clone of the last commit: not as root, on the first Node 26, in a path with a space, with `CI=true`.
 * `QUORATE_LAPTOP_TESTS` narrows the run to some patterns, separated by spaces.
 */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, expect, it } from 'vitest';
import { NewProject } from './new-project.ts';
import { node } from './runtimes.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
const nobody = 65_534;
const timeout = 1_800_000;

const project = new NewProject();
afterAll(() => project.remove());

it('`npm test` passes for an ordinary user', { timeout }, () => {
  const home = join(project.folder, 'my home');
  const clone = join(home, 'my quorate');
  const temporary = join(project.folder, 'tmp');
  mkdirSync(temporary);
  project.run('git', ['clone', '--quiet', '--no-local', root, clone]);
  // Install as the current user, because only that user has the npm registry configured.
  project.run('npm', ['ci', '--ignore-scripts', '--prefer-offline', '--no-audit'], { cwd: clone });
  // Copy Node into the project: the shared downloads are readable only by the current user.
  const bin = join(project.folder, 'bin');
  cpSync(dirname(node(project, '26.0.0').command), bin, { recursive: true });
  const PATH = `${bin}${delimiter}${process.env.PATH}`;
  const isRoot = process.getuid?.() === 0;
  if (isRoot) project.run('chown', ['-R', `${nobody}:${nobody}`, project.folder]);

  const patterns = process.env.QUORATE_LAPTOP_TESTS?.split(' ') ?? [];
  const { status, stdout, stderr } = spawnSync('npm', ['test', '--', ...patterns], {
    ...(isRoot ? { uid: nobody, gid: nobody } : {}),
    cwd: clone,
    env: { PATH, HOME: home, TMPDIR: temporary, CI: 'true', NO_COLOR: '1' },
    encoding: 'utf8',
    maxBuffer: 2 ** 28,
    timeout,
  });
  expect(status, `${stderr.slice(-5_000)}${stdout.slice(-10_000)}`).toBe(0);
  expect(stdout).toMatch(/^[1-9]\d* passed, 0 failed/m);
});
